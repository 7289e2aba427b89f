package healthcheck

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// slowThreshold replaces failureThreshold unless probes used to work and now fail only through
	// the suspect. In other cases the Service may be new or just repaired, and each kube-proxy may
	// sync it at a different time. These probe rounds take 16 s.
	slowThreshold = 32

	// synsThroughSuspect is the minimum number of SYNs that a probe round sends through a suspect.
	// kube-proxy chooses a pod for each. Even if nine in ten pods are broken or block the probing
	// node, all SYNs of failureThreshold rounds hit such pods only once in 600 million times.
	synsThroughSuspect = 32
)

// A PeerCheck determines whether a node whose announcer runs is at fault for failed SYN probes.
// The zero value is ready to use. Moving the node's IPs involves three nodes, and each step is
// gossiped:
//
//  1. A ForwardingCheck fails two baselines, and its node reports the owner as suspected. That takes
//     up to 13.5 s, or 3 s with a new owner.
//  2. Another node, the probing peer, sends SYNs through the owner and through other candidates at
//     the same time. If only the others work, for 3 s or for slowThreshold rounds, it reports the
//     owner as failing. evidence.go defines which Services and candidates count, and blocked.go
//     the exception for probes that a policy blocks.
//  3. The owner lowers its own rank: see package selfstate. The peers keep probing through it, and
//     clear it once any Service responds.
type PeerCheck struct {
	suspect Suspect
	due     time.Time // when the next probe round is due; zero: at once

	failures  int                   // consecutive rounds in which only the suspect failed
	allFailed bool                  // in some round, probes failed through every node
	block     blockCheck            // whether a policy or a firewall blocks the probes
	backoff   time.Duration         // the delay after the last round that did not count against the suspect
	report    plan.ForwardingReport // the report to gossip; zero: none
}

// A PeerRound lists the SYNs of one probe round, which are sent all at once. A PeerCheck also sends
// hellos to the suspect.
type PeerRound struct {
	Targets  []Target
	Controls []Control
}

// SYNs returns the targets, followed by the controls.
func (t PeerRound) SYNs() []Target {
	syns := slices.Clone(t.Targets)
	for _, c := range t.Controls {
		syns = append(syns, c.Target)
	}
	return syns
}

// Update replaces the description of the suspect. A change of RankedDown restarts the check. The
// next probe round is due at once if there is a new target or reporter, or if a reporter has withdrawn,
// because the suspect may have answered it. A new target also ends the assumption that probes are
// blocked.
func (w *PeerCheck) Update(u Suspect) {
	isNew := func(t Target) bool {
		return !slices.ContainsFunc(w.suspect.Targets, func(known Target) bool { return known.To == t.To })
	}
	switch {
	case u.RankedDown != w.suspect.RankedDown:
		*w = PeerCheck{}
	case slices.ContainsFunc(u.Targets, isNew):
		w.block = blockCheck{}
		fallthrough
	case len(u.SuspectedBy) != len(w.suspect.SuspectedBy):
		w.due = time.Time{}
		w.backoff = 0
	}
	w.suspect = u
}

// Next returns the next probe round, and whether it is due. The caller must record the round's
// result before it calls Next again.
func (w *PeerCheck) Next(now time.Time) (PeerRound, bool) {
	if now.Before(w.due) {
		return PeerRound{}, false
	}
	u := &w.suspect
	if u.RankedDown {
		return PeerRound{Targets: repeated(u.Targets, synsPerRetry)}, true
	}
	return PeerRound{repeated(u.Targets, synsThroughSuspect), repeated(u.Controls, synsPerRetry)}, true
}

// repeated concatenates copies of list until the result has at least n entries. It returns nil for
// an empty list.
func repeated[T any](list []T, n int) []T {
	if len(list) == 0 {
		return nil
	}
	return slices.Repeat(list, (n+len(list)-1)/len(list))
}

// Record applies the result of a probe round, updates the report to gossip, and schedules the next
// round. outcomes is in the order of t.SYNs. replied is true if the suspect replied to a hello.
// If not, the node is paused or its interface has failed, which other checks handle, so the round
// does not count against it.
func (w *PeerCheck) Record(now time.Time, t PeerRound, outcomes []PortResult, replied bool) {
	answers := w.anyAnswer(t.Targets, outcomes)
	controls := outcomes[len(t.Targets):]
	control := slices.Index(controls, Open)
	onlyOthersAnswer := !answers && control >= 0
	w.allFailed = w.allFailed || (!answers && control < 0)
	w.block.record(now, answers, controls)
	w.report = plan.ForwardingReport{}
	switch {
	case w.suspect.RankedDown:
		if answers {
			w.report = plan.ForwardingReport{Kind: plan.ReportCleared, Node: w.suspect.Name}
		}
		w.due = now.Add(baselineInterval)
	case onlyOthersAnswer && replied && w.block.state != blocked:
		w.failures++
		if w.failures >= w.threshold() {
			c := t.Controls[control]
			w.report = plan.ForwardingReport{Kind: plan.ReportAccused, Node: w.suspect.Name, Target: c.To, Control: c.Node}
			w.due = now.Add(minBaselineRetry)
		}
	default:
		w.failures = 0
		w.backoff = min(max(2*w.backoff, minBaselineRetry), maxBaselineInterval)
		w.due = w.block.limit(now.Add(w.backoff))
	}
}

// threshold returns the number of consecutive failed probe rounds after which the suspect is
// reported as failing.
func (w *PeerCheck) threshold() int {
	if w.suspect.HasAnswered && !w.allFailed {
		return failureThreshold
	}
	return slowThreshold
}

// anyAnswer reports whether any SYN through the suspect reached a pod. outcomes[i] is the result
// for targets[i].
func (w *PeerCheck) anyAnswer(targets []Target, outcomes []PortResult) bool {
	for i, target := range targets {
		hostPodRefused := outcomes[i] == Rejected && w.suspect.OnHost[target.To.Addr()]
		if outcomes[i].reachedPod() || hostPodRefused {
			return true
		}
	}
	return false
}

// Report returns the report to gossip, that the suspect is failing or has recovered, and whether
// there is one.
func (w *PeerCheck) Report() (plan.ForwardingReport, bool) { return w.report, w.report.Kind != "" }
