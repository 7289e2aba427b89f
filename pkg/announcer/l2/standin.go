package l2

import "time"

// A stand-in claims an address as an owner does, but gives the owner's MAC in
// ARP and NDP. The Ethernet source stays its own: switches would else learn the
// owner on the wrong port.

// sentFrom sets the Ethernet source of a frame.
func sentFrom(own mac, frame []byte) []byte {
	copy(frame[len(own):], own[:])
	return frame
}

// standsIn tells whether the claim is made for another machine.
func (c *claim) standsIn() bool { return c.owner.Load() != nil }

// target returns the MAC that clients are to send to, on a link whose own it is told.
func (c *claim) target(own mac) mac {
	if owner := c.owner.Load(); owner != nil {
		return *owner
	}
	return own
}

// answersProbes tells whether somebody who wants to take the address hears of this
// claim. A stand-in that yields may speak for a machine that has died.
func (c *claim) answersProbes() bool { return !c.standsIn() || c.announces() }

// retarget follows the owner's MAC of the announcement. If that changes, so
// does where clients send, and the claim is made anew.
func (c *claim) retarget(now time.Time) (changed bool) {
	var owner *mac
	if m, err := parseMAC(c.want.OwnerMACs[c.link.Name]); err == nil {
		owner = &m
	}
	was := c.owner.Load()
	if was == owner || was != nil && owner != nil && *was == *owner {
		return false
	}
	if c.mustAsk() {
		c.state.Store(silent)
	}
	c.owner.Store(owner)
	if c.begun {
		c.begin(now)
	}
	return true
}
