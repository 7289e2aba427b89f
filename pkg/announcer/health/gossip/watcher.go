package gossip

import (
	"context"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

const (
	// reviewInterval is the normal interval between detector.Review events. A membership change
	// triggers a review before the next round, at most once per minReviewInterval.
	reviewInterval    = time.Second
	minReviewInterval = 100 * time.Millisecond
)

// Hosts configures the monitoring of hosts by ping, in addition to the monitoring of processes
// by gossip. Echo is required.
type Hosts struct {
	Echo Echo

	// StandIn returns how long each Node, by name, may keep its IPs while its announcer is down. If
	// StandIn is nil, no Node may.
	StandIn func() map[string]detector.HoldLimit
}

// Echo sends ICMP pings and collects the replies. Neither method may block.
type Echo interface {
	Request(to netip.Addr)
	Replies() []netip.Addr
}

// watcher schedules ping rounds and reviews.
type watcher struct {
	*Members
	exitWatches map[uint64]*exitWatch // by the instance ID of the announcer at the other end
	lastReview  time.Time
}

// watch runs the loop that pings hosts and reviews their records, until ctx is done. It starts
// together with the gossip tickers and normally stays aligned with them, so that the process wakes
// up once for both.
func (m *Members) watch(ctx context.Context, t timing) {
	w := &watcher{Members: m, exitWatches: map[uint64]*exitWatch{}}
	began := time.Now()
	for ctx.Err() == nil {
		since := time.Since(w.lastReview)
		reviewDue := since >= reviewInterval
		if !reviewDue && since >= minReviewInterval {
			reviewDue = m.unreviewed.Swap(false)
		}
		if reviewDue {
			w.review(ctx)
		}
		round := m.step(detector.Round{Replies: m.opts.Hosts.Echo.Replies()})
		for _, to := range round.Echo {
			m.opts.Hosts.Echo.Request(to)
		}
		sent := time.Now()
		switch {
		case round.Urgent: // a host's state is undecided, so wait only for the retry interval
		case len(round.Echo) > 0 || m.unreviewed.Load(): // wait for the next multiple of the interval
			sleep(ctx, t.echoInterval-sent.Sub(began)%t.echoInterval, m.wakeWatcher)
		default: // there is no host to watch
			sleep(ctx, reviewInterval, m.wakeWatcher)
		}
		sleep(ctx, t.echoRetryInterval-time.Since(sent), nil) // always leave time for the replies
	}
}

// sleep blocks until d has passed, wake receives a value, or ctx is done.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-wake:
		case <-time.After(d):
		}
	}
}

// review passes the current stand-in limits to the detector, which chooses the hosts to watch. It
// then updates the connections that detect when those hosts' announcers exit.
func (w *watcher) review(ctx context.Context) {
	w.lastReview = time.Now()
	var review detector.Review
	if limits := w.opts.Hosts.StandIn; limits != nil {
		review.Limits = limits()
	}
	w.reconcileExitWatches(ctx, w.step(review).Watched)
}

// Release stops a node from keeping its IPs through a stand-in, and notifies all members, so that
// the IPs fail over. It does nothing while the node's announcer is active.
func (m *Members) Release(name string, why detector.ReleaseReason) {
	m.step(detector.Release{Name: name, Reason: why})
}
