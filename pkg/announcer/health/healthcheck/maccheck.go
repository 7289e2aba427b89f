package healthcheck

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// maxOwnerMACs is how many MACs of one owner are checked.
const maxOwnerMACs = 4

// OwnerMAC is a MAC of an owner to which clients send. The owner's kernel answers ARP or NDP there
// for Address, which is an address of its Node.
type OwnerMAC struct {
	plan.Path
	Address netip.Addr
}

// ownerMACs returns the MACs of an owner that s.Node can probe. A link that other nodes do not hear
// is left out, because silence there says nothing about the owner.
func ownerMACs(s plan.Snapshot, owner string, verdicts []plan.Verdict) []OwnerMAC {
	node := slices.IndexFunc(s.Nodes, func(n plan.Node) bool { return n.Name == owner })
	if node < 0 {
		return nil
	}
	var out []OwnerMAC
	var last []string // most addresses have the same links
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

// addressOn returns the one among a Node's addresses that is in a link's subnet. Otherwise it
// returns one of IPv4, for which Linux answers on every link by default, or else an invalid one.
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

// MACCheck tests, by unicast ARP or NDP, whether a held machine still receives frames at one
// OwnerMAC. A link can fail, and a bond with fail_over_mac=active can change its MAC. No announcer
// is there to report that. A ForwardingCheck may miss it, because its answers can
// come by another link or MAC. While the owner has its announcer, MACCheck takes the baseline.
// The zero value is ready.
type MACCheck struct{ arp baselineCheck }

// Due tells whether it is time for a trial. held says whether the owner is held. The caller
// records the result before it calls Due again.
func (c *MACCheck) Due(now time.Time, held bool) bool {
	c.arp.setHeld(held)
	return !now.Before(c.arp.due)
}

// Record takes in whether a trial was answered, and schedules the next one. It tells whether the
// hold is to end. An unanswered trial of a held, proven owner is repeated at once.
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
