package bgp

import (
	"errors"
	"net/netip"
	"syscall"
	"time"
)

// A Refusal names a default behaviour that a router has refused. The node avoids that default until
// its next graceful shutdown of the session. The values are part of file names, so changing one is
// an API change.
type Refusal string

const (
	// HoldTimeRefused means that the router has rejected the implied hold time. If the next
	// announcer offered it again, FRR would reject it and drop the routes that it has kept.
	HoldTimeRefused Refusal = "hold-time-refused"

	// ReconnectRefused means that the router refused connections for the whole short restart time
	// after this node closed a session. Every session then offers the long restart time, so that a
	// planned restart needs no second session.
	ReconnectRefused Refusal = "reconnect-refused"
)

// Refusals stores the routers' refusals for the next announcer. Implementations must be safe for
// concurrent use.
type Refusals interface {
	Has(router netip.Addr, kind Refusal) bool
	Set(router netip.Addr, kind Refusal, refused bool)
}

// loadRefusals fills p.refused with the defaults that the router has refused in the past, as stored
// by an earlier peer or announcer.
func (p *peer) loadRefusals() {
	p.refused = map[Refusal]bool{}
	if p.o.Refusals == nil {
		return
	}
	for _, kind := range []Refusal{HoldTimeRefused, ReconnectRefused} {
		p.refused[kind] = p.o.Refusals.Has(p.router(), kind)
	}
}

// setRefused records whether the router refuses the default named by kind, and persists a change
// for the next announcer.
func (p *peer) setRefused(kind Refusal, refused bool) {
	if p.o.Refusals != nil && refused != p.refused[kind] {
		p.o.Refusals.Set(p.router(), kind, refused)
	}
	p.refused[kind] = refused
}

// forgetRefusals clears the router's recorded refusals, so that the next session tries the defaults
// again. It is called after a graceful shutdown: the router then has no routes to lose, and its
// configuration may have changed.
func (p *peer) forgetRefusals() {
	for kind := range p.refused {
		p.setRefused(kind, false)
	}
}

// refusalSlack is how much shorter than the short restart time a refusalStreak may be. The last
// attempt can begin up to resumeInterval before that time ends, and later on a busy node.
const refusalSlack = time.Second

// A refusalStreak is a series of consecutive reconnect attempts during a graceful restart that the
// router has refused. It records when the attempts began rather than when they failed, because a
// stalled announcer notices a refusal late.
type refusalStreak struct {
	first, last time.Time // zero if the streak is empty
}

// after returns the streak updated for a reconnect attempt that started at began and failed with
// err. A refusal by the router extends the streak, an aborted attempt leaves it unchanged, and any
// other error resets it.
func (s refusalStreak) after(began time.Time, err error) refusalStreak {
	switch {
	case errors.Is(err, errShutdown): // this side aborted the attempt
		return s
	case !isRefusal(err):
		return refusalStreak{}
	case s.first.IsZero():
		return refusalStreak{began, began}
	}
	return refusalStreak{s.first, began}
}

// isRefusal reports whether err means that the router has actively refused a connection: with a TCP
// reset, by closing it, or with a NOTIFICATION. A timeout or an unreachable host is not a refusal.
//
// A router whose BGP daemon is down sends resets too. But a streak must begin right after this node
// closed an established session, when the daemon was still running.
func isRefusal(err error) bool {
	for _, refusal := range []error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, errHungUp} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return errors.As(err, new(rejectionError))
}

// attempt connects to the router once, runs the session, and returns why it failed or ended. During
// a graceful restart, it also tracks refused reconnects in p.refusedAttempts.
func (p *peer) attempt() error {
	began, resuming := time.Now(), p.mustResume()
	p.establishedAt = time.Time{}
	err := p.connect()
	switch {
	case !p.establishedAt.IsZero():
		p.refusedAttempts = refusalStreak{}
	case resuming:
		p.refusedAttempts = p.refusedAttempts.after(began, err)
	}
	return err
}

// checkReconnectRefused evaluates the reconnect attempts of a graceful restart once their deadline
// has passed. If the router refused every attempt for the whole short restart time, it records
// ReconnectRefused, so that later sessions offer the long restart time.
func (p *peer) checkReconnectRefused() {
	if p.mustResume() {
		return
	}
	refusedFor := p.refusedAttempts.last.Sub(p.refusedAttempts.first)
	p.refusedAttempts = refusalStreak{}
	w, _ := p.wanted()
	short, long := w.Peer.UnplannedRestartTime(), w.Peer.RestartTime()
	if short == long || p.refused[ReconnectRefused] || refusedFor < short-refusalSlack {
		return
	}
	p.setRefused(ReconnectRefused, true)
	p.o.Log.Warn("BGP router refused to reconnect until it dropped the routes, offering a longer restart time from now on",
		"peer", p.name(), "gracefulRestart", long)
}
