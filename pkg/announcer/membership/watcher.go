package membership

import (
	"context"
	"net/netip"
	"time"
)

const (
	// reviewEvery is how often machines are reviewed at rest. A change among the
	// members brings a review with the next round, but no more than reviewAtMost.
	reviewEvery  = time.Second
	reviewAtMost = 100 * time.Millisecond

	healthEvery = 2 * time.Second // of the data path of a machine that is held
)

// Machines is what a membership needs to watch machines besides processes. All
// fields are required.
type Machines struct {
	Echo Echo

	// StandIn returns, for every Node by name, for how long it may stay a member
	// without its announcer.
	StandIn func() map[string]time.Duration

	// Unwell asks a Node's data path over the network, and tells whether it says
	// that it does not work. No answer is false.
	Unwell func(ctx context.Context, node string) bool
}

// Echo sends echo requests and collects the replies. Neither call may block.
type Echo interface {
	Request(to netip.Addr)
	Replies() []netip.Addr
}

// watcher sends the rounds of echo requests and acts on the findings.
type watcher struct {
	*Members
	lifelines     map[uint64]*lifeline // by the life of the announcer at the other end
	reviewed      time.Time
	healthChecked time.Time
}

// watch watches machines until ctx ends.
func (m *Members) watch(ctx context.Context, t timing) {
	w := &watcher{Members: m, lifelines: map[uint64]*lifeline{}}
	for ctx.Err() == nil {
		since := time.Since(w.reviewed)
		if since >= reviewEvery || since >= reviewAtMost && m.unreviewed.Swap(false) {
			w.review(ctx)
		}
		f := m.view.round(m.o.Machines.Echo.Replies(), m.transport.lastFrom, time.Now())
		w.act(f)
		sent := time.Now()
		switch {
		case f.hurry:
		case len(f.requests) > 0 || m.unreviewed.Load():
			sleep(ctx, t.echo, m.alerted)
		default:
			sleep(ctx, reviewEvery, m.alerted)
		}
		sleep(ctx, t.echoRetry-time.Since(sent), nil) // however urgent, replies get their time
	}
}

// sleep waits for a time, a signal or the end of ctx.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-wake:
		case <-time.After(d):
		}
	}
}

func (w *watcher) review(ctx context.Context) {
	w.reviewed = time.Now()
	watched, f := w.view.review(w.o.Machines.StandIn(), w.reviewed)
	w.act(f)
	w.keepLifelines(ctx, watched)
	if time.Since(w.healthChecked) < healthEvery {
		return
	}
	w.healthChecked = w.reviewed
	for _, m := range watched {
		if m.away() {
			w.tasks.run(func() {
				if w.o.Machines.Unwell(ctx, m.node.Name) && w.spread(m.message(kindReleased)) {
					w.logDropped(m.node.Name, pathUnwell)
				}
			})
		}
	}
}

func (w *watcher) act(f findings) {
	w.kickIf(f.changed)
	for _, to := range f.requests {
		w.o.Machines.Echo.Request(to)
	}
	for _, msg := range f.tell {
		w.sendAll(msg)
	}
	for _, p := range f.pings {
		w.tasks.run(func() { _, _ = w.list.Ping(p.name, w.udp(p)) }) // the transport notes the answer
	}
	for name, cause := range f.dropped {
		w.logDropped(name, cause)
	}
}

func (m *Members) logDropped(name, cause string) {
	m.o.Log.Warn("machine loses its addresses", "member", name, "because", cause)
}

// spread takes in a finding about a machine, and tells all members if it is news.
// It reports whether it is.
func (m *Members) spread(msg message) bool {
	news := m.view.noteMachine(msg, time.Now())
	if news {
		m.kick()
		m.sendAll(msg)
	}
	return news
}
