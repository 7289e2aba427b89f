package prober

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// WatchOptions configures how a Watch repeats its probes.
type WatchOptions struct {
	Kind Kind

	// Interval is the time between two probes of a target that replies. A target that does not
	// reply is probed again after the Kind's timeout. If Interval is zero, that applies to all
	// targets.
	Interval time.Duration

	// UntilOpen stops probing a target once it has accepted a connection.
	UntilOpen bool

	// Notify is called without a lock, from any goroutine. With UntilOpen it is called as soon
	// as a target accepts a connection, and otherwise after each round.
	Notify func()
}

// A Watch repeatedly probes a set of TCP targets, and keeps their results. It is safe for
// concurrent use.
type Watch struct {
	tcp  *TCP
	o    WatchOptions
	wake chan struct{} // capacity 1: there is a new target

	mu      sync.Mutex
	targets map[netip.AddrPort]*target
}

// target is one port that a Watch probes.
type target struct {
	to      netip.AddrPort
	history healthcheck.PortHistory
	due     time.Time // when to probe next; zero before the first probe
}

// Watch returns a new Watch, which repeats probes as o specifies. Add targets with Set, and start
// it with Run.
func (t *TCP) Watch(o WatchOptions) *Watch {
	return &Watch{tcp: t, o: o, wake: make(chan struct{}, 1)}
}

// Set replaces the targets. Existing targets keep their results. It does not block.
func (w *Watch) Set(targets []netip.AddrPort) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.targets
	w.targets = make(map[netip.AddrPort]*target, len(targets))
	for _, to := range targets {
		if known := before[to]; known != nil {
			w.targets[to] = known
			continue
		}
		w.targets[to] = &target{to: to}
		if len(w.wake) == 0 {
			w.wake <- struct{}{}
		}
	}
}

// Open returns the targets that accept connections.
func (w *Watch) Open() map[netip.AddrPort]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	open := map[netip.AddrPort]bool{}
	for to, t := range w.targets {
		if t.history.IsOpen() {
			open[to] = true
		}
	}
	return open
}

// Run probes the targets until ctx is done, and sleeps while none is due. It always returns nil.
func (w *Watch) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		due, next := w.due(time.Now())
		if len(due) > 0 {
			w.round(ctx, due)
			continue
		}
		var timer <-chan time.Time
		if !next.IsZero() {
			timer = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
		case <-w.wake:
		case <-timer:
		}
	}
	return nil
}

// due returns the targets to probe now, longest overdue first, up to the rate limit's burst. If
// there are none, next is when the next target becomes due, or zero if no target needs probing.
func (w *Watch) due(now time.Time) (due []*target, next time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.targets {
		switch {
		case w.o.UntilOpen && t.history.IsOpen():
		case !t.due.After(now):
			due = append(due, t)
		case next.IsZero() || t.due.Before(next):
			next = t.due
		}
	}
	slices.SortFunc(due, func(a, b *target) int { return cmp.Or(a.due.Compare(b.due), a.to.Compare(b.to)) })
	return due[:min(len(due), w.tcp.limits[w.o.Kind].burst)], next
}

// round probes the given targets, records the results and calls Notify. It returns when each target
// has replied or timed out.
func (w *Watch) round(ctx context.Context, due []*target) {
	began := time.Now()
	addresses := make([]netip.AddrPort, len(due))
	for i, t := range due {
		addresses[i] = t.to
	}
	w.tcp.start(ctx, w.o.Kind, addresses, func(i int, outcome healthcheck.PortResult) {
		w.record(due[i], began, outcome)
		if w.o.UntilOpen && outcome == healthcheck.Open {
			w.o.Notify()
		}
	}).Wait()
	if !w.o.UntilOpen && ctx.Err() == nil {
		w.o.Notify()
	}
}

// record stores the outcome of a probe, and schedules the next one. That is never sooner than a
// timeout after the round began, because a connection without a route fails at once.
func (w *Watch) record(t *target, began time.Time, outcome healthcheck.PortResult) {
	pause := w.tcp.limits[w.o.Kind].timeout
	if outcome != healthcheck.Silent {
		pause = max(pause, w.o.Interval)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	t.history.Record(outcome)
	t.due = began.Add(pause)
}
