package plan

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A drained node withdraws its BGP routes, except the only route of a Service with policy Local. That
// route cannot move before the Service's pods do.
//
// A missing announcer does not prove that its node's routes are gone: only the gossip may be cut, or
// the router may retain them through a restart. If the drained node advertised again, the router
// would send it connections that belong to the other node. So a drained node defers to such a node.

// drainsRoutes reports whether the node has the drain annotation, or its announcer is stopping. The
// gossip alone is enough, because watch events do not reach all nodes at the same time.
func (n *node) drainsRoutes() bool {
	announcerDrains := n.member != nil && n.member.Draining && n.leaveReason() == ""
	return n.object.Drain || announcerDrains
}

// isStopping reports whether the node's announcer gives up its addresses because it is exiting.
func (n *node) isStopping() bool {
	m := n.member
	return m != nil && m.Draining && m.Exiting()
}

// hasUnknownRoutes reports whether the node is undrained and allowed to advertise, but its announcer
// is unreachable, stopping, down or starting. Its routers may or may not have its routes.
func (v *view) hasUnknownRoutes(n *node) bool {
	active := n.member != nil && !n.member.Passive && !n.away() && !n.isStopping()
	if active || n.object == nil || n.object.Drain {
		return false
	}
	return n.filterByObject(v.config.ExcludeLabel) == ""
}

// NodesWithUnknownRoutes returns the sorted names of the undrained nodes that should advertise by BGP,
// but whose announcer is unreachable, stopping, down or starting. Drained nodes do not advertise in
// their place.
func NodesWithUnknownRoutes(s Snapshot) (names []string) {
	v := newEmptyView(s, 0)
	for _, byFamily := range v.unknownBGPNodes {
		for _, indices := range byFamily {
			for _, index := range indices {
				names = append(names, v.names[index])
			}
		}
	}
	return sortedUnique(names)
}

// anyCouldServe reports whether one of the nodes at indices has a ready pod of Service h or, for policy
// Cluster, is Ready. Kubernetes clears both once a node is dead.
func (v *view) anyCouldServe(indices []int, h holder) bool {
	if h.Local {
		return len(h.Endpoints.Ready) > 0 && len(intersect(h.endpointNodes, indices)) > 0
	}
	return slices.ContainsFunc(indices, func(index int) bool { return v.nodes[index].object.Ready })
}

// mayHaveUnknownRoute reports whether a node with unknown routes could be advertising an address of
// the given pool and family for Service h.
func (v *view) mayHaveUnknownRoute(h holder, pool string, family config.Family) bool {
	for i, nodes := range v.unknownBGPNodes {
		if v.anyCouldServe(nodes[family], h) && v.config.Advertisements[i].Selects(pool, h.Labels) {
			return true
		}
	}
	return false
}

// anyUnknownRoute reports whether a node with unknown routes could be advertising address for one of
// the groups of services. Only groups of one Service need a check, because a node that serves a larger
// group also serves its first Service.
func (v *view) anyUnknownRoute(address netip.Addr, services []routedService, groups []group) bool {
	pool, _ := v.config.PoolOf(address)
	return slices.ContainsFunc(groups, func(g group) bool {
		return g.to == g.from+1 && v.mayHaveUnknownRoute(services[g.from].holder, pool.Name, config.FamilyOf(address))
	})
}

// mayAdvertise reports whether the nodes in tier t may advertise an address, given that no node in a
// better tier has a BGP session for it. Drained nodes may if drainedKeep is true. Undrained nodes may
// unless taken is true, which means that a better, undrained node is still trying to connect.
func (t tier) mayAdvertise(drainedKeep, taken bool) bool {
	if t.isDrained() {
		return drainedKeep
	}
	return !taken
}

// isRedundantAggregate reports whether r is an aggregate that an undrained node may be advertising. A
// drained node must withdraw it, or it would attract traffic for the aggregate's other addresses.
func (v *view) isRedundantAggregate(r Route) bool {
	if r.Prefix.IsSingleIP() {
		return false
	}
	aggregating := make([]bool, len(v.config.Advertisements))
	for i, a := range v.config.Advertisements {
		aggregating[i] = a.BGP != nil && a.BGP.Length(config.FamilyOf(r.Prefix.Addr())) == r.Prefix.Bits()
	}
	first, _ := slices.BinarySearchFunc(v.addresses, r.Prefix.Addr(), netip.Addr.Compare)
	for _, address := range v.addresses[first:] {
		if !r.Prefix.Contains(address) {
			break
		}
		if v.undrainedNodeAggregates(address, aggregating) {
			return true
		}
	}
	return false
}

// undrainedNodeAggregates reports whether an undrained node with a BGP session, or with unknown routes,
// advertises an aggregate for address, under an advertisement whose index is true in aggregating.
func (v *view) undrainedNodeAggregates(address netip.Addr, aggregating []bool) bool {
	services := v.routedServices(address, aggregating)
	if _, pooled := v.config.PoolOf(address); !pooled || len(services) == 0 {
		return false
	}
	family := config.FamilyOf(address)
	advertisers := v.routedTogether(address, v.byAddress[address].holders)
	counts := func(index int) bool { return !v.nodes[index].drainsRoutes() && !v.nodes[index].member.NoSession }
	for _, c := range services {
		for _, i := range c.advertisements {
			known := intersect(advertisers[c.key], v.bgpNodes[i][family])
			if slices.ContainsFunc(known, counts) || v.anyCouldServe(v.unknownBGPNodes[i][family], c.holder) {
				return true
			}
		}
	}
	return false
}
