package l2

import "net/netip"

// A stand-in (proxy ARP) responds for an IP on behalf of its owner, with the owner's MAC in the ARP
// or NDP payload. The Ethernet source stays the stand-in's own MAC, or switches would learn the
// owner's MAC on the wrong port.

// sentFrom overwrites the Ethernet source of frame with own, and returns frame.
func sentFrom(own mac, frame []byte) []byte {
	copy(frame[len(own):], own[:])
	return frame
}

// standsIn reports whether this node responds for the IP with another node's MAC (proxy ARP).
func (c *claim) standsIn() bool { return c.ownerMAC.Load() != nil }

// classifyStandIn classifies a frame in which another node, sender, maps address to this node's MAC
// (proxy ARP). The frame is ignored, unless this node is itself a stand-in for address. That is a
// split brain, in which the two nodes direct clients to different owners, and the result reports
// it.
func (t *lookupTable) classifyStandIn(sender mac, address netip.Addr, announced bool) frameResult {
	if c := t.claims[address]; c != nil && c.standsIn() {
		return frameResult{cause: OwnFrame, seen: c, by: t.mac, announced: announced, standIn: sender}
	}
	return frameResult{cause: OwnFrame}
}

// targetMAC returns the MAC to which clients should send the IP's traffic: the owner's MAC if this
// node is a stand-in (proxy ARP), and otherwise own, the interface's MAC.
func (c *claim) targetMAC(own mac) mac {
	if owner := c.ownerMAC.Load(); owner != nil {
		return *owner
	}
	return own
}

// replyMAC returns the MAC to put in ARP or NDP replies, given the interface's MAC own. That is
// normally targetMAC. While the claim probes before changing its MAC, it is the previous MAC,
// because no other node may be responding meanwhile.
func (c *claim) replyMAC(own mac) mac {
	if former := c.formerMAC.Load(); former != nil {
		return *former
	}
	return c.targetMAC(own)
}

// wantedOwnerMAC returns the owner's MAC if c.want makes this node a stand-in (proxy ARP) on the
// claim's interface, and nil otherwise.
func (c *claim) wantedOwnerMAC() *mac {
	text, ok := c.want.OwnerMACs[c.link.Name]
	if !ok || !c.want.Action.StandsIn() {
		return nil
	}
	owner, err := parseMAC(text)
	if err != nil {
		return nil
	}
	return &owner
}

// sameMAC reports whether two MACs are equal, or both nil.
func sameMAC(a, b *mac) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
