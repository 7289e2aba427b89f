package healthcheck

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// maxOwnerMACs is how many MACs of one owner are checked.
const maxOwnerMACs = 4

// An OwnerMAC is a MAC at which an owner receives client traffic. Address is one of the owner's
// Node addresses, for which its kernel responds to ARP or NDP at that MAC.
type OwnerMAC struct {
	plan.Path
	Address netip.Addr
}

// ownerMACs returns up to maxOwnerMACs of owner's MACs that s.Node can probe. It skips local
// interfaces that other nodes cannot reach, because a timeout there proves nothing about the owner.
func ownerMACs(s plan.Snapshot, owner string, verdicts []plan.Verdict) []OwnerMAC {
	node := slices.IndexFunc(s.Nodes, func(n plan.Node) bool { return n.Name == owner })
	if node < 0 {
		return nil
	}
	var out []OwnerMAC
	var last []string // most IPs use the same interfaces
	for i := range verdicts {
		v := &verdicts[i]
		if v.Owner != owner || slices.Equal(v.OwnerLinks, last) {
			continue
		}
		last = v.OwnerLinks
		for _, path := range v.Paths() {
			known := slices.ContainsFunc(out, func(o OwnerMAC) bool { return o.MAC == path.MAC && o.Link.Index == path.Link.Index })
			address := addressOn(path.Link, s.Nodes[node].Addresses)
			canProbe := address.IsValid() && !path.Link.Unheard
			isWanted := !known && len(out) < maxOwnerMACs
			if canProbe && isWanted {
				out = append(out, OwnerMAC{path, address})
			}
		}
	}
	return out
}

// addressOn returns the first of a Node's addresses that is in a subnet of l. It falls back to the
// first IPv4 address, for which Linux by default responds to ARP on every interface, and then to
// the zero Addr.
func addressOn(l plan.Link, addresses []netip.Addr) netip.Addr {
	inSubnet := func(a netip.Addr) bool {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
	}
	for _, fits := range []func(netip.Addr) bool{inSubnet, netip.Addr.Is4} {
		if i := slices.IndexFunc(addresses, fits); i >= 0 {
			return addresses[i]
		}
	}
	return netip.Addr{}
}

// A MACCheck uses unicast ARP or NDP to test whether a node whose announcer is down still receives
// frames at one OwnerMAC. An interface can fail, and a bond with fail_over_mac=active can change
// its MAC, with no announcer there to report it. A ForwardingCheck may miss that, because its
// probes can succeed through another interface or MAC. While the announcer runs, the check takes
// the baseline. The zero value is ready to use.
type MACCheck struct{ arp baselineCheck }

// Due reports whether it is time for the next probe round. held is true if the owner's announcer is
// down. The caller must record the round's result before it calls Due again.
func (c *MACCheck) Due(now time.Time, held bool) bool {
	c.arp.setHeld(held)
	return !now.Before(c.arp.due)
}

// Record applies the result of a probe round, and schedules the next round. It returns true if the
// owner's IPs must fail over: its announcer is down, and a MAC that used to reply has failed
// several rounds. Each such failed round is repeated at once.
func (c *MACCheck) Record(now time.Time, answered bool) (ends bool) {
	c.arp.record(answered)
	switch state := c.arp.state; {
	case answered && state == heldProven:
		c.arp.due = now.Add(heldInterval)
	case answered:
		c.arp.due = now.Add(maxBaselineInterval) // ForwardingCheck.ForwardsVia covers an outdated baseline
	case state != heldProven && state != failed:
		c.arp.due = now.Add(c.arp.retryDelay())
	}
	return c.arp.state == failed
}
