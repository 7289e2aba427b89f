package healthcheck

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// slowThreshold replaces failureThreshold unless the suspect alone has just stopped answering.
	// Otherwise the Service may be new or just repaired, and reach each kube-proxy at another
	// time. These trials take 16 s.
	slowThreshold = 32

	// synsThroughSuspect is how many SYNs a trial sends through a suspect at least. kube-proxy
	// chooses a pod for each. If nine pods of ten are broken or shut the witness out, all SYNs of
	// failureThreshold trials meet those once in 600 million times.
	synsThroughSuspect = 32
)

// WitnessCheck finds out whether a node that has its announcer is to blame for unanswered SYNs. The
// zero value is ready. A move takes three nodes, and each step is gossiped:
//
//  1. A ForwardingCheck misses two baselines. That takes up to 13.5 s, and 3 s with a new owner.
//     Its node suspects the owner.
//  2. Another node, the witness, asks through the owner and through other candidates at the same
//     moment. If only the others answer, for 3 s or for slowThreshold trials, it accuses the owner.
//     evidence.go says which Services and candidates count.
//  3. The owner lowers its own rank: see package selfstate. The witnesses go on asking through it,
//     and clear it once any Service answers.
type WitnessCheck struct {
	suspect Suspect
	due     time.Time // when the next trial is due; zero: at once

	against   int                   // trials in a row that spoke against the suspect
	allFailed bool                  // in some trial, no node answered
	backoff   time.Duration         // the pause after the last trial that did not speak against it; zero: there was none
	report    plan.ForwardingReport // what to gossip; zero: nothing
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
	// Another suspicion or another address does not wait for the backoff.
	isNew := func(t Target) bool {
		return !slices.ContainsFunc(w.suspect.Targets, func(known Target) bool { return known.To == t.To })
	}
	switch {
	case u.RankedDown != w.suspect.RankedDown:
		*w = WitnessCheck{}
	case len(u.SuspectedBy) > len(w.suspect.SuspectedBy), slices.ContainsFunc(u.Targets, isNew):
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
	u := &w.suspect
	if u.RankedDown {
		return WitnessTrial{Targets: repeated(u.Targets, synsPerRetry)}, true
	}
	return WitnessTrial{repeated(u.Targets, synsThroughSuspect), repeated(u.Controls, synsPerRetry)}, true
}

// repeated returns a list as often as it takes to have n entries at least. An empty one stays empty.
func repeated[T any](list []T, n int) []T {
	if len(list) == 0 {
		return nil
	}
	return slices.Repeat(list, (n+len(list)-1)/len(list))
}

// Record takes in the outcomes of a trial's SYNs, and whether the suspect replied to a hello. If it
// did not, the node is paused or its link is at fault, and other checks judge that.
func (w *WitnessCheck) Record(now time.Time, t WitnessTrial, outcomes []PortResult, heard bool) {
	answers := w.anyAnswer(t.Targets, outcomes)
	control := slices.Index(outcomes[len(t.Targets):], Open)
	onlyOthersAnswer := !answers && control >= 0
	w.allFailed = w.allFailed || (!answers && control < 0)
	w.report = plan.ForwardingReport{}
	switch {
	case w.suspect.RankedDown:
		if answers {
			w.report = plan.ForwardingReport{Kind: plan.ReportCleared, Node: w.suspect.Name}
		}
		w.due = now.Add(baselineInterval)
	case onlyOthersAnswer && heard:
		w.against++
		if w.against >= w.threshold() {
			c := t.Controls[control]
			w.report = plan.ForwardingReport{Kind: plan.ReportAccused, Node: w.suspect.Name, Target: c.To, Control: c.Node}
			w.due = now.Add(minBaselineRetry)
		}
	default:
		w.against = 0
		w.backoff = min(max(2*w.backoff, minBaselineRetry), maxBaselineInterval)
		w.due = now.Add(w.backoff)
	}
}

// threshold returns how many trials in a row must speak against the suspect.
func (w *WitnessCheck) threshold() int {
	if w.suspect.HasAnswered && !w.allFailed {
		return failureThreshold
	}
	return slowThreshold
}

// anyAnswer tells whether a SYN through the suspect has reached a pod.
func (w *WitnessCheck) anyAnswer(targets []Target, outcomes []PortResult) bool {
	for i, target := range targets {
		// A pod that refuses, as in a rollout, has been reached.
		podRefused := outcomes[i] == Closed || (outcomes[i] == Rejected && w.suspect.OnHost[target.To.Addr()])
		if outcomes[i] == Open || podRefused {
			return true
		}
	}
	return false
}

// Report returns what to tell the other members, if anything.
func (w *WitnessCheck) Report() (plan.ForwardingReport, bool) { return w.report, w.report.Kind != "" }
