package bgp

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// stopReason is why a peer is stopped. It determines how the session ends.
type stopReason int

const (
	notStopped stopReason = iota
	removed               // the peer is no longer wanted
	replaced              // the settings have changed, and a new session with the router follows
	edited                // like replaced, but the router should retain the routes meanwhile
	stopping              // the announcer stops, and withdraws its routes
	restarting            // the announcer stops, and the router should retain the routes if it can
)

// peer maintains the session with one router, and reconnects when it fails. All blocking work
// happens on the peer's goroutine, so mu is held only briefly.
type peer struct {
	o       Options
	config  config.Peer // initial settings; want has the settings that can change during a session
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}
	wakeup  chan struct{} // signals a change of want or stopReason; capacity 1
	bfd     *peerBFD
	created time.Time

	mu         sync.Mutex
	want       plan.Peering
	stopReason stopReason
	state      Session

	// routesKeptUntil is the time until which the router may retain our routes without a session
	// (RFC 4724, section 4.2).
	routesKeptUntil time.Time

	// resumeBy is the deadline for reconnecting after this announcer has closed a session for a
	// graceful restart. Such a reconnect is called resuming.
	resumeBy time.Time

	// secondSpeakerUntil is the time until which the status reports another BGP program.
	secondSpeakerUntil time.Time

	// openFailure is why the latest OPEN exchange failed, as with a wrong AS number. Routers then
	// refuse connections for a while, BIRD for minutes. It is empty once a session has come up.
	openFailure string

	// key identifies the router by its latest OPEN, and is zero before the first.
	key sessionKey

	// cancelAttempt aborts the latest attempt to connect. It is nil before the first.
	cancelAttempt context.CancelFunc

	// Only the peer's goroutine uses these.
	password         string    // the last password that was read successfully
	passwordReadAt   time.Time // time of the last attempt to read the Secret
	lastFailure      string    // the error that was logged last
	neverEstablished bool      // no session of this peer has come up, so the OPEN sets the restart bit
	establishedAt    time.Time // when the latest attempt established a session; zero if it did not

	// These belong to the peer's goroutine too.
	refused         map[Refusal]bool // refusals since the last graceful shutdown
	refusedAttempts refusalStreak
}

// newPeer returns a peer whose goroutine is not started yet. atStart is true for peers of the
// announcer's first configuration, whose routers may still retain a previous announcer's routes.
func newPeer(o Options, w plan.Peering, atStart bool) *peer {
	ctx, cancel := context.WithCancel(context.Background())
	p := &peer{
		o: o, config: w.Peer, ctx: ctx, cancel: cancel, want: w, neverEstablished: true, created: time.Now(),
		done: make(chan struct{}), wakeup: make(chan struct{}, 1),
		routesKeptUntil: earlierRoutesKeptUntil(time.Now(), w, atStart),
	}
	p.bfd = newPeerBFD(ctx, o, w.Peer)
	p.state = Session{
		Address: w.Peer.Address, Port: w.Peer.Port, LocalASN: w.Peer.LocalASN,
		RouterID: RouterID(o.Node, w.Peer), State: Idle, Since: time.Now(),
	}
	return p
}

func (p *peer) router() netip.Addr { return p.config.Address }

// name returns the peer's name, which may change during a session.
func (p *peer) name() string {
	w, _ := p.wanted()
	return w.Peer.Name
}

// set replaces the peer's desired routes and settings, and wakes its goroutine. It does not block.
func (p *peer) set(w plan.Peering) {
	p.mu.Lock()
	p.want = w
	p.mu.Unlock()
	p.bfd.setProfile(w.Peer.BFD)
	p.wake()
}

// setRoutes applies the routes of w, but keeps the peer's current settings. It is for a peer that
// is about to be stopped.
func (p *peer) setRoutes(w plan.Peering) {
	last, _ := p.wanted()
	w.Peer = last.Peer
	p.set(w)
}

