package checker

import "time"

// A run with random faults may fail by a rare combination that heals by itself. This file tells
// a bug from that.

// Recovery is how long a cluster has to recover from any faults.
const Recovery = time.Minute

// Bug says why a finding is a bug. It returns "" if the finding may be a rare combination.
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

// faultsBefore counts the faults that the cluster may not have recovered from at some time.
func (r *Run) faultsBefore(at time.Duration) int {
	return r.countEvents(func(f Fault) bool { return f.From <= at && at <= f.Until+Recovery })
}
