package bgp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	connectTimeout = 5 * time.Second

	// openTimeout is how long a router may take to complete the OPEN exchange after it has accepted
	// the connection. A router that has just started must respond to all nodes at once. After
	// awaitingOpenDelay, the session's status already reports that the router does not respond.
	openTimeout       = time.Minute
	awaitingOpenDelay = 10 * time.Second

	maxPasswordLength = 80 // bytes; the kernel's limit for TCP MD5

	// passwordInterval is the minimum time between reads of the password Secret for a peer that
	// redials quickly. All nodes redial while a router is down, and each attempt would otherwise
	// cause an API request.
	passwordInterval = 10 * time.Second
)

// connect dials the router, establishes a session and runs it until it ends. It returns why the
// attempt failed or the session ended.
func (p *peer) connect() error {
	ctx, cancel := p.beginAttempt()
	defer cancel()
	target, err := p.target(ctx)
	if err != nil {
		return err
	}
	dialing, stop := context.WithTimeout(ctx, connectTimeout)
	defer stop()
	via, err := p.o.Dial(dialing, target)
	if err != nil {
		return transportError{p.dialError(err, target)}
	}
	defer via.disconnect()
	local := via.local()
	p.updateState(func(s *Session) { s.State, s.Local = Opening, local })
	if via.SecondSpeaker {
		p.recordSecondSpeaker()
	}
	p.bfd.setLocal(local)
	s := newSession(p, via)
	stopWatching := context.AfterFunc(ctx, via.disconnect)
	err = s.open()
	p.recordOpen(err)
	if err == nil {
		stopWatching() // from here on the session shuts down gracefully by itself
		err = s.serve()
		p.sessionEnded(s.agreed, err)
	}
	if p.attemptCancelled(ctx) {
		return errShutdown
	}
	s.notifyError(err)
	return err
}

// recordOpen updates p.openFailure with the result of an OPEN exchange. A connection that the router
// has only closed or rejected leaves it unchanged, because that reveals no wrong setting.
func (p *peer) recordOpen(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.openFailure = ""
	case !errors.As(err, new(transportError)) && !errors.As(err, new(rejectionError)):
		p.openFailure = err.Error()
	}
}

// beginAttempt starts a connection attempt: it enters the state Connecting, and returns the
// attempt's context. Stopping the peer can cancel that context.
func (p *peer) beginAttempt() (context.Context, context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, cancel := p.attemptContext()
	if p.state.State != Connecting {
		p.state.State = Connecting
		p.state.Since = time.Now()
	}
	p.cancelAttempt = cancel
	if p.finished() {
		cancel()
	}
	return ctx, cancel
}

// attemptContext returns the context for one connection attempt. If a stopped peer reconnects for a
// graceful restart, the context expires at p.resumeBy, because the next announcer cannot start
// until this one exits. The caller must hold p.mu.
func (p *peer) attemptContext() (context.Context, context.CancelFunc) {
	if p.stopReason != notStopped && p.resuming() {
		return context.WithDeadline(p.ctx, p.resumeBy)
	}
	return context.WithCancel(p.ctx)
}

// attemptCancelled reports whether a connection attempt was aborted because the peer was stopped:
// the attempt's context is done, but the peer's is not.
func (p *peer) attemptCancelled(attempt context.Context) bool {
	return attempt.Err() != nil && p.ctx.Err() == nil
}

// target returns the address and socket options for dialling the peer, including its password. If
// the Secret cannot be read, it uses the last known password.
func (p *peer) target(ctx context.Context) (Target, error) {
	c := p.config
	t := Target{Address: c.Address, Port: c.Port, Source: c.SourceAddress}
	switch {
	case c.TTLSecurity > 0:
		t.TTL, t.MinimumTTL = 255, 256-c.TTLSecurity // RFC 5082, section 3
	case !c.Internal():
		t.TTL = c.Multihop
	}
	if c.PasswordSecret == "" {
		return t, nil
	}
	w, _ := p.wanted()
	fresh := p.password != "" && time.Since(p.passwordReadAt) < passwordInterval
	resumes := p.password != "" && p.mustResume() // a slow API server must not let the retained routes expire
	if resumes || fresh && w.Peer.Implied.RedialTime > 0 {
		t.Password = p.password
		return t, nil
	}
	p.passwordReadAt = time.Now()
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	password, err := p.o.Password(ctx, c.PasswordSecret)
	switch {
	case err == nil && len(password) > maxPasswordLength:
		return t, fmt.Errorf("the password in Secret %s has more than %d bytes", c.PasswordSecret, maxPasswordLength)
	case err == nil && password == "":
		return t, fmt.Errorf("the password in Secret %s is empty", c.PasswordSecret)
	case err == nil:
		p.password = password
	case p.password == "":
		return t, fmt.Errorf("the password: %w", err)
	}
	t.Password = p.password
	return t, nil
}

