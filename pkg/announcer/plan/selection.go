package plan

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
)

// selection divides the nodes into candidates and excluded nodes. It is shared by addresses with
// equal demands in the same subnets, which in most clusters is nearly all addresses.
type selection struct {
	eligibility *eligibility
	local       [][]int // for each demand with policy Local, the nodes with a qualifying endpoint
	candidates  tieredCandidates
	classes     []class           // the candidates by tier and weight, the best first
	weights     map[string]int    // the weights of preferred candidates; nil without preferences
	behind      map[string]Reason // see Verdict.Behind
	excluded    []Exclusion       // see Verdict.Excluded
	leftOut     map[Reason]int    // see Verdict.LeftOut
	deciding    group             // the demands that the candidates meet; the others are Overruled

	// keepingHome is a settling candidate that ranks as if it had settled; see withKeepingHome.
	// Only the field classes reflects that. It is empty in a shared selection.
	keepingHome string

	advertisements []int                 // the advertisements of the deciding demands
	candidate      bool                  // this node is a candidate
	own            linkChoice            // how this node would announce as the owner
	links          []Link                // the local interfaces on which this node could serve clients now
	owners         map[string]linkChoice // the cache of ownerLinkChoice, by node name
}

// eligibility records which nodes pass all filters except the filter for local endpoints. It is
// separate from selection so that thousands of Services with policy Local can share it.
type eligibility struct {
	names          []string       // by node
	exclusions     []Reason       // by node: the first filter that it fails, empty if none
	tiers          []tier         // by node
	passing        []int          // the nodes that fail no filter, ascending
	lastResortOnly []int          // the nodes that are excluded only because they are leaving or unfit, ascending
	drainRequested []string       // see node.drainRequested; sorted
	leftOut        map[Reason]int // number of excluded nodes by reason
}

// selectCandidates divides the nodes into candidates for address and excluded nodes, according to
// the demands of the address's Services.
func (v *view) selectCandidates(address netip.Addr, demands []demand) *selection {
	o := v.selection(address, demands, false)
	onlyCandidateIsUnaware := o.candidates.size == 1 && o.candidates.has(v.unaware[address])
	if onlyCandidateIsUnaware {
		// That node will not announce the address, so elect needs a second candidate.
		return v.selection(address, demands, true)
	}
	return o
}

// selection returns the candidates and excluded nodes for demands. If lastResort is true, nodes
// that are leaving or unfit are candidates even if a better node exists. Results are cached.
func (v *view) selection(address netip.Addr, demands []demand, lastResort bool) *selection {
	var memory keyBuffer
	key := append(v.appendSelectionKey(memory[:0], demands), byte(boolToInt(lastResort)))
	if known, ok := v.selections[string(key)]; ok {
		return known
	}
	o := v.newSelection(demands, lastResort)
	v.fillOwn(o, address, demands)
	v.fillClasses(o)
	v.selections[string(key)] = o
	return o
}

// newSelection finds the candidate nodes for demands. If lastResort is true, it always admits nodes
// that are leaving or unfit. A poor owner is better than none, so it drops requirements until there
// is a candidate, in this order:
//
//  1. The node meets the demands of all Services on the address: see decidingGroups.
//  2. The node is healthy: see selectBestTier.
//  3. The node is in the address's subnet. If no node is, the address is usually reached by a route.
//  4. The node serves a Service that is still compatible with the others on the address.
func (v *view) newSelection(demands []demand, lastResort bool) *selection {
	for _, groups := range decidingGroups(demands, func(d demand) bool { return d.mismatched }) {
		if o := v.selectBestTier(demands, groups, admission{lastResort: lastResort, inSubnet: true}); o != nil {
			return v.describe(o)
		}
		if o := v.selectBestTier(demands, groups, admission{lastResort: lastResort}); o != nil {
			return v.describe(o)
		}
	}
	// There is no candidate. The strictest filter gives the reasons to report.
	return v.describe(v.filter(demands, group{0, len(demands)}, admission{}))
}

// admission controls which nodes one filtering attempt admits as candidates.
type admission struct {
	// lastResort also admits nodes that are leaving or unfit.
	lastResort bool

	// inSubnet excludes nodes that are known to be outside the address's subnet. The attempt then
	// needs a candidate whose interfaces are known.
	inSubnet bool
}

// selectBestTier filters the nodes for each group of demands, and returns the selection with the
// healthiest candidate, or nil if no group has a candidate. Ties go to the first group. Every
// attempt admits at least the nodes that base admits.
func (v *view) selectBestTier(demands []demand, groups []group, base admission) *selection {
	steps := []struct {
		lastResort bool // see admission
		worst      tier // the step succeeds with a candidate of this tier or a better one
	}{
		{lastResort: false, worst: stale},
		{lastResort: true, worst: draining},
		{lastResort: true, worst: noQuorum},
		// A failed interface masks the tier of a node that is leaving or unfit, so such nodes are
		// tried second.
		{lastResort: false, worst: unheard},
		{lastResort: true, worst: unheard},
		{lastResort: false, worst: linkDown},
		{lastResort: true, worst: linkDown},
	}
	for _, step := range steps {
		admit := admission{lastResort: step.lastResort || base.lastResort, inSubnet: base.inSubnet}
		for _, g := range groups {
			e, nodes := v.admitted(demands[g.from:g.to], admit)
			if slices.ContainsFunc(nodes, func(i int) bool { return e.tiers[i] <= step.worst }) {
				return v.filter(demands, g, admit)
			}
		}
	}
	return nil
}

