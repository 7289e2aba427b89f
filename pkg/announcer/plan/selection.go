package plan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// selection divides the nodes into candidates and excluded ones. Addresses with equal demands in
// the same subnets share one, and in most clusters that is nearly all addresses.
type selection struct {
	eligibility *eligibility
	local       [][]int // for each demand with policy Local, the nodes whose endpoints count
	candidates  tieredCandidates
	classes     []class           // the candidates by tier and weight, the best first
	weights     map[string]int    // of the preferred candidates; nil if no advertisement prefers any
	behind      map[string]Reason // see Verdict.Behind
	excluded    []Exclusion       // see Verdict.Excluded
	leftOut     map[Reason]int    // see Verdict.LeftOut
	deciding    group             // the demands that the candidates meet; the others are Overruled

	// keepingHome is a settling candidate that ranks as if it had settled: see withKeepingHome. Only
	// classes reflects that. It is empty in a selection that addresses share.
	keepingHome string

	advertisements []int                 // those that match the deciding demands
	candidate      bool                  // this node is a candidate
	own            linkChoice            // how this node would announce as the owner
	links          []Link                // this node's links on which it could serve clients now
	owners         map[string]linkChoice // the cache of ownerLinkChoice, by node name
}

// eligibility says which nodes pass all filters but that for local endpoints. It is apart from
// selection so that thousands of Services with policy Local can share one.
type eligibility struct {
	names          []string       // by node
	exclusions     []Reason       // by node: the first filter that it fails, empty if none
	tiers          []tier         // by node
	passing        []int          // the nodes that fail no filter, ascending
	lastResortOnly []int          // the nodes that are excluded only because they are leaving or unfit, ascending
	drainRequested []string       // see node.drainRequested; sorted
	leftOut        map[Reason]int // how many nodes have each of the exclusions
}

// selectCandidates divides the nodes into candidates for an address and excluded ones.
func (v *view) selectCandidates(address netip.Addr, demands []demand) *selection {
	o := v.selection(address, demands, false)
	onlyCandidateIsUnaware := v.rules >= unawareRules && o.candidates.size == 1 && o.candidates.has(v.unaware[address])
	if onlyCandidateIsUnaware {
		// That node will not announce the address, so elect needs a second candidate.
		return v.selection(address, demands, true)
	}
	return o
}

// selection returns the selection for some demands, from the cache if it can. With lastResortTier,
// nodes that leave or are unfit are candidates even beside a better one.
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

// newSelection relaxes the requirements step by step until there is a candidate, because a poor
// owner is better than none. It gives them up in this order:
//
//  1. The node meets the demands of all Services on the address: see decidingGroups.
//  2. The node is healthy: see selectBestTier.
//  3. The node is in the address's subnet. If none is, mostly only a route leads to the address.
//  4. The node serves a Service that still matches the others on the address.
func (v *view) newSelection(demands []demand, lastResort bool) *selection {
	for _, groups := range decidingGroups(demands, func(d demand) bool { return d.mismatched }) {
		if v.rules >= subnetRules {
			if o := v.selectBestTier(demands, groups, admission{lastResort: lastResort, inSubnet: true}); o != nil {
				return v.describe(o)
			}
		}
		if o := v.selectBestTier(demands, groups, admission{lastResort: lastResort}); o != nil {
			return v.describe(o)
		}
	}
	// There is no candidate. The strictest filter gives the reasons to report.
	return v.describe(v.filter(demands, group{0, len(demands)}, admission{}))
}

// admission says which nodes one attempt admits as candidates.
type admission struct {
	// lastResortTier also admits nodes that are leaving or unfit.
	lastResort bool

	// inSubnet excludes nodes that are known to be outside of the address's subnet. The attempt then
	// needs a candidate whose links are known.
	inSubnet bool
}

// selectBestTier returns the selection with the healthiest candidate for any of the groups, or nil if no
// group has a candidate. Among equally healthy ones, the first group wins. Every step admits at
// least the nodes that base admits.
func (v *view) selectBestTier(demands []demand, groups []group, base admission) *selection {
	steps := []struct {
		lastResort bool // see admission
		worst      tier // the step succeeds with a candidate of this tier or a better one
	}{
		{lastResort: false, worst: stale},
		{lastResort: true, worst: draining},
		{lastResort: true, worst: noQuorum},
		// A bad link hides the tier of a node that is leaving or unfit, so those are tried second.
		{lastResort: false, worst: unheard},
		{lastResort: true, worst: unheard},
		{lastResort: false, worst: linkDown},
		{lastResort: true, worst: linkDown},
	}
	for _, step := range steps {
		admit := admission{lastResort: step.lastResort || base.lastResort, inSubnet: base.inSubnet}
		for _, g := range groups {
			o := v.filter(demands, g, admit)
			if best, found := o.candidates.best(); found && best <= step.worst {
				return o
			}
		}
	}
	return nil
}

