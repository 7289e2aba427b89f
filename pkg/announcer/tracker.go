package announcer

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/standing"
)

// knownAfter is how long after a move its owner has surely announced an address, or been missed.
const knownAfter = 10 * time.Second

// A Gain is an address that this node has won, and when.
type Gain struct {
	plan.Change
	Since time.Time
}

// tracker remembers the recent moves of addresses. It reads no clock. Logs and status get its
// findings with the Pass.
type tracker struct {
	started time.Time                // when the first decision was
	gained  map[netip.Addr]Gain      // won, and not answered yet
	moved   map[netip.Addr]time.Time // when the owner changed, within knownAfter
	due     time.Time                // when a gain no longer has to probe, unless members disagree
}

func newTracker() *tracker {
	return &tracker{gained: map[netip.Addr]Gain{}, moved: map[netip.Addr]time.Time{}}
}

// noteChanges takes in the changes of a pass. It returns those by which this node has lost
// an address that it answered for.
func (t *tracker) noteChanges(p Pass) (lost []plan.Change) {
	if t.started.IsZero() {
		t.started = p.Started
	}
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
func (t *tracker) want(p Pass, said standing.Said) []plan.Announcement {
	from := map[netip.Addr]string{}
	for address, gain := range t.gained {
		from[address] = gain.From
	}
	for _, c := range p.Changes {
		from[c.Address] = c.From
	}
	want := plan.Announcements(p.Verdicts, p.Snapshot)
	// Members that were apart, this one included, may have announced other owners.
	undisturbed := p.Started.Sub(t.started) > knownAfter && p.Started.Sub(said.Merged) > knownAfter
	disputed := len(t.gained) > 0 && len(plan.Dissenters(p.Verdicts, p.Snapshot)) > 0
	for i := range want {
		was, changed := from[want[i].Address]
		want[i].Returns = said.Repeats
		want[i].First = changed && was == "" && !want[i].Yield
		want[i].Known = want[i].OwnerMACs != nil && undisturbed && t.moved[want[i].Address].IsZero()
		if want[i].Ask {
			// A member hands over, and answers until then. A stand-in need not ask either,
			// unless it is isolated: it may have missed a move.
			certain := p.Snapshot.Hears(was) || want[i].Known && !want[i].Isolated
			want[i].Ask = !certain
		}
		if gain, ok := t.gained[want[i].Address]; ok && gain.mayRestOnOldHome(p) {
			young := p.Started.Before(gain.Since.Add(claimsKnownAfter))
			if young {
				t.due = gain.Since.Add(claimsKnownAfter)
			}
			want[i].Ask = want[i].Ask || young || disputed
		}
	}
	return want
}

// mayRestOnOldHome tells whether this node may have won the address only because it has not
// read a new home. Either it lacks an API server that others have, or it has heard of a drain
// and not of the new homes that go before that.
func (g Gain) mayRestOnOldHome(p Pass) bool {
	s, home := p.Snapshot, plan.Outcome{Verdicts: p.Verdicts}.Verdict(g.Address).Home
	if s.Self.NoAPI {
		return home != "" && slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name != s.Node && !m.Away && !m.NoAPI })
	}
	return g.Why == plan.CauseDrained && home == g.From
}
