package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A node that has just booted may have no pod network yet: see Standing.Booted. It leaves each address
// to the healthy nodes that advertise it, and advertises the others at once.
//
// The node stays in the normal tier. So cordoned, drained and unfit nodes defer to it, it also
// advertises in a minority, and its wait changes the routes of no other node.

// bootedRules is the first version of election.Rules that has the wait after a boot.
const bootedRules = 9

// SupportsBooted reports whether m's announcer evaluates Standing.Booted. A node sets that field only
// while all members do.
func (m Member) SupportsBooted() bool { return m.Rules >= bootedRules }

// waitsAfterBoot reports whether the node has just booted.
func (n *node) waitsAfterBoot() bool {
	return n.member != nil && n.member.Booted
}

// covering returns the candidates in c to which a booted node leaves the route: the healthy nodes that
// have a session for it, and have not just booted themselves. A stale node may lack the Service.
func (v *view) covering(c *bgpCandidates) (indices []int) {
	for _, index := range c.inTier(normal) {
		m := v.nodes[index].member
		healthy := m.Unfit == "" && !m.Stale
		if healthy && !m.Booted && !contains(c.disconnected, index) {
			indices = append(indices, index)
		}
	}
	return indices
}

// isCovered reports whether one node to which booted nodes leave their routes could advertise address
// for all of services.
func (v *view) isCovered(address netip.Addr, services []routedService) bool {
	pool, _ := v.config.PoolOf(address)
	var common []int
	for i, service := range services {
		c, _ := v.possibleAdvertisers(service.holder, pool.Name, config.FamilyOf(address))
		if i == 0 {
			common = c.covering
		} else {
			common = intersect(common, c.covering)
		}
	}
	return len(common) > 0
}
