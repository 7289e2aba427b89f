package plan

import (
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// Rule names what chose the owner among the candidates of the best tier. It is
// empty for the hash. Changing one is an API change.
type Rule string

// The rules.
const (
	ByPreference Rule = "preferred" // it has a greater weight than others
	ByHome       Rule = "home"      // it is the home of the address
	BySpread     Rule = "spread"    // the first choice has another address of the Service
)

// class is the candidates of one tier and weight. They are equally good.
type class struct {
	tier   tier
	weight int
	names  []string // sorted

	// These two move selection.keepingHome from one class to another without copying names.
	with    string // a node that is in the class besides names; empty: none
	without string // a node of names that is not in the class; empty: none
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

// fillClasses sorts the candidates into classes, the best first.
func (v *view) fillClasses(o *selection) {
	prefers := v.rules >= placementRules && slices.ContainsFunc(o.advertisements, func(i int) bool { return v.advertisements[i].weights != nil })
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

// addWeightedClasses splits the candidates of a tier by weight.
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

// weight returns how much some advertisements prefer a node.
func (v *view) weight(node int, advertisements []int) int {
	sum := 0
	for _, i := range advertisements {
		if ad := &v.advertisements[i]; ad.weights != nil && ad.nodes[node] {
			sum += ad.weights[node]
		}
	}
	return sum
}

// rank fills in d.Candidates, class by class. In each class the home comes first, and the hash
// orders the rest. It ranks one spare candidate for each sibling, which may occupy a node. known is
// the Planner's cache for the address, or nil.
func (v *view) rank(d *Verdict, known *election.Favourites) {
	if d.Reason != "" {
		return
	}
	wanted := min(v.maxListed, d.Eligible) + v.held[d.Address].siblings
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

// promote puts a node first. If it was not in the list, the last one drops out.
func promote(nodes []string, node string) {
	i := slices.Index(nodes, node)
	if i < 0 {
		i = len(nodes) - 1
	}
	copy(nodes[1:], nodes[:i])
	nodes[0] = node
}

// maxNodesToHash is the size up to which hashing a class is cheaper than searching the favourites for it.
const maxNodesToHash = 8

// best returns the best candidates of a class by the hash, up to most. c.with is the home, so it
// comes first.
func (v *view) best(d *Verdict, known *election.Favourites, c class, most int) []string {
	switch {
	case c.with != "":
		return append([]string{c.with}, v.bestOfNames(d, known, c, most-1)...)
	case c.without != "":
		best := slices.DeleteFunc(v.bestOfNames(d, known, c, most+1), func(node string) bool { return node == c.without })
		return best[:min(len(best), most)]
	}
	return v.bestOfNames(d, known, c, most)
}

// bestOfNames returns the best of c.names by the hash, up to most. It hashes only if the
// favourites do not have enough of them.
func (v *view) bestOfNames(d *Verdict, known *election.Favourites, c class, most int) []string {
	if o := d.selection; known != nil && len(c.names) > maxNodesToHash {
		passes := func(node int) bool {
			return o.eligibility.tiers[node] == c.tier && o.exclusion(node) == "" &&
				(o.weights == nil || v.weight(node, o.advertisements) == c.weight)
		}
		if best, ok := known.Best(v.names, passes, len(c.names), most); ok {
			return best
		}
	}
	return election.Best(c.names, d.Address, most)
}

// rule returns what chose the owner, unless it was BySpread.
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

// whyHomeUnsuitable returns why the home of an address is not its owner. The controller then makes the
// owner the home, for good. So the result is empty while this announcer may be wrong about the
// home, because it has just started or may be cut off.
func (v *view) whyHomeUnsuitable(d *Verdict) Reason {
	if d.Home == "" || d.Home == d.Owner || v.awaited[d.Home] {
		return ""
	}
	switch why := d.whyNot(d.Home); why {
	case NotSelected, NextHop, NoInterface, NotInSubnet, NoLocalEndpoint:
		return why // a partition causes none of these
	case NotOwner:
		// A node that is just being cut off would take the home from the node that serves.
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
