package healthcheck

import (
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// run runs the probe rounds that are due within d, and reports whether the suspect was accused.
func (w *peerCheckRig) run(d time.Duration, suspect, control PortResult) (accused bool) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(time.Second / 2) {
		if round, due := w.Next(w.now); due {
			targets := slices.Repeat([]PortResult{suspect}, len(round.Targets))
			w.Record(w.now, round, append(targets, slices.Repeat([]PortResult{control}, len(round.Controls))...), true)
			accused = accused || w.report.Kind == plan.ReportAccused
		}
	}
	return accused
}

func (w *peerCheckRig) edit(change func(*Suspect)) {
	suspect := w.suspect
	change(&suspect)
	w.Update(suspect)
}

func TestPeerCheckAfterProbesHaveFailedThroughEveryNode(t *testing.T) {
	const justEnough = 15*time.Minute + time.Second
	block := func(w *peerCheckRig) { w.run(justEnough, Silent, Silent) }
	for name, test := range map[string]struct {
		before  func(*peerCheckRig)
		accuses bool // once only the control answers
	}{
		"for 15 minutes":           {before: block},
		"for a day":                {before: func(w *peerCheckRig) { w.run(24*time.Hour, Silent, Silent) }},
		"firewalls have reset all": {before: func(w *peerCheckRig) { w.run(justEnough, Rejected, Rejected) }},
		"and another member suspects the node": {before: func(w *peerCheckRig) {
			block(w)
			w.edit(func(s *Suspect) { s.SuspectedBy = []string{"b", "c", "d"} })
		}},
		"and a target is gone": {before: func(w *peerCheckRig) {
			w.edit(func(s *Suspect) { s.Targets = someTargets(1, 2) })
			block(w)
			w.edit(func(s *Suspect) { s.Targets = someTargets(1) })
		}},
		"and the control has answered before": {before: func(w *peerCheckRig) {
			block(w)
			w.run(time.Hour, Silent, Open)
			w.run(time.Minute, Silent, Silent)
		}},

		"for just under 15 minutes":     {func(w *peerCheckRig) { w.run(justEnough-2*time.Second, Silent, Silent) }, true},
		"but the control's pods refuse": {func(w *peerCheckRig) { w.run(time.Hour, Silent, Closed) }, true},
		"but not in every round": {func(w *peerCheckRig) {
			w.run(14*time.Minute, Silent, Silent)
			w.now = w.due
			w.run(time.Second, Silent, Open)
			w.run(14*time.Minute, Silent, Silent)
		}, true},
		"but there was no control": {func(w *peerCheckRig) {
			controls := w.suspect.Controls
			w.edit(func(s *Suspect) { s.Controls = nil })
			block(w)
			w.edit(func(s *Suspect) { s.Controls = controls })
		}, true},
		"and the suspect has answered since": {func(w *peerCheckRig) {
			block(w)
			w.run(maxBaselineInterval, Open, Open)
		}, true},
		"and it has answered a member that suspected it": {func(w *peerCheckRig) {
			block(w)
			w.edit(func(s *Suspect) { s.SuspectedBy = []string{"b"} })
			w.run(time.Second, Open, Open)
		}, true},
		"and the suspect has a new target": {func(w *peerCheckRig) {
			block(w)
			w.edit(func(s *Suspect) { s.Targets = someTargets(1, 2) })
		}, true},
	} {
		w := newPeerCheckRig(false)
		w.edit(func(s *Suspect) { s.SuspectedBy = []string{"b", "c"} })
		test.before(w)
		if got := w.run(time.Hour, Silent, Open); got != test.accuses {
			t.Errorf("%s: it accuses the suspect: %t", name, got)
		}
	}
}

func TestBlockedProbesStayRare(t *testing.T) {
	w := newPeerCheckRig(false)
	w.run(16*time.Minute, Silent, Silent)
	if wait := w.due.Sub(w.now); wait < maxBaselineInterval-time.Minute {
		t.Errorf("the next round is due in %s", wait)
	}
}
