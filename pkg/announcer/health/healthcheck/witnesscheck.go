package healthcheck

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// WitnessCheck finds out whether a node that has its announcer is to blame for unanswered SYNs. The
// zero value is ready. A move takes three nodes, and each step is gossiped:
//
//  1. A ForwardingCheck misses two baselines, which takes up to 13.5 s. Its node suspects the owner.
//  2. Another node, the witness, asks through the owner and through other candidates at the same
//     moment. If only the others answer for 3 s, it accuses the owner.
//  3. The owner lowers its own rank: see package selfstate. The witnesses go on asking through it,
//     and clear it once it answers like the others.
type WitnessCheck struct {
	suspect Suspect
	due     time.Time // when the next trial is due; zero: at once

	against int                   // trials in a row that spoke against the suspect
	backoff time.Duration         // the pause after the last trial that did not; zero: there was none
	report  plan.ForwardingReport // what to gossip; zero: nothing
}

// WitnessTrial has the SYNs of one trial, to be sent all at once together with hellos to the suspect.
type WitnessTrial struct {
	Targets  []Target
	Controls []Control
}

// SYNs returns the targets, followed by the controls.
func (t WitnessTrial) SYNs() []Target {
	syns := slices.Clone(t.Targets)
	for _, c := range t.Controls {
		syns = append(syns, c.Target)
	}
	return syns
}

// Update takes in what the members say of the suspect.
func (w *WitnessCheck) Update(u Suspect) {
	switch {
	case u.RankedDown != w.suspect.RankedDown:
		*w = WitnessCheck{}
	case len(u.SuspectedBy) > len(w.suspect.SuspectedBy): // new evidence does not wait for the backoff
		w.due = time.Time{}
		w.backoff = 0
	}
	w.suspect = u
}

// Next returns the trial that is due, if one is. The caller records its result before it asks again.
func (w *WitnessCheck) Next(now time.Time) (WitnessTrial, bool) {
	if now.Before(w.due) {
		return WitnessTrial{}, false
	}
	// kube-proxy chooses a pod for each SYN, so a few broken pods must not look like a broken node.
	u := &w.suspect
	times := (synsPerRetry + len(u.Targets) - 1) / len(u.Targets)
	return WitnessTrial{slices.Repeat(u.Targets, times), slices.Repeat(u.Controls, times)}, true
}

// Record takes in the outcomes of a trial's SYNs, and whether the suspect replied to a hello. If it
// did not, the node is paused or its link is at fault, and other checks judge that.
func (w *WitnessCheck) Record(now time.Time, t WitnessTrial, outcomes []PortResult, heard bool) {
	answers, missed := w.compare(t, outcomes)
	onlyOthersAnswer := !answers && missed != nil
	w.report = plan.ForwardingReport{}
	switch {
	case w.suspect.RankedDown:
		if answers && missed == nil {
			w.report = plan.ForwardingReport{Kind: plan.ReportCleared, Node: w.suspect.Name}
		}
		w.due = now.Add(baselineInterval)
	case onlyOthersAnswer && heard:
		w.against++
		if w.against >= failureThreshold {
			w.report = plan.ForwardingReport{Kind: plan.ReportAccused, Node: w.suspect.Name, Target: missed.To, Control: missed.Node}
			w.due = now.Add(minBaselineRetry)
		}
	default:
		w.against = 0
		w.backoff = min(max(2*w.backoff, minBaselineRetry), maxBaselineInterval)
		w.due = now.Add(w.backoff)
	}
}

// compare tells whether any target answered through the suspect. missed is a control that accepted
// a connection to a target which did not, or nil.
func (w *WitnessCheck) compare(t WitnessTrial, outcomes []PortResult) (answers bool, missed *Control) {
	answered := map[netip.AddrPort]bool{}
	for i, target := range t.Targets {
		// A pod that refuses, as in a rollout, has been reached.
		podRefused := outcomes[i] == Closed || (outcomes[i] == Rejected && w.suspect.OnHost[target.To.Addr()])
		if outcomes[i] == Open || podRefused {
			answered[target.To] = true
		}
	}
	for i, outcome := range outcomes[len(t.Targets):] {
		if c := &t.Controls[i]; outcome == Open && !answered[c.To] {
			return len(answered) > 0, c
		}
	}
	return len(answered) > 0, nil
}

// Report returns what to tell the other members, if anything.
func (w *WitnessCheck) Report() (plan.ForwardingReport, bool) { return w.report, w.report.Kind != "" }
