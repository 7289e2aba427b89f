package announcer

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/settling"
)

// knownAfter is how long after a move its owner has surely announced an address, or been missed.
const knownAfter = 10 * time.Second

// A Gain is an address that this node has won, and when.
type Gain struct {
	plan.Change
	Since time.Time
}

// tracker is all that the loop remembers from one pass to the next and decides by. It reads
// no clock. Logs and status get its findings with the Pass.
type tracker struct {
	settling *settling.State
	settles  bool // as of the last pass
	keeping  bool // see plan.Standing
	drain    drain
	network  podNetwork
	stale    staleness
	members  []plan.Member            // of the last pass; nil before the first
	departed []plan.Member            // see plan.Snapshot
	merges   int                      // how often two parts of the network have met
	returns  int                      // Snapshot.Returns of the last pass, and merges
	reunions int                      // how often a departed member has restarted while this node was cut off
	majority time.Time                // since when it has not been cut off; zero: it was in the last pass
	started  time.Time                // when the first pass was
	merged   time.Time                // when returns last changed
	gained   map[netip.Addr]Gain      // won, and not answered yet
	moved    map[netip.Addr]time.Time // when the owner changed, within knownAfter
}

func newTracker(now time.Time, h settling.History) *tracker {
	return &tracker{settling: settling.New(now, h), gained: map[netip.Addr]Gain{}, moved: map[netip.Addr]time.Time{}}
}

// complete adds to a snapshot what only the past can tell.
func (t *tracker) complete(now time.Time, s *plan.Snapshot) settling.Result {
	t.noteMeetings(now, s)
	t.departed, t.members = departed(slices.Concat(t.departed, t.members), *s), s.Members
	s.Departed = t.departed
	s.Self.Stale = t.stale.step(now, *s, t.merged)
	result := t.settling.Step(now, t.settlingFacts(now, *s))
	t.settles = result.Settling || t.settles && missesChanges(*s)
	s.Self.Settling = t.settles
	t.keeping = t.keeping && t.settles && !result.Began
	return result
}

// noteMeetings adds to s.Returns the ends of partitions that membership cannot know of.
func (t *tracker) noteMeetings(now time.Time, s *plan.Snapshot) {
	if t.members == nil {
		t.started, t.returns = now, s.Returns
	} else if partitionMerged(t.members, s.Members) {
		t.merges++
	}
	if s.Returns += t.merges; s.Returns != t.returns {
		t.returns, t.merged = s.Returns, now
	} else if t.majority.IsZero() && slices.ContainsFunc(t.departed, func(m plan.Member) bool { return isMember(*s, m.Name) }) {
		t.reunions++ // its clients may not have heard who took its addresses
	}
	s.Returns, t.majority = s.Returns+t.reunions, since(t.majority, !cutOff(*s), now)
}

// cutOff tells whether others may be deciding without this node.
func cutOff(s plan.Snapshot) bool { return s.Isolated || s.Minority() }

// judge follows what this node's own Node object says, given the last decision.
func (t *tracker) judge(now time.Time, s *plan.Snapshot, verdicts []plan.Verdict, peerings []plan.Peering) {
	t.drain.step(now, plan.Leaving(*s), awaitingHomes(*s, verdicts))
	unavailable := s.Own().LacksNetwork()
	if t.network.step(now, unavailable, unavailable && serves(*s, verdicts, peerings)) && s.Self.Unfit == "" {
		s.Self.Unfit = plan.NetworkUnavailable
	}
}

// keeps tells whether this node is Keeping after a decision. That lasts while it settles.
func (t *tracker) keeps(s plan.Snapshot, verdicts []plan.Verdict) bool {
	t.keeping = t.keeping || s.Self.Settling && plan.MayKeep(s, verdicts)
	return t.keeping
}

// next returns the times at which time alone may change what the tracker finds. A time up
// to now means never.
func (t *tracker) next(now time.Time) []time.Time {
	times := []time.Time{t.network.unfitAt, t.stale.due()}
	if t.drain.phase == rehoming {
		times = append(times, now.Add(rehomePoll))
	}
	return times
}

