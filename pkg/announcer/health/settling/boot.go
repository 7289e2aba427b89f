package settling

import "time"

// After a boot, the CNI and kube-proxy start beside the announcer, and may take many seconds. So a
// booted node leaves its BGP routes to other nodes for the settling time. This wait is separate from the
// hold-down, which also follows a restart, and which a probe can end. A restart must change no route, and
// a probe that reaches a local pod does not prove that the node reaches other nodes' pods.

// Boot identifies one boot of one Node object. Its JSON keys are part of the state file's format.
type Boot struct {
	ID      string `json:"id,omitempty"` // the Node's status.nodeInfo.bootID; empty if unknown
	NodeUID string `json:"nodeUID,omitempty"`
}

// differsFrom reports whether b and other are both known, and are not the same boot.
func (b Boot) differsFrom(other Boot) bool { return b.ID != "" && other.ID != "" && b != other }

// BootRecord identifies the boot in which an announcer runs, and is stored in the state file. The zero
// value proves no boot.
type BootRecord struct {
	Boot

	// Waiting is true while the wait lasts, so that a restart does not end it. Without an ID, it means
	// that no announcer has run on the node yet.
	Waiting bool `json:"waiting,omitempty"`
}

// BootInputs is the observed state that BootWait.Step evaluates.
type BootInputs struct {
	Boot     Boot          // as the Node object reports it now
	Settle   time.Duration // membership.settle
	Preceded bool          // see Inputs
	Resumed  bool          // see Inputs

	// OlderMember is true if a member's election rules lack the wait. That member would expect
	// connections at this node while it waits.
	OlderMember bool
}

// bootPhase is a state of a BootWait. Phases only advance.
type bootPhase uint8

const (
	bootUnproven bootPhase = iota // nothing shows a boot, but the kubelet may not have reported it yet
	bootProven                    // the node waits if it has met an established member
	bootOver                      // this process will not wait any more
)

// BootWait is the state of one announcer's wait after a boot. Only Step changes it.
type BootWait struct {
	phase  bootPhase
	record BootRecord
	joined time.Time // the time of the first step
}

// NewBootWait returns the state of a starting announcer, given the node's stored record.
func NewBootWait(stored BootRecord) *BootWait { return &BootWait{record: stored} }

// BootResult is the outcome of BootWait.Step.
type BootResult struct {
	Until  time.Time   // when the wait ends; zero if the node does not wait
	Record *BootRecord // to be stored; nil if it has not changed
}

// Waiting reports whether the node leaves its routes to other nodes.
func (r BootResult) Waiting() bool { return !r.Until.IsZero() }

// Step advances the wait with the observed state. The first call marks the moment when the announcer
// joins the election, from which the wait is counted.
func (w *BootWait) Step(now time.Time, f BootInputs) BootResult {
	if w.joined.IsZero() {
		w.joined = now
	}
	end := w.joined.Add(f.Settle)
	switch {
	case !now.Before(end), f.OlderMember:
		w.phase = bootOver
	case w.phase == bootUnproven && w.record.provesBoot(f):
		w.phase = bootProven
	}

	var r BootResult
	if w.phase == bootProven && f.Preceded {
		r.Until = end
	}
	next := BootRecord{Boot: w.record.Boot, Waiting: r.Waiting()}
	if f.Boot.ID != "" {
		next.Boot = f.Boot
	}
	if next != w.record {
		w.record = next
		r.Record = &next
	}
	return r
}

// provesBoot reports whether the node has booted since r was stored, is new, or has not finished its
// wait. A node that already serves clients is not new, but has lost its state file or is being migrated.
func (r BootRecord) provesBoot(f BootInputs) bool {
	if r.ID == "" {
		return r.Waiting && !f.Resumed
	}
	return r.Waiting || r.differsFrom(f.Boot)
}
