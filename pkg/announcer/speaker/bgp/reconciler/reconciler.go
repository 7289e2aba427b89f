// Package reconciler is the reconcile loop that the FRR backends share. It runs the backend's
// goroutine, passes it the desired peerings, and returns its session states to the announcer.
package reconciler

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
)

// Reconciler manages a backend's goroutine and the state that the goroutine shares with callers. It
// is safe for concurrent use. Only Leave, Close and Wait block.
type Reconciler struct {
	ctx    context.Context
	cancel context.CancelFunc
	run    func(context.Context)
	done   chan struct{}
	wakeup chan struct{} // interrupts Wait; capacity 1

	mu       sync.Mutex
	started  bool
	closed   bool
	desired  Desired
	sessions []bgp.Session

	stuckSince map[string]time.Time // since when each published session has had Stuck set, by peer
}

// Desired is the desired state of the backend.
type Desired struct {
	Peerings []plan.Peering
	Stopping bool      // the announcer is stopping
	Deadline time.Time // when the shutdown must be complete; zero means no limit
}

// New returns a Reconciler that starts run in a goroutine at the first Set. run must return when it
// has shut its sessions down after Leave, or when its context is cancelled.
func New(run func(context.Context)) *Reconciler {
	k := &Reconciler{run: run, done: make(chan struct{}), wakeup: make(chan struct{}, 1)}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}

// Started reports whether Set has started the backend's goroutine.
func (r *Reconciler) Started() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.started
}

// Set replaces the desired peerings, and starts or wakes the backend's goroutine. It has no effect
// after Leave or Close.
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

// Wake makes the current call of Wait return, or the next call if none is in progress. It does not
// block.
func (r *Reconciler) Wake() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}

// Wait blocks until pause has elapsed, Wake is called or the Reconciler is closed. A pause of 0
// means no timeout.
func (r *Reconciler) Wait(pause time.Duration) {
	var over <-chan time.Time
	if pause > 0 {
		over = time.After(pause)
	}
	select {
	case <-r.ctx.Done():
	case <-r.wakeup:
	case <-over:
	}
}

// Desired returns the current desired state. The caller must not modify the peerings.
func (r *Reconciler) Desired() Desired {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.desired
}

// Leave signals the backend to shut down gracefully by ctx's deadline. It waits until the backend's
// goroutine has exited or ctx is done.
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

// Close cancels the backend's goroutine and waits for it to exit. It does not change Desired, so a
// reconcile pass in progress does not begin a graceful shutdown.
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

// stuckThreshold is how long a backend must report a session as stuck before Sessions does. frr-k8s
// reports every 30 s, so a single failed reload is visible for that long.
const stuckThreshold = 45 * time.Second

// Sessions returns the session states from the last call of Publish. It omits Stuck until that has
// been set for stuckThreshold without a break.
func (r *Reconciler) Sessions() []bgp.Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := slices.Clone(r.sessions)
	for i := range out {
		if time.Since(r.stuckSince[out[i].Peer]) < stuckThreshold {
			out[i].Stuck = ""
		}
	}
	return out
}

// Publish replaces the session states that Sessions returns. It sets Since to the time at which
// each session entered its state, sorts the sessions by peer name, and keeps only the first for
// each name.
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

	stuckSince := map[string]time.Time{}
	for _, s := range r.sessions {
		if s.Stuck != "" {
			stuckSince[s.Peer] = cmp.Or(r.stuckSince[s.Peer], now)
		}
	}
	r.stuckSince = stuckSince
}

// StateOf converts an FRR session state to ours. States outside RFC 4271, such as Clearing, count
// as Idle.
func StateOf(frrState string) bgp.State {
	switch frrState {
	case "Connect", "Active":
		return bgp.Connecting
	case "OpenSent", "OpenConfirm":
		return bgp.Opening
	case "Established":
		return bgp.Established
	default:
		return bgp.Idle
	}
}

// NewSession returns the part of a session's status that follows from m alone. configured reports
// whether the session is in FRR's configuration, in which case the caller adds the state reported
// by FRR.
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