// dialError converts an error of Dial into an error for users that names the likely cause. It
// returns errShutdown if the attempt was aborted.
func (p *peer) dialError(err error, t Target) error {
	if p.ctx.Err() == nil && errors.Is(err, context.Canceled) {
		return errShutdown
	}
	var timeout net.Error
	late := errors.As(err, &timeout) && timeout.Timeout()
	why := withoutAddresses(err)
	if late {
		why = fmt.Errorf("connect: no answer within %s: %s", connectTimeout, timeoutHint(t))
	}
	const multihopHint = "a router that is not on this link needs multihop"
	mayNeedMultihop := t.TTL == 1 && t.Address.Zone() == ""
	switch {
	case mayNeedMultihop && late: // an intermediate router may drop the packet silently
		return fmt.Errorf("%w; %s", why, multihopHint)
	case mayNeedMultihop && errors.Is(err, syscall.EHOSTUNREACH):
		// Linux returns this error both for an unanswered ARP or NDP request, and for the Time
		// Exceeded of an intermediate router.
		return fmt.Errorf("%w: the router may be down; %s", why, multihopHint)
	case late && t.MinimumTTL > 0:
		return fmt.Errorf("%w; or it is more hops away than ttlSecurity allows", why)
	}
	return why
}

// timeoutHint returns the likely causes of a timeout when connecting to t.
func timeoutHint(t Target) string {
	if t.Password != "" {
		return "authentication is failing, or the router is down: routers ignore segments that have the wrong password or passed through NAT"
	}
	return "the router is down, drops our packets, or expects a password"
}

// withoutAddresses strips the socket addresses from an error. The source port differs at each
// attempt, so the same failure would look new each time.
func withoutAddresses(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	return err
}

// open exchanges OPEN and KEEPALIVE (RFC 4271, section 8.2.2).
func (s *session) open() error {
	p := s.p
	if err := s.via.SetDeadline(time.Now().Add(openTimeout)); err != nil {
		return fmt.Errorf("set a deadline: %w", err)
	}
	defer time.AfterFunc(awaitingOpenDelay, p.showAwaitingOpen).Stop()
	ours := p.offer()
	open, err := p.openMessage(ours)
	if err != nil {
		return fmt.Errorf("build an OPEN: %w", err)
	}
	if err := s.write(open); err != nil {
		return err
	}
	body, err := s.expect(bgp.BGP_MSG_OPEN)
	if err != nil {
		return err
	}
	s.agreed, err = p.negotiate(ours, body)
	p.recordKey(s.agreed) // even a connection that we reject can end another session
	if err != nil {
		return err
	}
	if err := s.write(bgp.NewBGPKeepAliveMessage()); err != nil {
		return err
	}
	_, err = s.expect(bgp.BGP_MSG_KEEPALIVE)
	return err
}

// awaitingOpen describes a router that has accepted the connection, but whose OPEN has not arrived.
// A router accepts connections with a high TTL, and only then applies the neighbour's TTL, which is 1
// by default. So a TTL setting that only this node has causes the same symptom.
func awaitingOpen(c config.Peer) string {
	const symptom = "the router accepted the connection but does not answer"
	switch {
	case c.TTLSecurity > 0:
		return symptom + "; with ttlSecurity, the router must enable TTL security too"
	case c.Multihop > 1 && !c.Internal():
		return symptom + "; a router behind a gateway needs its own multihop setting"
	}
	return symptom
}

// showAwaitingOpen records in the session's status that the router does not respond, if the session
// is still Opening.
func (p *peer) showAwaitingOpen() {
	p.updateState(func(s *Session) {
		if s.State == Opening {
			s.Why = awaitingOpen(p.config)
		}
	})
}

// unknownNeighbour is the advice shown when a router closes the connection instead of sending its
// OPEN.
const unknownNeighbour = "add this node's address to its neighbours (an unnumbered port is not enough), " +
	"or wait if it pauses after an error"

// refusalIsExplained reports whether there is a better explanation for a refused connection than
// unknownNeighbour: a second speaker, or the NOTIFICATION that ended the last session.
func (p *peer) refusalIsExplained() bool {
	s := p.session()
	return s.SecondSpeaker || strings.HasPrefix(s.endReason(), notified)
}

// expect reads the next message of the OPEN exchange and returns its body. It fails unless the
// message has the BGP type kind.
func (s *session) expect(kind uint8) ([]byte, error) {
	m, err := readMessage(s.in, make([]byte, maxMessageSize))
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, &protocolError{bgp.BGP_ERROR_HOLD_TIMER_EXPIRED, 0, nil, awaitingOpen(s.p.config)}
	case hungUp(err) && kind == bgp.BGP_MSG_OPEN && !s.p.refusalIsExplained():
		return nil, transportError{fmt.Errorf("%w: %s", connectionError(err), unknownNeighbour)}
	case err != nil:
		return nil, connectionError(err)
	case m.kind == bgp.BGP_MSG_NOTIFICATION:
		return nil, notificationError(m.body)
	case m.kind != kind && kind == bgp.BGP_MSG_OPEN:
		return nil, unexpected(bgp.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_OPENSENT_STATE, m.kind, "instead of OPEN")
	case m.kind != kind:
		return nil, unexpected(bgp.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_OPENCONFIRM_STATE, m.kind, "before the session is up")
	}
	return m.body, nil
}
