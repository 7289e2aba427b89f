package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A node that was cut off or stranded announces its IPs again only after it has received the other
// members' view. Otherwise it would attract clients for IPs that it is about to give up.
const (
	// reannounceDelay is how long the node waits after the last member has returned. A death notice
	// may be on its way.
	reannounceDelay = 300 * time.Millisecond

	// incompleteReannounceDelay replaces reannounceDelay while an announcer is missing.
	// Members look for each other once a second.
	incompleteReannounceDelay = 1200 * time.Millisecond
)

// rejoinState tracks the members that this node has seen and lost. It alone determines when the
// node announces its IPs again.
type rejoinState struct {
	members         []plan.Member // as of the last step
	departed        []plan.Member // see plan.Snapshot
	returns         int           // see plan.Snapshot
	gossipedReturns int           // the gossip's count of returns at the last step
	connectedSince  time.Time     // when this node last ceased to be cut off; zero while it is cut off
	reannounceAt    time.Time     // when this node is to announce again; zero: nothing is pending
}

// updateRejoin compares the membership with the previous step's. If a member has returned, it
// schedules a new announcement of this node's IPs, with a delay if this node's view may be
// incomplete. It increments Reannouncements when the announcement is due.
func (s *step) updateRejoin() {
	m := &s.rejoin
	w := &s.Cluster
	declaredDead := w.Arrival.Deaths > s.before.Snapshot.Arrival.Deaths
	wasCutOff := m.connectedSince.IsZero() || s.foundBefore.has(isStranded)
	wasApart := wasCutOff || declaredDead
	returned := s.recordReturns()
	m.gossipedReturns = w.Returns
	m.departed = departed(slices.Concat(m.departed, m.members), *w)
	m.members = w.Members

	confidence := s.withDeparted().Confidence()
	m.connectedSince = trueSince(m.connectedSince, !confidence.OthersMayDecide(), s.now)
	inDoubt := wasApart || confidence != plan.Sure
	switch {
	case !returned: // keep the current schedule
	case !inDoubt && m.reannounceAt.IsZero(): // this node's view was right all along
		m.reannounceAt = s.now
	case len(s.withDeparted().Missing()) > 0:
		m.reannounceAt = s.now.Add(incompleteReannounceDelay)
	default:
		m.reannounceAt = s.now.Add(reannounceDelay)
	}
	if s.lasted(m.reannounceAt, 0) {
		s.self.Reannouncements++
		m.reannounceAt = time.Time{}
	}
}

// recordReturns reports whether a member has just rejoined after a partition, during which clients
// may have cached another node's MAC for an IP. It counts such returns in rejoin.returns.
func (s *step) recordReturns() bool {
	m := &s.rejoin
	w := &s.Cluster
	merges := w.Returns - m.gossipedReturns
	if hasNewActiveMember(m.members, w.Members) {
		merges++
	}
	apart := m.connectedSince.IsZero() || len(m.members) == 1
	switch {
	case s.before.Passive:
		m.returns = w.Returns
		return false
	case merges > 0:
		m.returns += merges
		s.self.MergedAt = s.now
	case apart && anyReturned(m.departed, w):
		m.returns++ // the member restarted while this node could not see it, so its clients may have missed a move
	default:
		return false
	}
	return true
}

// hasNewActiveMember reports whether after contains a member that is missing from before and is not
// passive. Every process starts passive, so such a member was active in another partition, and may
// own the same IPs as this node.
func hasNewActiveMember(before, after []plan.Member) bool {
	known := make(map[string]bool, len(before))
	for i := range before {
		known[before[i].Name] = true
	}
	return slices.ContainsFunc(after, func(m plan.Member) bool { return !m.Passive && !known[m.Name] })
}

// anyReturned reports whether any of the former members is a member of the snapshot again, with a
// running announcer.
func anyReturned(former []plan.Member, now *plan.Snapshot) bool {
	running := plan.MemberNames(now.Members, func(m *plan.Member) bool { return m.Name != now.Node && !m.Away })
	return slices.ContainsFunc(former, func(m plan.Member) bool { return running[m.Name] })
}

// departed returns the former members that are not members of current but whose Nodes still exist,
// without duplicates.
func departed(former []plan.Member, current plan.Snapshot) []plan.Member {
	withoutMember := make(map[string]bool, len(current.Nodes))
	for i := range current.Nodes {
		withoutMember[current.Nodes[i].Name] = true
	}
	for i := range current.Members {
		delete(withoutMember, current.Members[i].Name)
	}
	var out []plan.Member
	for _, m := range former {
		if withoutMember[m.Name] {
			delete(withoutMember, m.Name)
			out = append(out, m)
		}
	}
	return out
}

// setOf converts a slice to a set.
func setOf[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}
