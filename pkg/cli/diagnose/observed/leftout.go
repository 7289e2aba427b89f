package observed

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// LeftOut is the main reason why no node is eligible to announce an IP. It is zero if a node is
// eligible, or if the reason is unknown.
type LeftOut struct {
	Reason plan.Reason

	// PodNodes lists the nodes that have a pod of a Service with externalTrafficPolicy Local, and that
	// Reason applies to. If it is empty, Reason is the most common one among all nodes.
	PodNodes []string

	// ServedAsCluster lists the Services on the IP, as namespace/name, if another node could announce
	// the IP with externalTrafficPolicy Cluster. It is set only together with PodNodes.
	ServedAsCluster []string
}

// AboutPods explains l as a clause. PodNodes must not be empty.
func (l LeftOut) AboutPods() string {
	return "externalTrafficPolicy is Local, and its pods on " + output.ShortList(l.PodNodes) + " cannot be used: " + l.Reason.Meaning()
}

// WhyLeftOut returns why no node is eligible to announce the IP of v. With externalTrafficPolicy
// Local only the nodes of the pods matter, however many other nodes are left out for other reasons.
func (obs State) WhyLeftOut(v *plan.Verdict) LeftOut {
	if v.Reason != plan.NoEligibleNode {
		return LeftOut{}
	}
	pods := localPodNodes(obs.Reports.Plan.World.Services, v.Address)
	if len(pods) > 0 {
		byReason := map[plan.Reason][]string{}
		for _, e := range obs.exclusions(v) {
			if pods[e.Node] && e.Reason != "" && e.Reason != plan.NoLocalEndpoint {
				byReason[e.Reason] = append(byReason[e.Reason], e.Node)
			}
		}
		if reason := mostCommon(byReason, func(nodes []string) int { return len(nodes) }); reason != "" {
			return LeftOut{Reason: reason, PodNodes: byReason[reason], ServedAsCluster: servedAsCluster(obs.Reports.Snapshot, v.Address)}
		}
	}
	return LeftOut{Reason: mostCommon(v.LeftOut, func(count int) int { return count })}
}

// servedAsCluster returns the Services on address if a node would announce or advertise it once they
// have externalTrafficPolicy Cluster, and otherwise nil.
func servedAsCluster(s plan.Snapshot, address netip.Addr) []string {
	var onAddress []plan.Service
	for _, svc := range s.Services {
		if slices.Contains(svc.Addresses, address) {
			svc.Local = false
			onAddress = append(onAddress, svc)
		}
	}
	s.Services = onAddress
	v, _ := plan.Explain(s, address) // the zero Verdict has neither an owner nor Services
	isAdvertised := slices.ContainsFunc(v.Services, func(service string) bool { return v.Advertising(service) > 0 })
	if v.Owner == "" && !isAdvertised {
		return nil
	}
	return v.Services
}

// mostCommon returns the reason with the highest count, or "" if there is none.
func mostCommon[V any](byReason map[plan.Reason]V, count func(V) int) plan.Reason {
	if len(byReason) == 0 {
		return ""
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(byReason)), func(a, b plan.Reason) int { return count(byReason[a]) - count(byReason[b]) })
}

// localPodNodes returns the nodes with usable pods of the Services on address that have
// externalTrafficPolicy Local. Terminating pods count only for a Service without a ready pod.
func localPodNodes(services []plan.Service, address netip.Addr) map[string]bool {
	out := map[string]bool{}
	for i := range services {
		svc := &services[i]
		if !svc.Local || !slices.Contains(svc.Addresses, address) {
			continue
		}
		nodes := svc.Endpoints.Ready
		if len(nodes) == 0 {
			nodes = svc.Endpoints.Terminating
		}
		for _, node := range nodes {
			out[node] = true
		}
	}
	return out
}

// exclusions returns each node's reason for not announcing the IP of v, sorted by node.
func (obs State) exclusions(v *plan.Verdict) (all []plan.Exclusion) {
	switch {
	case len(v.LeftOut) == 0: // there was no election, so only BGP advertisements select the IP
		for _, a := range plan.Advertisers(obs.Reports.Snapshot, v.Address) {
			all = append(all, plan.Exclusion{Node: a.Node, Reason: a.Reason})
		}
		return all
	case len(v.Excluded) == plan.Ranked: // the list may be truncated
		whole, _ := plan.Explain(obs.Reports.Snapshot, v.Address)
		return whole.Excluded
	}
	return v.Excluded
}
