// Package bfd runs single-hop BFD sessions with routers (RFC 5880 and 5881), for IPv4 and IPv6. A
// Session invokes a callback when a path that was up fails. Each session has its own goroutine and
// sockets, so nothing else in the process delays its packets.
//
// Read session.go first. exchange.go drives the state machine of package protocol, and conn.go
// contains the sockets.
package bfd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd/protocol"
)

const (
	// redialInterval is the pause after a socket error, such as a port that is in use.
	redialInterval = time.Second

	// portHoldDown is how long the control port must stay free after another daemon has used it,
	// before a session binds it. That daemon may only be restarting, and FRR's bfdd aborts if its
	// port is taken.
	portHoldDown = time.Minute
)

// ErrSignaledDown means that the session failed because the router declared it down.
var ErrSignaledDown = errors.New("the router declared the session down")

// Options are the fixed settings of a Session. All fields are required.
type Options struct {
	Remote netip.Addr
	Dial   func(local, remote netip.Addr) (Conn, error)

	// Failed is called when a session that was up fails, and must not block. It is
	// not called when either side turns BFD off.
	Failed func(error)

	Log *slog.Logger
}

// Config is the desired state of a Session. The zero value turns BFD off.
type Config struct {
	protocol.Config
	Local netip.Addr // source address; if invalid, the kernel chooses
}

func (c Config) enabled() bool { return c.DetectMult != 0 }

// Status is the state of a Session. It is AdminDown while BFD is off.
type Status struct {
	State protocol.State
	Why   error // why the session is not up; never nil in Down and Init
}

// Session is a BFD session with one router. It is safe for concurrent use.
type Session struct {
	o      Options
	wakeup chan struct{} // signals that want has changed; capacity 1

	holdDownEnd time.Time // end of portHoldDown; used only by run's goroutine

	mu     sync.Mutex
	want   Config
	status Status
	done   chan struct{} // closed when run exits; nil while run is not running
}

// New returns a Session with BFD turned off. Set starts it.
func New(o Options) *Session { return &Session{o: o, wakeup: make(chan struct{}, 1)} }

// Set turns BFD on or off, or changes its timers, and does not block. Turning BFD off sends
// AdminDown. When ctx is cancelled, the session stops without notifying the router, as in a crash.
// All calls must pass the same ctx.
func (s *Session) Set(ctx context.Context, c Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c == s.want {
		return
	}
	s.want = c
	if s.done == nil && c.enabled() {
		s.done = make(chan struct{})
		s.status = Status{protocol.Down, errNoPackets}
		go s.run(ctx)
	}
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// Wait blocks until the session's sockets are closed. That happens within a second after BFD is
// turned off, or immediately when the context is cancelled.
func (s *Session) Wait() {
	s.mu.Lock()
	done := s.done
	s.mu.Unlock()
	if done != nil {
		<-done
	}
}

// Status returns the current state.
func (s *Session) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Session) setStatus(status Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

func (s *Session) wanted() Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.want
}

// next returns the Config for the next iteration of run. If BFD is off or ctx is cancelled, it
// marks the session as stopped and returns false, and run must exit.
func (s *Session) next(ctx context.Context) (Config, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.want.enabled() && ctx.Err() == nil {
		return s.want, true
	}
	close(s.done)
	s.done = nil
	s.status = Status{}
	return Config{}, false
}

// run is the session's goroutine. It opens the sockets and exchanges packets with the router, and
// retries after errors, until BFD is turned off or ctx is cancelled.
func (s *Session) run(ctx context.Context) {
	var logged string
	for c, ok := s.next(ctx); ok; c, ok = s.next(ctx) {
		conn, err := s.dial(c.Local)
		if err == nil {
			err = newExchange(s, conn, c).run(ctx)
		}
		if err == nil {
			logged = ""
			continue
		}
		s.setStatus(Status{protocol.Down, err})
		if err.Error() != logged {
			logged = err.Error()
			s.o.Log.Warn("BFD is unavailable, will retry", "err", err)
		}
		select {
		case <-time.After(redialInterval):
		case <-s.wakeup:
		case <-ctx.Done():
		}
	}
}

// dial opens the session's sockets. It fails if another daemon has used the control port within
// portHoldDown.
func (s *Session) dial(local netip.Addr) (Conn, error) {
	conn, err := s.o.Dial(local, s.o.Remote)
	switch {
	case errors.Is(err, ErrPortInUse):
		s.holdDownEnd = time.Now().Add(portHoldDown)
	case err == nil && time.Now().Before(s.holdDownEnd):
		_ = conn.Close() // nothing was sent
		return nil, fmt.Errorf("UDP port %d is free again: BFD starts when it has been for a minute", controlPort)
	}
	return conn, err
}