// end signals the peer to stop for the given reason, and does not wait. A connection attempt in
// progress is aborted, unless the peer still needs a session to withdraw or preserve routes that
// the router retains.
func (p *peer) end(how stopReason) {
	p.mu.Lock()
	p.stopReason = how
	connecting := p.state.State == Connecting || p.state.State == Opening
	if p.cancelAttempt != nil && p.finished() && connecting {
		p.cancelAttempt()
	}
	p.mu.Unlock()
	p.wake()
}

// finished reports whether the peer is stopped and need not connect again. That is the case if the
// router retains no routes, or if another session, possibly the next announcer's, will replace
// them. The caller must hold p.mu.
func (p *peer) finished() bool {
	switch p.stopReason {
	case notStopped:
		return false
	case removed:
		return !p.routerKeepsRoutes()
	case stopping, restarting:
		if p.want.Leaving == "" {
			return !p.resuming()
		}
		return !p.routerKeepsRoutes()
	}
	return true
}

// idle reports whether no session is needed for now, because this node is leaving the router, as in
// a drain, and the router retains none of its routes. The caller must hold p.mu.
func (p *peer) idle() bool { return p.want.Leaving != "" && !p.routerKeepsRoutes() }

// desired returns the desired peering, whether the peer's goroutine should exit (over), and whether
// no session is needed for now (idle).
func (p *peer) desired() (w plan.Peering, over, idle bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.want, p.ctx.Err() != nil || p.finished(), p.idle()
}

// skipsBackoff reports whether the wait before the next connection attempt should end early,
// because the peer is stopped or needs no session.
func (p *peer) skipsBackoff() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopReason != notStopped || p.idle()
}

func (p *peer) wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// wanted returns the desired peering, and why the peer is stopped or notStopped.
func (p *peer) wanted() (plan.Peering, stopReason) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.want, p.stopReason
}

// updateState applies change to the session's published status with p.mu held, and updates Since if
// the State has changed.
func (p *peer) updateState(change func(*Session)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.state.State
	change(&p.state)
	if p.state.State != before {
		p.state.Since = time.Now()
	}
}

// enter sets the session's published state and its reason. Unless the state is Established or
// Leaving, it also clears the negotiated parameters and the advertised routes.
func (p *peer) enter(s State, why string) {
	p.updateState(func(x *Session) {
		x.State = s
		x.Why = why
		if s != Established && s != Leaving {
			x.Advertised = nil
			x.Families = nil
			x.OmittedFamilies = nil
			x.Restarting = false
			x.Timers = nil
		}
	})
}

// lastAttempt separates the reason why a session ended or did not open from the latest connection
// error.
const lastAttempt = "; last attempt: "

// session returns the published state, including BFD's. While the peer reconnects, Why begins with
// the reason why the last session ended or did not open.
func (p *peer) session() Session {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.state
	s.Peer = p.want.Peer.Name
	s.Wanted = len(p.want.Routes)
	retrying := s.State == Idle || s.State == Connecting || s.State == Opening
	if reason := cmp.Or(p.openFailure, s.endReason()); retrying && reason != "" && reason != s.Why {
		s.Why = strings.TrimSuffix(reason+lastAttempt+s.Why, lastAttempt)
	}
	p.bfd.addStatus(&s)
	p.addSecondSpeaker(&s)
	return s
}

const (
	minBackoff = time.Second

	// backoffResetPeriod is how long a session must have been up for the backoff to start again at
	// minBackoff.
	backoffResetPeriod = 30 * time.Second
)