// fillOwn fills in what the selection means for this node.
func (v *view) fillOwn(o *selection, address netip.Addr, demands []demand) {
	o.advertisements = advertisementsOf(demands[o.deciding.from:o.deciding.to])
	o.own = v.linkChoice(v.self, address, o.advertisements)
	o.candidate = o.candidates.has(v.selfName)
	o.links = o.own.up()
	if !o.candidate {
		// This node may have been the owner, and then answers until the hand-over ends.
		o.links = v.linkChoice(v.self, address, advertisementsOf(v.servable(demands))).up()
	}
}

// ownerLinkChoice returns how the owner of an address announces it.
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

// filter finds the candidates for a group of the demands.
func (v *view) filter(all []demand, g group, s admission) *selection {
	demands := all[g.from:g.to]
	o := &selection{deciding: g, eligibility: v.eligibility(demands, s)}
	passing := o.eligibility.passing
	for _, d := range demands {
		if d.local {
			o.local = append(o.local, d.eligible)
			passing = intersect(passing, d.eligible)
		}
	}
	if s.inSubnet && !slices.ContainsFunc(passing, func(i int) bool { return v.nodes[i].linksKnown() }) {
		return o // the nodes that pass have just joined, and may be outside of the subnet too
	}
	for _, i := range passing {
		o.candidates.add(o.eligibility.tiers[i], o.eligibility.names[i])
	}
	return o
}

// describe fills in the parts of a selection that only explain it, and returns it.
func (v *view) describe(o *selection) *selection {
	o.behind = o.candidates.behind()
	for _, name := range o.candidates.tiers[dataPathDown] {
		// Several reasons share this tier.
		if unfit := v.nodes[v.index(name)].member.Unfit; unfit == ForwardingOff || unfit == NotForwarding {
			o.behind[name] = unfit
		}
	}
	o.leftOut = o.countLeftOut()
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

// exclusion returns why a node is no candidate, or nothing if it is one. A missing local endpoint takes
// precedence over leaving or being unfit.
func (s *selection) exclusion(node int) Reason {
	reason := s.eligibility.exclusions[node]
	couldServe := reason == "" || contains(s.eligibility.lastResortOnly, node)
	if couldServe && !s.serves(node) {
		return NoLocalEndpoint
	}
	return reason
}

// outranked says why a candidate of the normal tier is not the owner. A drained node
// loses its addresses to their new homes before its announcer says that it drains.
func (s *selection) outranked(node string) Reason {
	if s != nil && contains(s.eligibility.drainRequested, node) {
		return Draining
	}
	return NotOwner
}

// serves tells whether a node has the endpoints that count.
func (s *selection) serves(node int) bool {
	return !slices.ContainsFunc(s.local, func(eligible []int) bool { return !contains(eligible, node) })
}

// eligibility filters the nodes for demands, or has the result from the cache.
func (v *view) eligibility(demands []demand, s admission) *eligibility {
	var key []byte
	for _, d := range demands {
		key = binary.AppendUvarint(key, uint64(d.reachability.id))
	}
	key = fmt.Appendf(key, "%t %t", s.lastResort, s.inSubnet)
	if known, ok := v.eligibilities[string(key)]; ok {
		return known
	}
	g := v.newEligibility(demands, s)
	v.eligibilities[string(key)] = g
	return g
}

// newEligibility gives each node either a tier or the reason that excludes it.
func (v *view) newEligibility(demands []demand, s admission) *eligibility {
	g := &eligibility{
		names:      v.names,
		exclusions: make([]Reason, len(v.nodes)),
		tiers:      make([]tier, len(v.nodes)),
		leftOut:    map[Reason]int{},
	}
	for i := range v.nodes {
		n := &v.nodes[i]
		reason := n.layer2Excluded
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

// reachabilityExclusion returns why the advertisements or the links of a node exclude it for any of the
// demands. If they do not, it returns the tier in which its links put the node.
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

// offSubnet tells whether a node would announce for all demands outside of the
// address's subnet.
func offSubnet(node int, demands []demand) bool {
	return !slices.ContainsFunc(demands, func(d demand) bool { return !d.reachability.offSubnet[node] })
}

// contains tells whether a sorted list has an item.
func contains[T cmp.Ordered](ascending []T, item T) bool {
	_, found := slices.BinarySearch(ascending, item)
	return found
}

// intersect returns the numbers that both ascending lists have.
func intersect(a, b []int) []int {
	if len(a) > len(b) {
		a, b = b, a
	}
	var out []int
	for _, number := range a {
		if contains(b, number) {
			out = append(out, number)
		}
	}
	return out
}

// keyBuffer is stack memory for a cache key. With it, a lookup for each of thousands of addresses
// allocates nothing.
type keyBuffer [64]byte

// appendSelectionKey appends all of the demands that a selection depends on to a cache key. With
// policy Local, that includes the nodes with endpoints, and whether one still serves on this node.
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

// appendNumbers appends a list to a cache key. Its length comes first, so that keys are unambiguous.
func appendNumbers(key []byte, numbers []int) []byte {
	key = binary.AppendUvarint(key, uint64(len(numbers)))
	for _, n := range numbers {
		key = binary.AppendUvarint(key, uint64(n))
	}
	return key
}
