package watchdog

import "time"

// outageThreshold is for how long no announcer must have been ready before anything
// is said: pods are replaced in less.
const outageThreshold = time.Minute

// podCounts is the status of the announcers' DaemonSet.
type podCounts struct {
	wanted, ready int32 // pods
}

// An outage is a stretch of time in which no announcer was ready, seen without
// interruption. The zero value is none.
type outage struct {
	since time.Time
}

// next returns the outage that there is once something has been seen. A
// DaemonSet that is to have no pods says nothing.
func (o outage) next(seen podCounts, now time.Time) outage {
	switch {
	case seen.wanted == 0 || seen.ready > 0:
		return outage{}
	case o.since.IsZero():
		return outage{since: now}
	}
	return o
}

// due returns when the outage has lasted long enough to be reported; ok is
// false if there is none.
func (o outage) due() (at time.Time, ok bool) {
	return o.since.Add(outageThreshold), !o.since.IsZero()
}