// run is the peer's goroutine. It connects to the router, and reconnects with backoff, until the
// peer is stopped and needs no further session.
func (p *peer) run(currentPeers func() []*peer) {
	defer p.cancel()
	defer p.bfd.stop()
	p.loadRefusals()
	backoff := minBackoff
	for {
		w, over, idle := p.desired()
		p.checkReconnectRefused() // must follow desired, which may find that resumeBy has passed
		switch {
		case over:
			p.enter(Left, "")
			return
		case idle:
			p.enter(Left, string(w.Leaving))
			p.bfd.stop()
			p.wait(nil)
			continue
		}
		if p.yieldToSuccessor(currentPeers()) {
			continue
		}
		p.bfd.start()
		err := p.attempt()
		if errors.Is(err, errShutdown) || errors.Is(err, errClosedForRestart) {
			continue
		}
		if errors.Is(err, errHoldTimeRefused) && p.offer().hold < w.Peer.HoldTime {
			p.setRefused(HoldTimeRefused, true)
			p.o.Log.Warn("BGP router refuses the default hold time, offering a longer one", "peer", p.name(), "holdTime", w.Peer.HoldTime)
			continue
		}
		if p.pauseToResume(err) {
			continue
		}
		p.fail(err)
		if _, over, _ := p.desired(); over {
			continue
		}
		if redial := w.Peer.Implied.RedialTime; redial > 0 && p.failedInTCP(err) {
			p.wait(time.After(Jitter(redial)))
			continue
		}
		if !p.establishedAt.IsZero() && time.Since(p.establishedAt) >= backoffResetPeriod {
			backoff = minBackoff
		}
		p.wait(time.After(Jitter(backoff)))
		backoff = min(2*backoff, max(w.Peer.ConnectTime, minBackoff))
	}
}

// failedInTCP reports whether the latest connection attempt failed at the TCP level with err, as
// opposed to a BGP rejection by either side. That includes a router that accepts the connection and
// closes it, as routers do while they start.
func (p *peer) failedInTCP(err error) bool {
	return p.establishedAt.IsZero() && errors.As(err, new(transportError))
}

// wait blocks until the timer channel fires, or the peer is cancelled, stopped or idle. With a nil
// channel, it returns at any change of the desired state.
func (p *peer) wait(over <-chan time.Time) {
	for {
		select {
		case <-over:
			return
		case <-p.ctx.Done():
			return
		case <-p.wakeup:
			if over == nil || p.skipsBackoff() {
				return
			}
		}
	}
}

// Jitter returns d shortened by a random amount of up to a quarter, so that the nodes of a cluster
// do not all connect, retry or send KEEPALIVEs at once (RFC 4271, section 10). d must not be
// negative.
func Jitter(d time.Duration) time.Duration {
	return d - time.Duration(rand.Int64N(int64(d)/4+1))
}

// fail moves the session to Idle, with err as the reason why it failed to come up or was lost. It
// logs a repeated connection error only once.
func (p *peer) fail(err error) {
	if p.ctx.Err() != nil {
		return
	}
	was := p.session().State
	lost := was == Established || was == Leaving
	if lost {
		p.updateState(func(x *Session) { x.LastLoss = Loss{time.Now(), err.Error(), x.TimesEstablished} })
	}
	p.enter(Idle, err.Error())
	switch {
	case lost:
		p.o.Log.Warn("BGP session lost", "peer", p.name(), "address", p.config.Address, "err", err)
	case err.Error() != p.lastFailure:
		p.o.Log.Warn("BGP connection failed, will retry", "peer", p.name(), "address", p.config.Address, "err", err)
	}
	p.lastFailure = err.Error()
}

// RouterID returns the router ID that node uses with peer c. If none is configured, the ID is a
// hash of the node's name, so it is stable across restarts and differs between nodes regardless of
// their addresses.
func RouterID(node string, c config.Peer) netip.Addr {
	if c.RouterID.IsValid() {
		return c.RouterID
	}
	sum := sha256.Sum256([]byte(node))

	// Some routers accept only valid host addresses: the first byte must be 1 to 223, and not 127.
	const loopback = 127
	first := 1 + sum[0]%223
	if first == loopback {
		first = 1 + sum[4]%(loopback-1)
	}
	return netip.AddrFrom4([4]byte{first, sum[1], sum[2], sum[3]})
}