// fillOwn sets the fields of o that concern the local node: whether it is a candidate, and on which
// interfaces it would announce address.
func (v *view) fillOwn(o *selection, address netip.Addr, demands []demand) {
	o.advertisements = advertisementsOf(demands[o.deciding.from:o.deciding.to])
	o.own = v.linkChoice(v.self, address, o.advertisements)
	o.candidate = o.candidates.has(v.selfName)
	o.links = o.own.up()
	if !o.candidate {
		// This node may be the former owner, which keeps responding until the handover ends.
		o.links = v.linkChoice(v.self, address, advertisementsOf(v.servable(demands))).up()
	}
}

// ownerLinkChoice returns the interfaces and layer 2 settings with which the node owner announces
// address. It caches the result in o.
func (v *view) ownerLinkChoice(owner string, address netip.Addr, o *selection) linkChoice {
	p, known := o.owners[owner]
	if known {
		return p
	}
	if o.owners == nil {
		o.owners = map[string]linkChoice{}
	}
	p = v.linkChoice(v.index(owner), address, o.advertisements)
	o.owners[owner] = p
	return p
}

// filter returns a selection with the nodes that s admits and that meet the demands in range g of
// all.
func (v *view) filter(all []demand, g group, s admission) *selection {
	demands := all[g.from:g.to]
	e, nodes := v.admitted(demands, s)
	o := &selection{deciding: g, eligibility: e}
	for _, d := range demands {
		if d.local {
			o.local = append(o.local, d.eligible)
		}
	}
	for _, i := range nodes {
		o.candidates.add(e.tiers[i], e.names[i])
	}
	return o
}

// admitted returns the eligibility for demands, and the sorted nodes that s admits and that meet
// the demands.
func (v *view) admitted(demands []demand, s admission) (*eligibility, []int) {
	e := v.eligibility(demands, s)
	nodes := e.passing
	for _, d := range demands {
		if d.local {
			nodes = intersect(nodes, d.eligible)
		}
	}
	if s.inSubnet && !slices.ContainsFunc(nodes, func(i int) bool { return v.nodes[i].linksKnown() }) {
		return e, nil // the nodes that pass have just joined, and may be outside of the subnet too
	}
	return e, nodes
}

// describe fills in the explanatory fields of o, which record why nodes are demoted or excluded,
// and returns o.
func (v *view) describe(o *selection) *selection {
	o.behind = o.candidates.behind()
	for _, name := range o.candidates.tiers[dataPathDown] {
		// Several reasons share this tier.
		if unfit := v.nodes[v.index(name)].member.Unfit; unfit == ForwardingOff || unfit == NotForwarding {
			o.behind[name] = unfit
		}
	}
	o.leftOut = o.countLeftOut()
	o.excluded = slices.Grow(o.excluded, min(len(v.nodes)-o.candidates.size, v.maxListed))
	for i, name := range o.eligibility.names {
		if len(o.excluded) >= v.maxListed {
			break
		}
		if reason := o.exclusion(i); reason != "" {
			o.excluded = append(o.excluded, Exclusion{name, reason})
		}
	}
	return o
}

// countLeftOut counts the excluded nodes by reason. It corrects the counts of the shared
// eligibility for the nodes without a local endpoint.
func (s *selection) countLeftOut() map[Reason]int {
	healthyWithoutEndpoint := len(s.eligibility.passing) - s.candidates.size
	lastResortWithoutEndpoint := slices.DeleteFunc(slices.Clone(s.eligibility.lastResortOnly), s.serves)
	withoutEndpoint := healthyWithoutEndpoint + len(lastResortWithoutEndpoint)
	if withoutEndpoint == 0 {
		return s.eligibility.leftOut
	}
	leftOut := maps.Clone(s.eligibility.leftOut)
	for _, i := range lastResortWithoutEndpoint {
		// The missing endpoint replaces the reason under which the node was counted.
		reason := s.eligibility.exclusions[i]
		leftOut[reason]--
		if leftOut[reason] == 0 {
			delete(leftOut, reason)
		}
	}
	leftOut[NoLocalEndpoint] += withoutEndpoint
	return leftOut
}

// exclusion returns the reason why the node at the given index is not a candidate, or "" if it is.
// A missing local endpoint takes precedence over leaving or being unfit.
func (s *selection) exclusion(node int) Reason {
	reason := s.eligibility.exclusions[node]
	couldServe := reason == "" || contains(s.eligibility.lastResortOnly, node)
	if couldServe && !s.serves(node) {
		return NoLocalEndpoint
	}
	return reason
}

