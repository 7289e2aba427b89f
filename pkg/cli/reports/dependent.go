package reports

import (
	"net/netip"
	"slices"
	"time"
)

// DependentOnDownNodes returns the IPs whose traffic still goes to a node without a running
// announcer, each with a clause that names the node. Such a node either owns the IP, or has a pod to
// which other nodes forward.
func (set Set) DependentOnDownNodes(now time.Time) map[netip.Addr]string {
	down := map[string]bool{}
	for _, p := range set.Problems(now) {
		down[p.Node] = down[p.Node] || p.Gone
	}
	dependent := map[netip.Addr]string{}
	for _, svc := range set.Plan.World.Services {
		nodes := svc.Endpoints.Ready
		if len(nodes) == 0 {
			nodes = svc.Endpoints.Terminating
		}
		i := slices.IndexFunc(nodes, func(node string) bool { return down[node] })
		if i < 0 || svc.Local {
			continue
		}
		for _, address := range svc.Addresses {
			dependent[address] = "a pod is on " + nodes[i] + ", whose announcer is down"
		}
	}
	for _, v := range set.Plan.Verdicts {
		if down[v.Owner] {
			dependent[v.Address] = "the IP is on " + v.Owner + ", whose announcer is down"
		}
	}
	return dependent
}
