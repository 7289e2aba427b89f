package checker

import (
	"slices"
	"time"
)

// A run with random faults may fail because of a rare combination, whose symptoms end once the
// faults are repaired. This file distinguishes bugs from such combinations.

// Recovery is how long a cluster has to recover from any faults.
const Recovery = time.Minute

// Bug returns the reason why f must be a bug, or "" if a rare combination of faults may explain it.
func (r *Run) Bug(f Finding) string {
	switch {
	case r.faultsBefore(f.Until) == 0:
		return "it is there a minute after the last fault has ended"
	case r.faultsBefore(f.At) <= 1 && !r.Lossy:
		return "it needs only one fault"
	default:
		return ""
	}
}

// MayHideBug reports whether a finding has only the known fault twoFaultsWithBGP as its explanation.
// That fault allows any symptom, so the same faults must also pass one at a time.
func (v Verdict) MayHideBug() bool {
	return slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Known == twoFaultsWithBGP })
}

// faultsBefore counts the faults that are active at the given time, or ended at most Recovery
// earlier. With only BGP, a drain is no fault.
func (r *Run) faultsBefore(at time.Duration) int {
	return r.countEvents(func(f Fault) bool { return f.From <= at && at <= f.Until+Recovery && !(r.NoLayer2 && f.is(Drain)) })
}
