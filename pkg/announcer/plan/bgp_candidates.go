package plan

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// assignPeers records in each node the BGP peers that select it.
func assignPeers(nodes []node, peers []config.Peer) {
	if len(peers) == 0 {
		return
	}
	labels := make([]map[string]string, len(nodes))
	for i := range nodes {
		labels[i] = nodes[i].labels()
	}
	index := config.NewLabelIndex(labels)

	// The preview builds a view for each node, so the usual two peers of all nodes share an array.
	const usual = 2
	memory := make([]*config.Peer, usual*len(nodes))
	for i := range nodes {
		nodes[i].peers = memory[usual*i : usual*i : usual*(i+1)]
	}
	for i := range peers {
		for _, selected := range index.Matching(peers[i].NodeSelector) {
			nodes[selected].peers = append(nodes[selected].peers, &peers[i])
		}
	}
}

// bgpNodes maps each address family to the sorted indices of the nodes that could advertise it
// under one BGP advertisement.
type bgpNodes map[config.Family][]int

// newBGPNodes returns, for each configured advertisement, the nodes that could advertise its routes,
// among the nodes for which include is true. The entry is nil for an advertisement without BGP.
func (v *view) newBGPNodes(include func(*node) bool) []bgpNodes {
	out := make([]bgpNodes, len(v.config.Advertisements))
	if len(v.config.BGP.Peers) == 0 {
		return out
	}
	for i, a := range v.config.Advertisements {
		if a.BGP == nil {
			continue
		}
		out[i] = bgpNodes{}
		for index := range v.nodes {
			n := &v.nodes[index]
			if !include(n) || !a.NodeSelector.Matches(n.labels()) {
				continue
			}
			for _, f := range n.sessionFamilies(a) {
				out[i][f] = append(out[i][f], index)
			}
		}
	}
	return out
}

// isBGPCandidate reports whether node n is in one of the BGP health tiers.
func (v *view) isBGPCandidate(n *node) bool {
	_, ok := n.bgpTier()
	return ok
}

