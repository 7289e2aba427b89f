package plan

import (
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// Rule is the criterion that chose the owner among the candidates of the best health tier. It is
// empty if the hash decided. Changing a value is an API change.
type Rule string

// The values of Rule.
const (
	ByPreference Rule = "preferred" // the owner has a higher preference weight than other candidates
	ByHome       Rule = "home"      // the owner is the address's home (assigned node)
	BySpread     Rule = "spread"    // the first choice already owns another address of the Service
)

// class is a set of equally good candidates, which have the same health tier and preference weight.
type class struct {
	tier   tier
	weight int
	names  []string // sorted

	// with and without move selection.keepingHome between classes without copying names.
	with    string // if set, a node that belongs to the class in addition to names
	without string // if set, a node in names that does not belong to the class
}

func (c class) size() int { return len(c.names) + boolToInt(c.with != "") - boolToInt(c.without != "") }

func (c class) has(node string) bool {
	return node == c.with || (node != c.without && contains(c.names, node))
}

// all returns the nodes of the class, sorted.
func (c class) all() []string {
	switch {
	case c.with != "":
		return union([]string{c.with}, c.names)
	case c.without != "":
		return slices.DeleteFunc(slices.Clone(c.names), func(node string) bool { return node == c.without })
	}
	return c.names
}

// fillClasses groups the candidates of o by health tier and preference weight, and stores the
// groups in o.classes, best first.
func (v *view) fillClasses(o *selection) {
	prefers := slices.ContainsFunc(o.advertisements, func(i int) bool { return v.advertisements[i].weights != nil })
	if prefers {
		o.weights = map[string]int{}
	}
	for t, names := range o.candidates.tiers {
		switch {
		case prefers:
			v.addWeightedClasses(o, tier(t), names)
		case len(names) > 0:
			o.classes = append(o.classes, class{tier: tier(t), names: names})
		}
	}
}

// addWeightedClasses groups names, the candidates of tier t, by preference weight, and appends the
// groups to o.classes, highest weight first.
func (v *view) addWeightedClasses(o *selection, t tier, names []string) {
	byWeight := map[int][]string{}
	for _, name := range names {
		weight := v.weight(v.index(name), o.advertisements)
		byWeight[weight] = append(byWeight[weight], name)
		if weight > 0 {
			o.weights[name] = weight
		}
	}
	for _, weight := range slices.Backward(slices.Sorted(maps.Keys(byWeight))) {
		o.classes = append(o.classes, class{tier: t, weight: weight, names: byWeight[weight]})
	}
}

// weight returns the sum of the preference weights that the given advertisements assign to node.
// Both are given by index.
func (v *view) weight(node int, advertisements []int) int {
	sum := 0
	for _, i := range advertisements {
		if ad := &v.advertisements[i]; ad.weights != nil && ad.nodes[node] {
			sum += ad.weights[node]
		}
	}
	return sum
}

// rank sets d.Candidates to the best candidates, ordered by health tier and preference weight.
// Among equal candidates the address's home (assigned node) comes first, and the hash orders the
// rest. It adds a spare candidate for each other address of the Service in the same family, since
// each may occupy a node. known is the Planner's cache for the address, or nil.
func (v *view) rank(d *Verdict, known *election.Favourites) {
	if d.Reason != "" {
		return
	}
	wanted := min(v.maxListed, d.Eligible) + v.byAddress[d.Address].siblings
	for _, c := range d.selection.classes {
		if len(d.Candidates) == wanted {
			break
		}
		best := v.best(d, known, c, wanted-len(d.Candidates))
		if d.Home != "" && c.has(d.Home) {
			promote(best, d.Home)
		}
		if d.Candidates == nil {
			d.Candidates = best
		} else {
			d.Candidates = append(d.Candidates, best...)
		}
	}
}

// promote moves node to the front of nodes, in place. If node was not in the list, the last entry
// is dropped to make room.
func promote(nodes []string, node string) {
	i := slices.Index(nodes, node)
	if i < 0 {
		i = len(nodes) - 1
	}
	copy(nodes[1:], nodes[:i])
	nodes[0] = node
}

// maxNodesToHash is the class size up to which hashing is cheaper than searching the cached
// favourites.
const maxNodesToHash = 8

// best returns up to limit nodes of class c, in hash order for d's address. c.with is the address's
// home, so it comes first if it is set. known is an optional cache.
func (v *view) best(d *Verdict, known *election.Favourites, c class, limit int) []string {
	switch {
	case c.with != "":
		return append([]string{c.with}, v.bestOfNames(d, known, c, limit-1)...)
	case c.without != "":
		best := slices.DeleteFunc(v.bestOfNames(d, known, c, limit+1), func(node string) bool { return node == c.without })
		return best[:min(len(best), limit)]
	}
	return v.bestOfNames(d, known, c, limit)
}

// bestOfNames returns up to limit nodes of c.names, in hash order for d's address. For a large
// class it uses the cache known, unless that is nil or contains too few of the nodes.
func (v *view) bestOfNames(d *Verdict, known *election.Favourites, c class, limit int) []string {
	if o := d.selection; known != nil && len(c.names) > maxNodesToHash {
		passes := func(node int) bool {
			return o.eligibility.tiers[node] == c.tier && o.exclusion(node) == "" &&
				(o.weights == nil || v.weight(node, o.advertisements) == c.weight)
		}
		if best, ok := known.Best(v.names, passes, len(c.names), limit); ok {
			return best
		}
	}
	return election.Best(c.names, d.Address, limit)
}

// rule returns the criterion by which the owner won: ByPreference, ByHome, or "" for the hash.
// BySpread is set elsewhere.
func (v *Verdict) rule() Rule {
	classes := v.selection.classes
	preferred := len(classes) > 1 && classes[1].tier == classes[0].tier
	switch {
	case preferred && (classes[0].size() == 1 || v.Owner != v.Home):
		return ByPreference
	case v.Owner == v.Home:
		return ByHome
	}
	return ""
}

// whyHomeUnsuitable returns the reason why the address's home (assigned node) is not its owner, or
// "". The controller reacts by making the owner the permanent home. The result is therefore also
// empty while this announcer may be wrong, because it has just started or may be partitioned.
func (v *view) whyHomeUnsuitable(d *Verdict) Reason {
	if d.Home == "" || d.Home == d.Owner || v.awaited[d.Home] {
		return ""
	}
	switch why := d.whyNot(d.Home); why {
	case NotSelected, NextHop, NoInterface, NotInSubnet, NoLocalEndpoint:
		return why // a partition causes none of these
	case NotOwner:
		// A node at the start of a partition would otherwise take the home from the node that still
		// serves.
		if v.confidence != Sure && v.confidence != Minority {
			return ""
		}
		return why
	default:
		if v.confidence != Sure {
			return ""
		}
		return why
	}
}
