// Package reconciler is the reconcile loop that the FRR backends share. It runs the backend's
// goroutine, hands it the wanted peerings, and hands its session states back to the announcer. It
// is all in reconciler.go.
package reconciler

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
)

// Reconciler is a backend's goroutine and the state that it shares with callers. Its methods may be
// called from any goroutine. Only Leave, Close and Wait block.
type Reconciler struct {
	ctx    context.Context
	cancel context.CancelFunc
	run    func(context.Context)
	done   chan struct{}
	kick   chan struct{} // capacity 1

	mu       sync.Mutex
	started  bool
	closed   bool
	desired  Desired
	sessions []bgp.Session
}

// Desired is the state that the backend is to reach.
type Desired struct {
	Peerings []plan.Peering
	Stopping bool      // the announcer stops
	Deadline time.Time // by when it must have stopped; zero: there is no limit
}

// New returns a Reconciler that starts run at the first Set. run must return when it has left all
// routers after Leave, or when its context ends.
func New(run func(context.Context)) *Reconciler {
	k := &Reconciler{run: run, done: make(chan struct{}), kick: make(chan struct{}, 1)}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}

// Started tells whether Set has started the goroutine.
func (r *Reconciler) Started() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.started
}

// Set replaces the wanted peerings. It has no effect after Leave or Close.
func (r *Reconciler) Set(want []plan.Peering) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.desired.Stopping || r.closed {
		return
	}
	r.desired.Peerings = want
	if !r.started {
		r.started = true
		go r.runOnce()
	}
	r.Wake()
}

func (r *Reconciler) runOnce() {
	defer close(r.done)
	defer r.cancel()
	r.run(r.ctx)
}

// Wake ends a Wait, or the next one.
func (r *Reconciler) Wake() {
	select {
	case r.kick <- struct{}{}:
	default:
	}
}

// Wait returns after a time, 0 for no limit, or when something has changed.
func (r *Reconciler) Wait(pause time.Duration) {
	var over <-chan time.Time
	if pause > 0 {
		over = time.After(pause)
	}
	select {
	case <-r.ctx.Done():
	case <-r.kick:
	case <-over:
	}
}

// Desired returns what is wanted now. The caller must not change the peerings.
func (r *Reconciler) Desired() Desired {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.desired
}

// Leave says that the announcer stops, and returns when the goroutine or ctx has ended.
func (r *Reconciler) Leave(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	if !r.end(deadline) {
		return
	}
	r.Wake()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
}

// Close ends the goroutine at once. It does not change Desired: a pass that is under way must not
// begin a leave.
func (r *Reconciler) Close() {
	r.mu.Lock()
	r.closed = true
	started := r.started
	r.mu.Unlock()
	r.cancel()
	if started {
		<-r.done
	}
}

func (r *Reconciler) end(deadline time.Time) (started bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.desired.Stopping = true
	r.desired.Deadline = deadline
	return r.started
}

// Sessions returns what was last published.
func (r *Reconciler) Sessions() []bgp.Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sessions)
}

// Publish replaces what Sessions returns. It notes since when each has been in its
// state, sorts them by the peer's name, and of several with one name keeps the
// first.
func (r *Reconciler) Publish(now time.Time, all []bgp.Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	since := map[string]bgp.Session{}
	for _, old := range r.sessions {
		since[old.Peer] = old
	}
	for i := range all {
		all[i].Since = now
		if old, known := since[all[i].Peer]; known && old.State == all[i].State {
			all[i].Since = old.Since
		}
	}
	slices.SortStableFunc(all, func(a, b bgp.Session) int { return strings.Compare(a.Peer, b.Peer) })
	r.sessions = slices.CompactFunc(all, func(a, b bgp.Session) bool { return a.Peer == b.Peer })
}

// States maps FRR's session states to ours.
var States = map[string]bgp.State{
	"Idle": bgp.Idle, "Connect": bgp.Connecting, "Active": bgp.Connecting,
	"OpenSent": bgp.Opening, "OpenConfirm": bgp.Opening, "Established": bgp.Established,
}

// NewSession returns what the peer set knows of a session, and whether the session is configured,
// so that the backend knows more.
func NewSession(m peerset.Entry) (s bgp.Session, configured bool) {
	s = bgp.Session{
		Peer: m.Peer.Name, Address: m.Peer.Address, Interface: m.Peer.Interface, Port: m.Peer.Port,
		LocalASN: m.Peer.LocalASN, Internal: m.Peer.Internal(), State: bgp.Idle, Wanted: len(m.Routes),
	}
	switch m.Phase {
	case peerset.Left:
		s.State = bgp.Left
		s.Why = string(m.Leaving)
	case peerset.Waiting:
		s.Why = bgp.WaitsForOthers
	default:
		configured = true
	}
	return s, configured
}
