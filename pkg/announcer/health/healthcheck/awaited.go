package healthcheck

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// MaxAwaited limits how many kubelets a starting announcer probes on nodes whose announcers have
// not started yet. It stays passive until each kubelet has replied or timed out.
const MaxAwaited = 100

// NeighbourLink infers the interface of a node that has no announcer to publish it. It returns a
// copy of the interface in own whose subnet contains the node's address, with the node's MAC. macs
// are the neighbour table entries for address. It returns false if no subnet matches, or if the MAC
// is unknown or ambiguous.
func NeighbourLink(own []plan.Link, address netip.Addr, macs []string) (plan.Link, bool) {
	if len(macs) != 1 {
		return plan.Link{}, false
	}
	for _, l := range own {
		if slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(address) }) {
			l.MAC = macs[0]
			l.Address = netip.Addr{}
			return l, true
		}
	}
	return plan.Link{}, false
}
