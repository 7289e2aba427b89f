package status

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxExactCount is up to how many advertising nodes the condition gives their number. With
// an exact number, each node that comes or goes would rewrite every Service.
const maxExactCount = 3

// toRouters adds that some nodes advertise an address.
func (f addressState) toRouters(address netip.Addr, nodes int) addressState {
	who := fmt.Sprintf("%d nodes advertise", nodes)
	switch {
	case nodes == 1:
		who = "1 node advertises"
	case nodes > maxExactCount:
		who = fmt.Sprintf("more than %d nodes advertise", maxExactCount)
	}
	told := fmt.Sprintf("%s %s to routers", who, address)
	f.layer2 = f.announced
	f.announced = true
	f.routers = true
	if f.layer2 {
		told = f.text + "; " + told
	}
	f.text = told
	return f
}

// withoutSession adds that none of the nodes that should advertise an address can. If layer 2
// is meant to announce it too, that decides the status and the reason.
func (f addressState) withoutSession(address netip.Addr) addressState {
	text := fmt.Sprintf("not advertising %s to routers: no node that should advertise it has a BGP session (kubectl baremetal bgp says why)", address)
	if f.reason == string(plan.OnlyBGP) {
		return notAnnounced(plan.NoBGPSession, text)
	}
	f.text += "; " + text
	return f
}

// routesMayBeKept tells whether routers may still use the routes of an announcer that restarts.
// The plan does not count such a node.
func routesMayBeKept(s plan.Snapshot) bool {
	return slices.ContainsFunc(s.Config.BGP.Peers, func(p config.Peer) bool { return p.RestartTime() > 0 }) &&
		slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Away && !m.NoSession })
}
