package plan

import "slices"

// MayKeep reports whether s.Node can set Standing.Keeping without causing an address to move. The
// node must be settling (in hold-down), be the home (assigned node) of at least one address that it
// could serve, and already own all such addresses.
func MayKeep(s Snapshot, verdicts []Verdict) bool {
	settles := slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == s.Node && m.Settling })
	if !settles {
		return false
	}
	// A node that may be partitioned cannot be sure which addresses it owns. The first announcer to
	// start is an exception: it is in a minority only until the awaited announcers start.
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

// newKeeping returns the set of members that keep their assigned addresses during their hold-down;
// see Standing.Keeping. It is empty if the placement mode ignores homes.
func (v *view) newKeeping() map[string]bool {
	keeping := map[string]bool{}
	if !v.spreads() {
		return keeping
	}
	for i := range v.nodes {
		if m := v.nodes[i].member; m != nil && m.Keeping {
			keeping[m.Name] = true
		}
	}
	return keeping
}

// withKeepingHome returns a copy of s in which home, the address's assigned node, is promoted from
// the settling (hold-down) tier to the normal tier. It returns s if home is not a settling
// candidate. Without this, the first of several nodes to finish settling would take all addresses.
//
// After a power cut this applies to every node, so the copy shares all long lists with s.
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

// behindWithKeepingHome computes Verdict.Behind, the reason for each demoted candidate, for a
// selection from withKeepingHome. Settling nodes are included only if they are in shown, the
// verdict's Candidates. After a power cut every node is settling, and each address would otherwise
// need its own map of all nodes.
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

// whyBehind returns the reason why the candidate node ranks below the normal health tier, or "" if
// it does not.
func (s *selection) whyBehind(node string) Reason {
	if node == s.keepingHome {
		return ""
	}
	return s.behind[node]
}