// stop notes an end in the orderly way.
func (t *tracker) stop(now time.Time) settling.Result {
	return t.settling.Step(now, settling.Facts{Stopping: true})
}

func (t *tracker) settlingFacts(now time.Time, s plan.Snapshot) settling.Facts {
	f := settling.Facts{
		Settle: s.Config.Membership.Settle, Members: len(s.Members),
		Preceded: s.Arrival.Preceded, Resumed: s.Arrival.Resumed, Covered: s.Arrival.Covered, Deaths: s.Arrival.Deaths,
		Alone: len(s.Members) == 1 && len(s.Departed) == 0 && len(s.Missing()) > 0,
	}
	if !t.majority.IsZero() {
		f.InMajority = now.Sub(t.majority)
	}
	for i := range s.Members {
		if s.Members[i].Settling {
			f.Settling++
		}
	}
	return f
}

// partitionMerged tells whether a new member was not passive when first seen. A process
// starts passive, so that one has been active elsewhere and may own what this announcer
// owns. Owners then repeat their announcements, as for a member that returns.
func partitionMerged(before, after []plan.Member) bool {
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

// noteChanges takes in the changes of a pass. It returns those by which this node has lost
// an address that it answered for.
func (t *tracker) noteChanges(p Pass) (lost []plan.Change) {
	maps.DeleteFunc(t.moved, func(_ netip.Addr, at time.Time) bool { return p.Started.Sub(at) > knownAfter })
	node := p.Snapshot.Node
	for _, c := range p.Changes {
		_, unanswered := t.gained[c.Address]
		delete(t.gained, c.Address)
		t.moved[c.Address] = p.Started
		switch {
		case unreachable(c):
		case c.To == node:
			t.gained[c.Address] = Gain{c, p.Started}
		case c.From == node && !unanswered:
			lost = append(lost, c)
		}
	}
	return lost
}

// unreachable tells whether an address stays with an owner whose link has gone down.
func unreachable(c plan.Change) bool { return c.From == c.To && c.Cause == plan.LinkDown }

// confirm returns the gains that a speaker answers for now, sorted by address, and forgets
// them. Owning an address is a decision: it is reported only once it has an effect.
func (t *tracker) confirm(answering func() map[netip.Addr]bool) (gains []Gain) {
	if len(t.gained) == 0 {
		return nil
	}
	for address, owns := range answering() {
		if gain, ok := t.gained[address]; ok && owns {
			gains = append(gains, gain)
			delete(t.gained, address)
		}
	}
	if len(t.gained) == 0 {
		t.gained = map[netip.Addr]Gain{} // a map never shrinks, and there may have been thousands
	}
	slices.SortFunc(gains, func(a, b Gain) int { return a.Address.Compare(b.Address) })
	return gains
}

// want returns what the speakers are to do after a pass. The first decision of an
// announcer, made while it is passive, tells it who owned what before.
func (t *tracker) want(p Pass) []plan.Announcement {
	from := map[netip.Addr]string{}
	for address, gain := range t.gained {
		from[address] = gain.From
	}
	for _, c := range p.Changes {
		from[c.Address] = c.From
	}
	want := plan.Announcements(p.Verdicts, p.Snapshot)
	// Members that were apart, this one included, may have announced other owners.
	undisturbed := p.Started.Sub(t.started) > knownAfter && p.Started.Sub(t.merged) > knownAfter
	for i := range want {
		was, changed := from[want[i].Address]
		want[i].First = changed && was == "" && !want[i].Yield
		want[i].Known = want[i].OwnerMACs != nil && undisturbed && t.moved[want[i].Address].IsZero()
		if want[i].Ask {
			// A member hands over, and answers until then. A stand-in need not ask either,
			// unless it is isolated: it may have missed a move.
			certain := isMember(p.Snapshot, was) || want[i].Known && !want[i].Isolated
			want[i].Ask = !certain
		}
	}
	return want
}

func isMember(s plan.Snapshot, node string) bool {
	return node != s.Node && slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == node && !m.Away })
}
