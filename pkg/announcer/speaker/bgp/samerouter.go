package bgp

import (
	"net/netip"
	"time"
)

// Most routers accept one session from each source address, whichever of their own addresses it
// connects to. They take a second connection for a graceful restart, and close the first (RFC 4724,
// section 4.2). If a peer moves to another address of its router, the removed peer must therefore
// not reconnect to withdraw its routes: it would end the session that has replaced them.
//
// Only the OPEN shows that two addresses belong to one router. The new peer does not wait for the
// removed peer, because a different router should get the routes before they are withdrawn.

// sessionKey is equal for sessions that a router cannot distinguish.
type sessionKey struct {
	source   netip.Addr
	routerID netip.Addr
	asn      uint32 // a router ID is unique only within its AS (RFC 6286)
}

// succession describes whether a current peer has taken over the router of a removed peer.
type succession int

const (
	noSuccessor       succession = iota // the removed peer must withdraw its routes itself
	possibleSuccessor                   // a new peer is about to receive its router's OPEN
	knownSuccessor                      // another peer's session replaces the routes
)

// succeeds compares p with a removed peer, which has the given key and last lost a session at lost.
// A new peer whose router does not respond delays the removed peer for only one connectTimeout.
func (p *peer) succeeds(key sessionKey, lost time.Time) succession {
	p.mu.Lock()
	defer p.mu.Unlock()
	// A router without a configured ID may change its ID when it gets the new address.
	evicted := !lost.Before(p.created) && lost.Sub(p.created) < connectTimeout
	if evicted {
		key.routerID = p.key.routerID
	}
	switch {
	case p.idle():
		return noSuccessor
	case p.key == key:
		return knownSuccessor
	case p.key == sessionKey{} && time.Since(p.created) < connectTimeout:
		return possibleSuccessor
	}
	return noSuccessor
}

// recordKey stores the key of the current connection, after the router's OPEN has arrived.
func (p *peer) recordKey(agreed negotiated) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = sessionKey{p.state.Local, agreed.routerID, agreed.asn}
}

// yieldToSuccessor reports whether p is removed, and must skip its next connection attempt in favour
// of another peer. In that case it stops p from reconnecting, or waits briefly for that peer's OPEN.
func (p *peer) yieldToSuccessor(current []*peer) bool {
	p.mu.Lock()
	how, key, lost := p.stopReason, p.key, p.state.LastLoss.Time
	p.mu.Unlock()
	if how != removed || key == (sessionKey{}) {
		return false
	}
	strongest := noSuccessor
	for _, other := range current {
		strongest = max(strongest, other.succeeds(key, lost))
	}
	switch strongest {
	case knownSuccessor:
		p.end(replaced)
	case possibleSuccessor:
		p.wait(time.After(resumeInterval))
	case noSuccessor:
		return false
	}
	return true
}
