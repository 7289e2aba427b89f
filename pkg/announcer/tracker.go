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
	stoodIn standIns

	recovering int       // links in the last pass
	linkUp     time.Time // when one last ceased to be; at first, started
}

func newTracker() *tracker {
	return &tracker{gained: map[netip.Addr]Gain{}, moved: map[netip.Addr]time.Time{}, stoodIn: standIns{}}
}

// noteChanges takes in the changes of a pass. It returns those by which this node has lost
// an address that it answered for.
func (t *tracker) noteChanges(p Pass) (lost []plan.Change) {
	if t.started.IsZero() {
		t.started, t.linkUp = p.Started, p.Started
	}
	maps.DeleteFunc(t.moved, func(_ netip.Addr, at time.Time) bool { return p.Started.Sub(at) > knownAfter })
	t.noteLinks(p)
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

// noteLinks notes when a link begins to rank as up. After a switch's reboot all nodes' links do so
// at once, and each node learns of its own first.
func (t *tracker) noteLinks(p Pass) {
	recovering := 0
	for _, l := range p.Snapshot.Links {
		if l.Recovering {
			recovering++
		}
	}
	if recovering < t.recovering {
		t.linkUp = p.Started
	}
	t.recovering = recovering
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
		t.due, t.gained = time.Time{}, map[netip.Addr]Gain{} // a map never shrinks, and there may have been thousands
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
	want := plan.Announcements(t.stoodIn.handOver(p), p.Snapshot)
	// Members that were apart, this one included, may have announced other owners.
	undisturbed := p.Started.Sub(t.started) > knownAfter && p.Started.Sub(said.Merged) > knownAfter
	var dissenters []string
	if len(t.gained) > 0 {
		dissenters = plan.Dissenters(p.Verdicts, p.Snapshot)
	}
	for i := range want {
		was, changed := from[want[i].Address]
		want[i].Returns = said.Repeats
		want[i].First = changed && was == "" && !want[i].Yield
		want[i].Known = want[i].OwnerMACs != nil && undisturbed && t.moved[want[i].Address].IsZero()
		if want[i].Known && !want[i].Isolated {
			want[i].Ask = false // a stand-in need not ask, unless it may have missed a move
		}
		if gain, ok := t.gained[want[i].Address]; ok {
			want[i].Ask = t.asks(p, gain, said.Merged, dissenters) || want[i].Ask
		}
	}
	return want
}

// asks tells whether this node takes an address that it has won only if no other node answers
// for it. That lasts until all members have told their claims, and in a dispute for longer.
func (t *tracker) asks(p Pass, g Gain, merged time.Time, dissenters []string) bool {
	consent, oldHome := g.needsConsent(p), g.mayRestOnOldHome(p)
	regrouping := g.Since.Sub(merged) < claimsKnownAfter || g.Since.Sub(t.linkUp) < claimsKnownAfter && p.Snapshot.Hears(g.From)
	if known := g.Since.Add(claimsKnownAfter); p.Started.Before(known) && (consent || oldHome || regrouping) {
		t.due = known
		return true
	}
	return consent && slices.Contains(dissenters, g.From) || oldHome && len(dissenters) > 0
}

// needsConsent tells whether the former owner could go on serving. Members learn of new ranks and
// homes one after the other, so it may not agree with the move, or not for long. Earlier releases
// tell no claims, and some answer probes even when they agree.
func (g Gain) needsConsent(p Pass) bool {
	tells := func(m plan.Member) bool { return m.Name == g.From && !m.Away && m.Claims != 0 }
	return g.From != p.Snapshot.Node && slices.ContainsFunc(p.Snapshot.Members, tells) &&
		plan.Outcome{Verdicts: p.Verdicts}.Verdict(g.Address).CouldServe(g.From)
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
