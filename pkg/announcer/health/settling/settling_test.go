package settling

import (
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

const settle = 30 * time.Second

// node is a host with a state file, whose announcer restarts repeatedly.
type node struct {
	*State
	now    time.Time
	stored History
	inputs Inputs
	last   Result
}

func newNode(f Inputs) *node { return (&node{now: noon}).start(f) }

// start starts another process a second later, and lets it take part.
func (n *node) start(f Inputs) *node {
	n.now, n.inputs = n.now.Add(time.Second), f
	n.inputs.Settle, n.State = settle, New(n.now, n.stored)
	return n.after(0)
}

func (n *node) after(d time.Duration) *node {
	n.now = n.now.Add(d)
	if n.last = n.Step(n.now, n.inputs); n.last.History != nil {
		n.stored = n.last.History
	}
	return n
}

func (n *node) die() *node {
	n.inputs.Deaths++
	return n.after(0)
}

func (n *node) stop() {
	n.inputs.Stopping = true
	n.after(0)
}

// want compares the phase, the time until the next one, and the time until readiness.
func (n *node) want(t *testing.T, phase Phase, next, ready time.Duration) {
	t.Helper()
	r := n.last
	gotNext, gotReady := max(0, r.Next.Sub(n.now)), max(0, r.ReadyAt.Sub(n.now))
	if r.Phase != phase || r.Settling != (phase == Settling) || gotNext != next || gotReady != ready {
		t.Errorf("%s for %s, ready in %s, settling %t; want %s for %s, ready in %s", r.Phase, gotNext, gotReady, r.Settling, phase, next, ready)
	}
}

var late = Inputs{Preceded: true}

func TestFounderDoesNotSettle(t *testing.T) {
	n := newNode(Inputs{})
	n.want(t, Founding, settle, 0)
	n.after(settle).want(t, Established, 0, 0)
	n.inputs.Preceded = true
	n.after(0).want(t, Established, 0, 0)
}

func TestJoinerSettles(t *testing.T) {
	n := newNode(late)
	n.want(t, Settling, settle, settle)
	n.after(settle-1).want(t, Settling, 1, 1)
	n.after(1).want(t, Established, 0, 0)
}

func TestFounderSettlesWhenItMeetsAnEstablishedMember(t *testing.T) {
	n := newNode(Inputs{})
	n.inputs.Preceded = true
	n.after(5*time.Second).want(t, Settling, settle, 0)
	n.after(settle).want(t, Established, 0, 0)
}

func TestFounderThatServesWithAMajorityDoesNotSettle(t *testing.T) {
	n := newNode(Inputs{})
	n.inputs.InMajority, n.inputs.Preceded = founderServingDelay-1, true
	n.after(0).want(t, Settling, settle, 0)

	n = newNode(Inputs{})
	n.inputs.InMajority, n.inputs.Preceded = founderServingDelay, true
	n.after(0).want(t, Established, 0, 0)
}

func TestSettleOfZeroTurnsItOff(t *testing.T) {
	s := New(noon, nil)
	for deaths := range 3 {
		if r := s.Step(noon, Inputs{Preceded: true, Deaths: deaths}); r.Phase != Established || r.Settling || r.ReadyAt.After(noon) {
			t.Errorf("after %d deaths: %+v", deaths, r)
		}
	}
}

// The first crash may be a power cut that has hit all nodes.
func TestFounderThatCrashesAgainAndAgainSettles(t *testing.T) {
	n := newNode(Inputs{})
	n.start(Inputs{}).want(t, Founding, settle, 0)
	for _, wait := range []time.Duration{2 * time.Minute, 8 * time.Minute, 32 * time.Minute} {
		n.start(Inputs{}).want(t, Settling, wait, settle)
	}
}

func TestCrashesQuadrupleTheWaitForSixHours(t *testing.T) {
	n := newNode(late)
	for _, wait := range []time.Duration{settle, 2 * time.Minute, 8 * time.Minute, 32 * time.Minute, time.Hour, time.Hour} {
		n.start(late).want(t, Settling, wait, settle)
	}
	n.after(6*time.Hour).start(late).want(t, Settling, settle, settle)
}

func TestCleanStopsAreNoDepartures(t *testing.T) {
	founder, joiner := newNode(Inputs{}), newNode(late)
	for range 3 {
		founder.stop()
		founder.start(Inputs{}).want(t, Founding, settle, 0)
		joiner.stop()
		joiner.start(late).want(t, Settling, settle, settle)
	}
}

func TestFitNodeEndsItsWaitOnlyAfterACleanStop(t *testing.T) {
	restarts := func(times int) func(*node) {
		return func(n *node) {
			for range times - 1 {
				n.stop()
				n.start(late)
			}
			n.stop()
		}
	}
	for name, c := range map[string]struct {
		before func(*node)
		ends   bool
	}{
		"a clean stop":                       {restarts(1), true},
		"the third in an hour":               {restarts(3), true},
		"the fourth in an hour":              {restarts(4), false},
		"a crash":                            {func(*node) {}, false},
		"a stop during the wait for a crash": {func(n *node) { n.start(late).after(settle - 1).stop() }, false},
		"a stop after that wait":             {func(n *node) { n.start(late).after(settle).stop() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(late)
			c.before(n)
			n.start(late).want(t, Settling, n.stored.Wait(n.now, settle), settle)
			if n.inputs.Fit = true; n.after(0).last.Settling == c.ends || n.last.ReadyAt != n.now.Add(settle) {
				t.Errorf("once it is fit: %+v", n.last)
			}
			if n.die(); !n.last.Settling {
				t.Error("it does not settle after a death")
			}
		})
	}
}

func TestDeathsCountLikeCrashes(t *testing.T) {
	n := newNode(Inputs{Deaths: 1}) // before it took part
	n.after(time.Hour).want(t, Established, 0, 0)
	for _, wait := range []time.Duration{settle, 2 * time.Minute, 8 * time.Minute} {
		n.die().want(t, Settling, wait, 0)
		n.after(wait).want(t, Established, 0, 0)
	}
	n.start(late).want(t, Settling, 32*time.Minute, settle)
}

func TestAnnouncerThatNeverTookPartLeavesNoTrace(t *testing.T) {
	if r := New(noon, nil).Step(noon, Inputs{Stopping: true, Resumed: true}); r.History != nil || r.Phase != Starting {
		t.Errorf("%+v", r)
	}
}

func TestLongWaitIsShortened(t *testing.T) {
	for _, c := range []struct {
		what   string
		inputs Inputs
		age    time.Duration // of its first death
		want   time.Duration
	}{
		{"one of two settles", Inputs{Members: 2, Settling: 1}, 0, time.Hour},
		{"the only one settles", Inputs{Members: 1, Settling: 1}, 0, time.Hour},
		{"two of three settle", Inputs{Members: 3, Settling: 2}, 0, 3 * settle},
		{"two of five settle", Inputs{Members: 5, Settling: 2}, 0, time.Hour},
		{"two of four settle", Inputs{Members: 4, Settling: 2}, 0, 3 * settle},
		{"it has stand-ins", Inputs{Covered: true}, 90 * time.Minute, 3 * settle},
		{"it has stand-ins, and its failures are chronic", Inputs{Covered: true}, 91 * time.Minute, time.Hour},
	} {
		t.Run(c.what, func(t *testing.T) {
			n := newNode(c.inputs).after(time.Hour).die().after(c.age)
			n.inputs.Deaths += 4
			n.after(0).want(t, Settling, c.want, 0)
			if n.last.Wait != c.want || n.after(time.Minute).last.Wait != 0 {
				t.Errorf("the wait is not reported exactly once: %+v", n.last)
			}
			n.want(t, Settling, c.want-time.Minute, 0)
		})
	}
}

// Restarts that moved no IP never count as departures, whether the process stopped cleanly or
// crashed.
func TestResumingIsNoDeparture(t *testing.T) {
	n := newNode(Inputs{})
	for i := range 10 {
		if i%2 == 0 {
			n.stop()
		}
		n.start(Inputs{Preceded: true, Resumed: true}).want(t, Resuming, settle, settle)
	}
	n.die().want(t, Settling, settle, settle)
}

func TestFirstProcessLeavesARecordAlsoIfItResumes(t *testing.T) {
	if r := New(noon, nil).Step(noon, Inputs{Settle: settle, Resumed: true}); len(r.History) != 1 || r.History[0].Kind != Start {
		t.Errorf("the history is %v", r.History)
	}
}

func TestFailuresBecomeChronicAndExpire(t *testing.T) {
	h := History{{noon, Start}, {noon, Death}}
	for hours, want := range []bool{false, false, true, true, true, true, false} {
		if got := h.Chronic(noon.Add(time.Duration(hours) * time.Hour)); got != want {
			t.Errorf("%d hours after a death: %t", hours, got)
		}
	}
}

func TestStateTableInTheReadmeIsCurrent(t *testing.T) {
	rows := [][]string{{"From", "When", "To"}}
	for _, row := range table {
		var from []string
		for _, p := range row.from {
			from = append(from, p.String())
		}
		rows = append(rows, []string{strings.Join(from, ", "), row.when, row.to.String()})
	}
	statetable.Check(t, "## Settling", rows)
}

func TestWaitIsShortenedFromItsStart(t *testing.T) {
	n := newNode(Inputs{}).after(time.Hour)
	n.inputs.Deaths += 4
	n.after(0).after(20 * time.Second)
	n.inputs.Covered = true
	n.after(0).want(t, Settling, 3*settle-20*time.Second, 0)
}
