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

// backoff delays the next reconcile pass after a failure. Watch events do not shorten the delay,
// because a new session state is no reason to write again.
type backoff struct {
	failures int           // consecutive failures of the same request; 0 after a success
	last     time.Time     // when the last pass failed
	delay    time.Duration // from last to the next attempt
	request  string        // key of the failed request; see Speaker.requestKey
}

// record updates the backoff with the result of a reconcile pass. A success resets it, and each
// further failure of the same request doubles the delay. The callback returns the key of the
// request, and is called only after a failure.
func (b *backoff) record(now time.Time, requestKey func() string, err error) {
	if err == nil {
		*b = backoff{}
		return
	}
	if this := requestKey(); this != b.request {
		b.failures = 0
		b.request = this
	}
	b.delay = bgp.Jitter(min(minBackoff<<min(b.failures, 6), maxBackoff))
	b.failures++
	b.last = now
}

// next returns the earliest time for the next attempt, or zero if the last one succeeded. The
// callback returns the key of the current request. A request that differs from the failed one may
// succeed, so it is tried sooner.
func (b *backoff) next(requestKey func() string) time.Time {
	switch {
	case b.failures == 0:
		return time.Time{}
	case b.request != requestKey():
		return b.last.Add(min(b.delay, minBackoff))
	}
	return b.last.Add(b.delay)
}

// waiting reports whether it is too early for another attempt. The callback returns the key of the
// current request.
func (b *backoff) waiting(now time.Time, requestKey func() string) bool {
	return now.Before(b.next(requestKey))
}

// requestKey returns a key by which the backoff recognizes a repeated request. The key changes
// whenever the desired FRRConfiguration or the error of its watch changes.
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

// repairs contains the recent times at which the FRRConfiguration was restored after another writer
// changed it.
type repairs []time.Time

// exhausted drops the entries older than repairPeriod, and reports whether the limit of maxRepairs
// is still reached.
func (r *repairs) exhausted(now time.Time) bool {
	*r = slices.DeleteFunc(*r, func(at time.Time) bool { return now.Sub(at) >= repairPeriod })
	return len(*r) >= maxRepairs
}
