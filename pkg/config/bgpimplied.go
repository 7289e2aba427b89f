package config

import (
	"cmp"
	"time"
)

// ImpliedTimes are the defaults of the embedded backend for Services, on a peer without BFD. They
// stand beside the times of the Peer, which FRR and the control plane's address use. A field is 0
// where it does not apply, or where the document has a value of its own.
type ImpliedTimes struct {
	// HoldTime is offered first. Peer.HoldTime is offered if the router refuses it, and still says
	// how long the router may be silent.
	HoldTime time.Duration

	// GracefulRestart is as Peer.GracefulRestart, but an announcer that stops keeps its routes
	// only if its node stays.
	GracefulRestart time.Duration

	// RedialTime is the longest pause after a failed TCP connection. Peer.ConnectTime bounds the
	// pauses after all other failures.
	RedialTime time.Duration
}

const (
	// impliedHoldTime outlasts the stalls of a busy node, which 3 s does not.
	impliedHoldTime = 9 * time.Second

	// impliedRestartTime covers the replacement of a pod. It is also how long routes outlive an
	// announcer that never returns.
	impliedRestartTime = 30 * time.Second

	impliedRedialTime = 2 * time.Second
)

// OfferedHoldTime returns the hold time that an announcer offers first.
func (p Peer) OfferedHoldTime() time.Duration { return cmp.Or(p.Implied.HoldTime, p.HoldTime) }

// RestartTime returns the time of graceful restart that an announcer offers, or 0 for none.
func (p Peer) RestartTime() time.Duration {
	return cmp.Or(p.GracefulRestart, p.Implied.GracefulRestart)
}

// impliedTimes returns Peer.Implied for a peer of the embedded backend.
func impliedTimes(doc peerDoc, p Peer, detection Detection) ImpliedTimes {
	var t ImpliedTimes
	if p.BFD != nil {
		return t
	}
	// A slower detection says that nodes pause, and a pause must not cost them their routes.
	nodesPause := detection == VM || detection == LAN || detection == WAN
	if !p.HoldTimeWritten && !nodesPause {
		t.HoldTime = impliedHoldTime
	}
	if p.GracefulRestart == 0 && !p.DisableGracefulRestart {
		t.GracefulRestart = impliedRestartTime
	}
	if doc.connect.path == "" {
		t.RedialTime = impliedRedialTime
	}
	return t
}