// outranked returns why a healthy candidate lost the election: Draining if its Node requests a
// drain, and otherwise NotOwner. A drained node's addresses are reassigned before its announcer
// gossips that it is draining. s may be nil.
func (s *selection) outranked(node string) Reason {
	if s != nil && contains(s.eligibility.drainRequested, node) {
		return Draining
	}
	return NotOwner
}

// serves reports whether the node at the given index has an endpoint for each of the selection's
// Services with externalTrafficPolicy Local.
func (s *selection) serves(node int) bool {
	return !slices.ContainsFunc(s.local, func(eligible []int) bool { return !contains(eligible, node) })
}

// eligibility returns each node's health tier or exclusion reason for demands, ignoring local
// endpoints. Results are cached.
func (v *view) eligibility(demands []demand, s admission) *eligibility {
	var memory keyBuffer
	key := append(memory[:0], byte(boolToInt(s.lastResort)), byte(boolToInt(s.inSubnet)))
	for _, d := range demands {
		key = binary.AppendUvarint(key, uint64(d.reachability.id))
	}
	if known, ok := v.eligibilities[string(key)]; ok {
		return known
	}
	g := v.newEligibility(demands, s)
	v.eligibilities[string(key)] = g
	return g
}

// newEligibility computes each node's health tier or exclusion reason for demands, ignoring local
// endpoints.
func (v *view) newEligibility(demands []demand, s admission) *eligibility {
	g := &eligibility{
		names:      v.names,
		exclusions: make([]Reason, len(v.nodes)),
		tiers:      make([]tier, len(v.nodes)),
		leftOut:    map[Reason]int{},
	}
	for i := range v.nodes {
		n := &v.nodes[i]
		reason := n.excluded
		linkTier := normal
		if reason == "" {
			reason, linkTier = reachabilityExclusion(i, demands)
		}
		outsideSubnet := reason == "" && s.inSubnet && offSubnet(i, demands)
		if outsideSubnet {
			reason = NotInSubnet
			linkTier = normal
		}

		nodeTier := n.tier
		switch {
		case s.lastResort:
			nodeTier = n.lastResortTier
		case reason == "" && n.lastResortReason != "":
			reason = n.lastResortReason
			linkTier = normal
			g.lastResortOnly = append(g.lastResortOnly, i)
		}
		g.tiers[i] = max(nodeTier, linkTier) // the worse of the two

		if reason == "" {
			g.passing = append(g.passing, i)
		} else {
			g.exclusions[i] = reason
			g.leftOut[reason]++
		}
		if n.drainRequested {
			g.drainRequested = append(g.drainRequested, n.name)
		}
	}
	return g
}

// reachabilityExclusion returns the reason why node selectors, routes or missing interfaces exclude
// node for any of demands. If nothing does, it returns "" and the health tier that results from the
// state of the node's interfaces.
func reachabilityExclusion(node int, demands []demand) (first Reason, link tier) {
	for _, d := range demands {
		switch d.reachability.reasons[node] {
		case NotSelected:
			return NotSelected, normal
		case NextHop, NoInterface:
			first = d.reachability.reasons[node]
		case LinkDown:
			link = linkDown
		case Unheard:
			link = max(link, unheard)
		}
	}
	if first != "" {
		return first, normal
	}
	return "", link
}

// offSubnet reports whether, for every demand, node would announce on an automatically chosen
// interface outside the address's subnet.
func offSubnet(node int, demands []demand) bool {
	return !slices.ContainsFunc(demands, func(d demand) bool { return !d.reachability.offSubnet[node] })
}

// contains reports whether item is in the sorted slice ascending.
func contains[T cmp.Ordered](ascending []T, item T) bool {
	_, found := slices.BinarySearch(ascending, item)
	return found
}

// intersect returns the intersection of two sorted slices.
func intersect(a, b []int) []int {
	if len(a) > len(b) {
		a, b = b, a
	}
	var out []int
	for i, number := range a {
		if contains(b, number) {
			out = append(slices.Grow(out, len(a)-i), number) // allocates only once
		}
	}
	return out
}

// keyBuffer is stack memory for building a cache key, so that lookups for thousands of addresses do
// not allocate.
type keyBuffer [64]byte

// appendSelectionKey appends every property of demands that affects a selection to a cache key.
// With externalTrafficPolicy Local, this includes the nodes with endpoints, and whether this node
// still has a serving endpoint.
func (v *view) appendSelectionKey(key []byte, demands []demand) []byte {
	for _, d := range demands {
		key = binary.AppendUvarint(key, uint64(d.reachability.id))
		key = append(key, byte(boolToInt(d.mismatched)))
		switch {
		case !d.local:
			key = append(key, 0)
			continue
		case contains(d.serving, v.self):
			key = append(key, 1)
		default:
			key = append(key, 2)
		}
		key = appendNumbers(key, d.eligible)
	}
	return key
}

// appendNumbers appends a list to a cache key. Its length comes first, so that keys are
// unambiguous.
func appendNumbers(key []byte, numbers []int) []byte {
	key = binary.AppendUvarint(key, uint64(len(numbers)))
	for _, n := range numbers {
		key = binary.AppendUvarint(key, uint64(n))
	}
	return key
}
