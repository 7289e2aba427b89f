package selfstate

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// snapshot builds the election's input from the observed state and this node's conclusions.
func (s *step) snapshot() plan.Snapshot {
	out := s.withDeparted()
	out.Self = s.self.Standing
	out.Members = s.withSelf()
	out.Awaited = s.awaited()
	out.Arrival.Resumed = s.resumed()
	out.NextHops, out.Links = s.splitNextHops()
	out.Unaware = s.unaware()
	out.Returns = s.rejoin.returns
	if !s.rejoin.reannounceAt.IsZero() {
		out.InDoubt = true // a member has returned, and its view has not arrived yet
	}
	return out
}

// withDeparted returns the observed snapshot with Departed filled in, which Snapshot.Confidence
// needs.
func (s *step) withDeparted() plan.Snapshot {
	out := s.Cluster
	out.Departed = s.rejoin.departed
	return out
}

// withSelf returns the members, with this node's entry updated to the state that is about to be
// published.
//
// In a process's first election, this node keeps the rank that the other members have on record:
// passive, or the previous process's rank. That election thus reproduces the owners so far.
func (s *step) withSelf() []plan.Member {
	members := s.Cluster.Members
	i := slices.IndexFunc(members, func(m plan.Member) bool { return m.Name == s.Cluster.Node })
	if i < 0 {
		return members
	}
	members = slices.Clone(members)
	self := &members[i]
	self.Draining = s.self.Draining()
	self.Ending = s.self.Phase == Leaving
	self.Away = false
	self.Booted = s.self.Booted // it changes no owner, and the first election already yields routes
	switch {
	case !s.before.Passive:
		self.Standing = s.self.Standing
	case s.heldInVain: // this node was held, but no node could stand in
		self.Passive = true
	}
	return members
}
