package bgp

import (
	"cmp"
	"errors"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file tracks how long a router retains our routes without a session (graceful restart, RFC
// 4724).
//
// A router retains them for the restart time of the last OPEN, regardless of why the connection
// ended. A session with implied timers therefore offers a short restart time, which suits a crash.
// For a planned restart, the announcer closes that session, opens another with a long restart time,
// and closes that too. A router that refuses the second session is offered the long time in every
// session: see ReconnectRefused.

const (
	// minSessionAge is how long a session must stay open after its End-of-RIB before it may close
	// for a restart. FRR discards unprocessed messages when a connection ends, and a second restart
	// deletes the routes that are still stale from the first (RFC 4724, section 4.2).
	minSessionAge = time.Second

	// After closing a session for a restart, the peer redials every resumeInterval. It gives up
	// after the restart time or resumeTimeout, whichever is shorter.
	resumeInterval = 250 * time.Millisecond
	resumeTimeout  = 10 * time.Second
)

// errClosedForRestart means that this side has closed the session so that the router keeps the
// routes.
var errClosedForRestart = errors.New("session closed for a restart")

// keptUntil returns the latest time until which a router may retain our routes, if this node saw
// the session go down at down. restart is 0 without graceful restart. It counts from when the
// router notices the failure, which is up to one hold time later if a cable was cut.
func keptUntil(down time.Time, restart, hold time.Duration) time.Time {
	if restart == 0 {
		return down
	}
	return down.Add(hold + restart)
}

// earlierRoutesKeptUntil returns the time until which the router of w may retain routes from a
// previous announcer on this node. atStart is true if the peer is in this announcer's first
// configuration.
func earlierRoutesKeptUntil(now time.Time, w plan.Peering, atStart bool) time.Time {
	restart := w.Peer.RestartTime()
	if !atStart || w.Leaving == plan.ExcludeLabel {
		// A newly added peer has had no session, and neither have most excluded nodes. Attempts to
		// withdraw their routes would only show up as failures.
		restart = w.Peer.GracefulRestart
	}
	return keptUntil(now, restart, w.Peer.OfferedHoldTime())
}

// sessionEnded records how long the router may retain the routes of a session that ended with err.
// If the session was closed for a graceful restart that needs another session, it also sets the
// deadline for reconnecting.
func (p *peer) sessionEnded(agreed negotiated, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.resumeBy = time.Time{}
	if errors.Is(err, errShutdown) {
		p.routesKeptUntil = now
		return
	}
	p.routesKeptUntil = keptUntil(now, agreed.restart, cmp.Or(agreed.hold, p.config.HoldTime))
	needsLongerTime := p.stopReason == restarting && agreed.restart < p.want.Peer.RestartTime()
	if errors.Is(err, errClosedForRestart) && (p.stopReason == edited || needsLongerTime) {
		p.resumeBy = now.Add(min(agreed.restart, resumeTimeout))
	}
}

// inherit takes over the graceful restart deadlines of old, a finished peer with the same router:
// how long the router retains routes, and by when to reconnect. In each case the later time wins.
// It also takes over the key, which identifies the router that retains the routes.
func (p *peer) inherit(old *peer) {
	old.mu.Lock()
	kept, resumeBy, key := old.routesKeptUntil, old.resumeBy, old.key
	old.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = cmp.Or(p.key, key)
	if kept.After(p.routesKeptUntil) {
		p.routesKeptUntil = kept
	}
	if resumeBy.After(p.resumeBy) {
		p.resumeBy = resumeBy
	}
}

// routerKeepsRoutes reports whether the router may still retain routes of an earlier session. The
// caller must hold p.mu.
func (p *peer) routerKeepsRoutes() bool { return time.Now().Before(p.routesKeptUntil) }

// resuming reports whether this announcer has closed a session for a graceful restart, and the
// deadline for reconnecting has not passed yet. The caller must hold p.mu.
func (p *peer) resuming() bool { return time.Now().Before(p.resumeBy) }

// mustResume reports whether the peer still has to reconnect, and has time to, after closing a
// session for a graceful restart. Unlike resuming, it locks p.mu.
func (p *peer) mustResume() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resuming()
}

// pauseToResume waits briefly after a reconnect during a graceful restart has failed with err, and
// reports whether there is time for another attempt. Outside such a restart it returns false
// immediately. It logs nothing, because many routers refuse connections for a moment after a close.
func (p *peer) pauseToResume(err error) bool {
	if !p.mustResume() {
		return false
	}
	p.enter(Idle, err.Error())
	p.wait(time.After(Jitter(resumeInterval)))
	return p.mustResume()
}

// canRestart reports whether a graceful restart is possible now: the router would retain the routes
// if the announcer stopped, and this node is not withdrawing them.
func (p *peer) canRestart() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return (p.state.Restarting || p.resuming()) && p.want.Leaving == ""
}

// restartsAs reports whether the router would treat a new session with the settings next as a
// graceful restart of the current session, and so retain the routes in between.
func (p *peer) restartsAs(next config.Peer) bool {
	s := p.session()
	sameRouterAS := next.Internal() == s.Internal && (next.Kind != config.ByNumber || next.ASN == s.ASN)
	sameSource := next.SourceAddress == p.config.SourceAddress || next.SourceAddress == s.Local
	return s.Restarting && sameRouterAS && next.LocalASN == s.LocalASN && sameSource
}
