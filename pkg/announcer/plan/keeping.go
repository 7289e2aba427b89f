package plan

import "slices"

// MayKeep tells whether s.Node can gossip Standing.Keeping without moving an address. That is so if
// the node is settling, is the home of some addresses that it could serve, and owns all of those.
func MayKeep(s Snapshot, verdicts []Verdict) bool {
	settles := slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == s.Node && m.Settling })
	if !settles {
		return false
	}
	// A node that may be cut off cannot know what it owns. The first announcer to start is an
	// exception: it is in a minority only until the awaited ones start.
	if s.Confidence() != Sure && len(s.presumedMembers()) == 0 {
		return false
	}
	ownsAny := false
	for i := range verdicts {
		v := &verdicts[i]
		belongsHere := v.Home == s.Node && v.Owner != "" && v.Reason != NotCandidate
		if !belongsHere {
			continue
		}
		if v.Owner != s.Node {
			return false
		}
		ownsAny = true
	}
	return ownsAny
}

// newKeeping returns the members that are Keeping, if the rules know of that.
func (v *view) newKeeping() map[string]bool {
	keeping := map[string]bool{}
	if v.rules < keepingRules || !v.spreads() {
		return keeping
	}
	for i := range v.nodes {
		if m := v.nodes[i].member; m != nil && m.Keeping {
			keeping[m.Name] = true
		}
	}
	return keeping
}

// withKeepingHome returns the selection for an address whose home is Keeping. If the home is a candidate
// that settles, it moves into the normal tier. Without this, the first of several nodes to finish
// settling would take all addresses.
//
// After a power cut every node is Keeping. So the result shares all long lists with s.
func (s *selection) withKeepingHome(home string) *selection {
	from := slices.IndexFunc(s.classes, func(c class) bool { return c.tier == settling && c.has(home) })
	if from < 0 {
		return s
	}
	classes := slices.Clone(s.classes)
	classes[from].without = home

	// Find the class of the normal tier with the home's weight, or insert it.
	weight := classes[from].weight
	to := slices.IndexFunc(classes, func(c class) bool { return c.tier > normal || c.weight <= weight })
	if classes[to].tier != normal || classes[to].weight != weight {
		classes = slices.Insert(classes, to, class{tier: normal, weight: weight})
	}
	classes[to].with = home

	kept := *s
	kept.keepingHome = home
	kept.classes = slices.DeleteFunc(classes, func(c class) bool { return c.size() == 0 })
	return &kept
}

// behindWithKeepingHome returns Verdict.Behind for a selection with a keepingHome, given Verdict.Candidates.
// It names only the settling nodes that are shown: after a power cut every node is settling, and
// each address would need its own map of all nodes.
func (s *selection) behindWithKeepingHome(shown []string) map[string]Reason {
	others := s.candidates
	others.tiers[settling] = nil
	for _, node := range shown {
		if s.whyBehind(node) == Settling {
			others.tiers[settling] = append(others.tiers[settling], node)
		}
	}
	return others.behind()
}

// whyBehind returns why a candidate is not in the normal tier, and nothing if it is.
func (s *selection) whyBehind(node string) Reason {
	if node == s.keepingHome {
		return ""
	}
	return s.behind[node]
}
