package frrcluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
)

const (
	minBackoff = time.Second
	maxBackoff = time.Minute
)

// backoff delays the passes after a failed one. Watch events do not shorten it: a new session state
// is no reason to write again.
type backoff struct {
	failures int           // in a row, for the same request; 0: the last pass succeeded
	last     time.Time     // when the last pass failed
	delay    time.Duration // from last to the next attempt
	request  string        // what failed; see Speaker.requestKey
}

// record takes the result of a pass. asked returns its request, and is called only after a failure.
func (b *backoff) record(now time.Time, asked func() string, err error) {
	if err == nil {
		*b = backoff{}
		return
	}
	if this := asked(); this != b.request {
		b.failures = 0
		b.request = this
	}
	b.delay = bgp.Jitter(min(minBackoff<<min(b.failures, 6), maxBackoff))
	b.failures++
	b.last = now
}

// next returns when to try again; zero: at any time. A request that differs from the failed one may
// succeed, so it is tried sooner.
func (b *backoff) next(asked func() string) time.Time {
	switch {
	case b.failures == 0:
		return time.Time{}
	case b.request != asked():
		return b.last.Add(min(b.delay, minBackoff))
	}
	return b.last.Add(b.delay)
}

// waiting tells whether it is too early for another attempt.
func (b *backoff) waiting(now time.Time, asked func() string) bool { return now.Before(b.next(asked)) }

// requestKey returns a text that changes when the wanted object changes, or the error of its watch.
func (s *Speaker) requestKey() string {
	text, err := json.Marshal(frrk8s.Render(frrk8s.Input{Node: s.self, Namespace: s.o.Namespace, Peerings: s.configured()}))
	return fmt.Sprintf("%s %v %v", text, err, s.configurations.state().err)
}

const (
	// maxRepairs is how often in repairPeriod the object is restored after others have changed it.
	// Without a limit, two writers that disagree would write as fast as they can.
	maxRepairs   = 5
	repairPeriod = time.Minute
)

// repairs has the times of the recent repairs.
type repairs []time.Time

// exhausted drops the repairs older than repairPeriod, and tells whether maxRepairs are left.
func (r *repairs) exhausted(now time.Time) bool {
	*r = slices.DeleteFunc(*r, func(at time.Time) bool { return now.Sub(at) >= repairPeriod })
	return len(*r) >= maxRepairs
}