// sessionFamilies returns the distinct address families of the BGP peers that select node n and
// receive the routes of advertisement a.
func (n *node) sessionFamilies(a config.Advertisement) []config.Family {
	var out []config.Family
	for _, p := range n.peers {
		if a.SendsTo(*p) {
			out = append(out, p.Families...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// bgpTiers returns the health tiers whose nodes may advertise routes, best first. If this node may
// be partitioned from the others, the unfit tiers are omitted, because there could be healthy nodes
// that it cannot see. As in layer 2, a healthy drained node ranks above an unfit node.
func (v *view) bgpTiers() []tier {
	if v.confidence != Sure {
		return []tier{normal, draining, drained}
	}
	return []tier{normal, draining, drained, notReady, noNetwork, dataPathDown, drainedUnfit}
}

// bgpCandidates lists the nodes that could advertise an address for a Service. All Services with
// externalTrafficPolicy Cluster and the same advertisements share one value, so a reconcile pass
// examines each node once rather than once per Service.
type bgpCandidates struct {
	all   []int          // sorted node indices, like the lists below
	tiers map[tier][]int // nil if all nodes are in the normal tier; see inTier
	best  []int          // the nodes that advertise: the best non-empty tier, and its fallbacks if it has no session
	names []string       // the names of the nodes in best; computed lazily

	covering []int // the nodes to which booted nodes leave the route; nil while no member has just booted

	// disconnected lists the nodes whose route would reach no peer, and bestDisconnected is its
	// intersection with best. They affect only reports, and the routes of booted nodes.
	disconnected, bestDisconnected []int
}

// newBGPCandidates groups the nodes at indices by tier. drainedKeep is true if drained nodes are a
// last resort. disconnected does not affect the choice of tiers.
func (v *view) newBGPCandidates(indices, disconnected []int, drainedKeep bool) *bgpCandidates {
	c := &bgpCandidates{all: indices, disconnected: disconnected}
	tierOf := func(index int) tier {
		t, _ := v.nodes[index].bgpTier()
		return t
	}
	// Each Service with the policy Local has its own candidates, which are usually all healthy.
	if slices.ContainsFunc(indices, func(index int) bool { return tierOf(index) != normal }) {
		c.tiers = map[tier][]int{}
		for _, index := range indices {
			t := tierOf(index)
			c.tiers[t] = append(c.tiers[t], index)
		}
	}
	taken := false
	for _, t := range v.bgpTiers() {
		if !t.mayAdvertise(drainedKeep, taken) {
			continue
		}
		nodes := c.inTier(t)
		taken = taken || (len(nodes) > 0 && !t.isDrained())
		c.best = append(c.best, nodes...)
		if slices.ContainsFunc(nodes, func(index int) bool { return !v.nodes[index].member.NoSession }) {
			break
		}
	}
	if v.anyBooted {
		c.covering = v.covering(c)
	}
	if len(c.covering) > 0 {
		c.best = slices.DeleteFunc(c.best, func(index int) bool { return v.nodes[index].waitsAfterBoot() })
	}
	slices.Sort(c.best)
	c.bestDisconnected = intersect(c.best, disconnected)
	return c
}

// inTier returns the sorted indices of the candidates in tier t.
func (c *bgpCandidates) inTier(t tier) []int {
	if c.tiers == nil && t == normal {
		return c.all
	}
	return c.tiers[t]
}

// possibleAdvertisers returns the nodes that could advertise an address of the given pool and
// family for Service h, ignoring other Services that share the address. selected reports whether
// any BGP advertisement selects the Service and pool.
func (v *view) possibleAdvertisers(h holder, pool string, family config.Family) (c *bgpCandidates, selected bool) {
	var selecting []int
	var buffer keyBuffer
	key := append(buffer[:0], family...)
	for i, of := range v.bgpNodes {
		if of != nil && v.config.Advertisements[i].Selects(pool, h.Labels) {
			selecting = append(selecting, i)
			key = binary.AppendUvarint(key, uint64(i))
		}
	}
	c = v.bgpCandidates[string(key)]
	if c == nil {
		var indices []int
		for _, i := range selecting {
			indices = append(indices, v.bgpNodes[i][family]...)
		}
		indices = sortedUniqueInts(indices)
		c = v.newBGPCandidates(indices, v.disconnected(indices, selecting, family), false)
		v.bgpCandidates[string(key)] = c
	}
	if h.Local {
		c = v.newBGPCandidates(intersect(h.endpointNodes, c.all), c.disconnected, !v.mayHaveUnknownRoute(h, pool, family))
	}
	return c, len(selecting) > 0
}

// fillAdvertisers records in d how many nodes advertise address by BGP for each of its Services. It
// also replaces the reason NoAdvertisement for a Service that has only BGP advertisements.
func (v *view) fillAdvertisers(d *Verdict, address netip.Addr, holders []holder) {
	if len(v.config.BGP.Peers) == 0 {
		return
	}
	pool, _ := v.config.PoolOf(address)
	var together map[string][]int
	local := func(h holder) bool { return h.Local }
	if len(holders) > 1 && slices.ContainsFunc(holders, local) {
		together = v.routedTogether(address, holders)
	}
	for i, h := range holders {
		reason := &d.Holders[i].Reason
		if *reason != Honoured && *reason != NoAdvertisement {
			continue
		}
		c, selected := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(address))
		nodes := len(c.best)
		down := len(c.bestDisconnected)
		if together != nil {
			nodes = len(together[h.key])
			down = len(intersect(together[h.key], c.disconnected))
		}
		d.Routed = withCount(d.Routed, h.key, nodes)
		d.WithoutSession = withCount(d.WithoutSession, h.key, down)
		switch {
		case *reason != NoAdvertisement:
			// The Service also takes part in the layer 2 election.
		case nodes > 0:
			*reason = OnlyBGP
		case selected:
			*reason = NoEligibleNode
		}
	}
}

// withCount sets counts[service] to n unless n is zero, and returns the map. It allocates the map
// on first use.
func withCount(counts map[string]int, service string, n int) map[string]int {
	if n == 0 {
		return counts
	}
	if counts == nil {
		counts = map[string]int{}
	}
	counts[service] = n
	return counts
}

// Advertising returns the number of nodes that advertise the address for service (namespace/name),
// excluding nodes that have no BGP session for it.
func (v *Verdict) Advertising(service string) int {
	return v.Routed[service] - v.WithoutSession[service]
}

// LacksSessions reports whether the address is unreachable because it has no layer 2 owner and none
// of the nodes that should advertise it has a BGP session for it.
func (v *Verdict) LacksSessions() bool {
	return v.Owner == "" && v.Routed != nil && maps.Equal(v.Routed, v.WithoutSession)
}

// routedTogether returns, for each Service that shares address, the indices of the nodes that
// advertise the address for it by BGP. The Services must be evaluated together, because a node that
// suits one of them may be unable to serve the rest.
func (v *view) routedTogether(address netip.Addr, holders []holder) map[string][]int {
	pool, _ := v.config.PoolOf(address)
	var indices []int
	for _, h := range holders {
		c, _ := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(address))
		indices = append(indices, c.all...)
	}
	out := map[string][]int{}
	there := *v // the view from each node in turn
	for _, index := range sortedUniqueInts(indices) {
		there.self = index
		ownTier, _ := v.nodes[index].bgpTier()
		for _, c := range there.servedServices(address, there.routedServices(address, there.selectedHere()), ownTier) {
			if len(there.receivingPeers(advertisedAddress{address: address, services: []routedService{c}})) > 0 {
				out[c.key] = append(out[c.key], index)
			}
		}
	}
	return out
}
