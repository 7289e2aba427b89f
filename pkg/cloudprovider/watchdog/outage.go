package watchdog

import "time"

// outageThreshold is how long no announcer must be ready before Services are marked. Replacing a
// pod takes less time.
const outageThreshold = time.Minute

// podCounts is the status of the announcers' DaemonSet.
type podCounts struct {
	wanted, ready int32
}

// An outage is a continuously observed period in which no announcer was ready. The zero value means
// no outage.
type outage struct {
	since time.Time
}

// next returns the outage state after observing the DaemonSet's pod counts at now. An outage starts
// or continues if pods are wanted and none is ready; otherwise it ends.
func (o outage) next(seen podCounts, now time.Time) outage {
	switch {
	case seen.wanted == 0 || seen.ready > 0:
		return outage{}
	case o.since.IsZero():
		return outage{since: now}
	}
	return o
}

// due returns the time at which the outage should be reported. ok is false if there is no outage.
func (o outage) due() (at time.Time, ok bool) {
	return o.since.Add(outageThreshold), !o.since.IsZero()
}
