package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
)

// HostParts contains a pool's host parts (addresses without a network prefix) of one family, and
// the subnet that completes them. The resulting addresses are included in the pool's Ranges.
type HostParts struct {
	Family   Family
	Ranges   []netipx.IPRange // hostParts minus exclude, such as ::100-::1ff
	Selector SubnetSelector

	// Subnet is invalid until the controller has chosen a subnet. Former lists the pool's previous
	// subnets, most recent first.
	Subnet netip.Prefix
	Former []netip.Prefix

	// Waiting explains why there is no Subnet, or why the pool cannot move to a new subnet. It is
	// set by WithWaiting, not by the user.
	Waiting string
}

// SubnetSelector restricts which of the nodes' subnets a pool may use for one family. The zero
// value selects by the Nodes' InternalIPs.
type SubnetSelector struct {
	Interface string // a name or a glob
	Within    netip.Prefix
}

// IsHostPart reports whether addr has no network prefix, that is, lies in 0.0.0.0/8 or ::/64.
func IsHostPart(addr netip.Addr) bool {
	if addr.Is4() {
		return addr.As4()[0] == 0
	}
	high, _ := halves(addr)
	return addr.IsValid() && high == 0
}

// Contains reports whether hostPart is listed in the pool and not excluded.
func (h HostParts) Contains(hostPart netip.Addr) bool { return contains(h.Ranges, hostPart) }

// Address combines hostPart with the pool's current subnet. The result is invalid if no subnet has
// been chosen yet.
func (h HostParts) Address(hostPart netip.Addr) netip.Addr {
	if !h.Subnet.IsValid() {
		return netip.Addr{}
	}
	return inSubnet(h.Subnet, hostPart)
}

// Renumbered maps addr from one of the pool's former subnets to the address with the same host part
// in the current subnet. The result is invalid if addr is in no former subnet, or its host part is
// not in the pool.
func (h HostParts) Renumbered(addr netip.Addr) netip.Addr {
	for _, former := range h.Former {
		if former.Contains(addr) && h.Contains(hostPartOf(former, addr)) {
			return h.Address(hostPartOf(former, addr))
		}
	}
	return netip.Addr{}
}

// String returns a description such as "host parts ::100-::1ff in 2001:db8:1::/64".
func (h HostParts) String() string {
	var ranges []string
	for _, r := range h.Ranges {
		ranges = append(ranges, formatRange(r))
	}
	subnet := "a subnet that is not known yet"
	if h.Subnet.IsValid() {
		subnet = h.Subnet.String()
	}
	return fmt.Sprintf("host parts %s in %s", strings.Join(ranges, ", "), subnet)
}

// HostPartsOf returns the pool's host parts of a family, and whether it has any.
func (p Pool) HostPartsOf(f Family) (HostParts, bool) {
	for _, h := range p.HostParts {
		if h.Family == f {
			return h, true
		}
	}
	return HostParts{}, false
}

// HasHostParts reports whether any pool sets hostParts, and so depends on the nodes' subnet.
func (c Config) HasHostParts() bool {
	return slices.ContainsFunc(c.Pools, func(p Pool) bool { return len(p.HostParts) > 0 })
}

// WithWaiting returns a copy of c with each HostParts.Waiting set by why, which returns the reason
// that a pool is waiting for a subnet, or "".
func (c Config) WithWaiting(why func(pool string, f Family) string) Config {
	c.Pools = slices.Clone(c.Pools)
	for i := range c.Pools {
		p := &c.Pools[i]
		p.HostParts = slices.Clone(p.HostParts)
		for j, h := range p.HostParts {
			p.HostParts[j].Waiting = why(p.Name, h.Family)
		}
	}
	return c
}

// inSubnet combines the network bits of subnet with hostPart, which must fit in the subnet.
func inSubnet(subnet netip.Prefix, hostPart netip.Addr) netip.Addr {
	bytes := subnet.Masked().Addr().AsSlice()
	for i, b := range hostPart.AsSlice() {
		bytes[i] |= b
	}
	addr, _ := netip.AddrFromSlice(bytes)
	return addr
}

// hostPartOf clears the network bits of addr, which must be in subnet.
func hostPartOf(subnet netip.Prefix, addr netip.Addr) netip.Addr {
	bytes := addr.AsSlice()
	for i, b := range subnet.Masked().Addr().AsSlice() {
		bytes[i] &^= b
	}
	hostPart, _ := netip.AddrFromSlice(bytes)
	return hostPart
}

// lastHostPart returns the highest usable host part in subnet, excluding the IPv4 broadcast
// address.
func lastHostPart(subnet netip.Prefix) netip.Addr {
	last := netipx.PrefixLastIP(subnet)
	hasBroadcast := last.Is4() && subnet.Bits() < 31 // RFC 3021
	if hasBroadcast {
		last = last.Prev()
	}
	return hostPartOf(subnet, last)
}
