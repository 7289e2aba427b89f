package standing

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// meetings is whom this node has met and lost. It is the one answer to "must I announce
// again?": owners repeat their announcements whenever returns changes.
type meetings struct {
	members  []plan.Member // of the last step
	departed []plan.Member // see plan.Snapshot
	returns  int           // see plan.Snapshot
	gossiped int           // Facts.World.Returns of the last step
	merged   time.Time     // when a member last came back that had been active elsewhere
	together time.Time     // since when this node has not been cut off; zero: it is
}

// Merged returns when a member last came back that may have announced other owners.
func (s *State) Merged() time.Time { return s.meetings.merged }

// meet compares the members with those of the last step.
func (s *step) meet() {
	m, w := &s.meetings, &s.World
	merges := w.Returns - m.gossiped
	if !s.before.Passive && activeStranger(m.members, w.Members) {
		merges++
	}
	apart := m.together.IsZero() || len(m.members) == 1
	switch {
	case s.before.Passive:
		m.returns = w.Returns
	case merges > 0:
		m.returns, m.merged = m.returns+merges, s.now
	case apart && slices.ContainsFunc(m.departed, func(d plan.Member) bool { return w.Hears(d.Name) }):
		m.returns++ // it restarted out of this node's sight, so its clients may have missed a move
	}
	m.gossiped, m.departed, m.members = w.Returns, departed(slices.Concat(m.departed, m.members), *w), w.Members
	m.together = since(m.together, !s.withDeparted().CutOff(), s.now)
}

// activeStranger tells whether a new member was not passive when first seen. A process
// starts passive, so that one has been active elsewhere and may own what this node owns.
func activeStranger(before, after []plan.Member) bool {
	return slices.ContainsFunc(after, func(m plan.Member) bool {
		return !m.Passive && !slices.ContainsFunc(before, func(known plan.Member) bool { return known.Name == m.Name })
	})
}

// departed returns those of the former members that are none now, as long as their Node exists.
func departed(former []plan.Member, now plan.Snapshot) []plan.Member {
	known := map[string]bool{}
	for _, m := range now.Members {
		known[m.Name] = true
	}
	var out []plan.Member
	for _, m := range former {
		exists := func(n plan.Node) bool { return n.Name == m.Name }
		if !known[m.Name] && slices.ContainsFunc(now.Nodes, exists) {
			known[m.Name] = true
			out = append(out, m)
		}
	}
	return out
}
