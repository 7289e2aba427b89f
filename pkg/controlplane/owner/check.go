package owner

import "time"

// Check is the result of connecting to the VIP as a client. Its numeric values are part of the
// gossip protocol.
type Check uint8

// The possible results of a check.
const (
	Unchecked Check = iota
	Works
	Refused     // no connection, but a TCP reset or a ping reply
	Silent      // no response at all, possibly because of a firewall
	Unreachable // no response, and the VIP has worked before or ARP or NDP fails too
)

const (
	// minFailedPeerChecks is how many peers must find the VIP Unreachable before the active host is
	// suspected. With a single report, either side could be the one that is cut off.
	minFailedPeerChecks = 2

	// CheckInterval is the longest time between the starts of two checks.
	CheckInterval = 2 * time.Second

	// confirmDelay is how long a suspicion must last. It gives every host time for another check.
	confirmDelay = CheckInterval + 500*time.Millisecond
)

// Cutoff detects that this host is cut off from a VIP's network although its interface has a
// carrier, for example because the switch port was removed from its VLAN.
type Cutoff struct {
	Family int

	cutOff    bool      // the current result
	suspected time.Time // when the checks began to implicate this host; zero if they do not
}

// Step evaluates all hosts' connection checks of the VIP, and reports whether this host is cut off
// from the VIP's network. A true result persists until a check gets a response, even after the VIP
// has moved. hasClients reports whether a remote client has just reached the VIP on this host,
// which overrides the peers' failed checks.
func (c *Cutoff) Step(now time.Time, self Machine, v View, hasClients func() bool) bool {
	active := v.Leads(self)
	own := self.Check[c.Family]
	answered, unreachable := c.count(v, max(self.Term, v.Term()))
	// The active host is suspect if no peer reaches it. Any other host is suspect if it cannot
	// reach the VIP while a peer can.
	suspect := active && answered == 0 && unreachable >= minFailedPeerChecks
	refuted := active && answered > 0
	if !active {
		suspect = answered > 0 && own == Unreachable
		refuted = own == Works || own == Refused
	}
	switch {
	case refuted:
		c.cutOff = false
		c.suspected = time.Time{}
	case !suspect:
		c.suspected = time.Time{}
	case c.suspected.IsZero():
		c.suspected = now
	case now.Sub(c.suspected) >= confirmDelay:
		c.cutOff = !active || !hasClients()
		c.suspected = now
	}
	return c.cutOff
}

// count returns how many of the other standby hosts got a response from the VIP, and how many found
// it Unreachable. It counts only checks made during the given election term.
func (c *Cutoff) count(v View, term uint32) (answered, unreachable int) {
	for _, m := range v.Others {
		if m.Term > 0 || m.CheckedTerm != term {
			continue
		}
		switch m.Check[c.Family] {
		case Works, Refused:
			answered++
		case Unreachable:
			unreachable++
		}
	}
	return answered, unreachable
}
