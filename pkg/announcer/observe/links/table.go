package links

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Cause is the reason why an interface is never used for announcements. Changing a value is an API
// change.
type Cause string

// The possible causes.
const (
	Loopback    Cause = "Loopback"
	NotEthernet Cause = "NotEthernet" // no Ethernet frames, or no Ethernet address
	NoARP       Cause = "NoARP"       // the NOARP flag is set
	Enslaved    Cause = "Enslaved"    // member of a bond, bridge or team: its master has the address
	Virtual     Cause = "Virtual"     // part of a container network or similar, and not named by an advertisement
)

// Table is an immutable snapshot of this node's network interfaces.
type Table struct {
	Links    []Link // sorted by name
	LeftOut  map[string]Cause
	NextHops []netip.Addr    // gateways of this node's routes, sorted; see nextHopsOf
	Subnets  []subnet.Subnet // subnets of Links, in the same order; see reportedSubnets

	// Default4 and Default6 are true if the main routing table has a default route in that family,
	// even through an interface in LeftOut.
	Default4, Default6 bool
}

// Link is a network interface that can carry announcements, with its own IPs.
type Link struct {
	plan.Link
	Kind      string // the type, as shown by "ip link"
	MTU       int
	Addresses []netip.Addr
	Gateway   netip.Addr     // gateway of the first default route; invalid if there is none
	OnLink    []netip.Prefix // reached by a route without a gateway, and not among Prefixes

	// Lapsed lists the Addresses that the host has removed after a carrier loss, and not yet restored.
	// DHCP may have given them to another host, so they must not be the source of a packet.
	Lapsed []netip.Addr

	// Virtual is true for a bridge, or an interface on top of a bridge, that has neither a default
	// route nor an uplink to other hosts.
	Virtual bool
	VRF     bool // the interface belongs to a VRF

	bonds []int // indices of the bonds at or beneath this interface
}

// WithRoutes returns l as a plan.Link whose Prefixes also include the destinations of its on-link
// routes.
func (l Link) WithRoutes() plan.Link {
	if len(l.OnLink) > 0 {
		l.Prefixes = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(l.Prefixes, l.OnLink)), netip.Prefix.Compare))
	}
	return l.Link
}

// VRFLink returns the index of an interface that is up, belongs to a VRF and has neighbour in its
// subnet. The main routing table does not reach such a neighbour. VRFLink returns 0 if there is no
// such interface, or if a connected interface outside any VRF is also in that subnet.
func (t *Table) VRFLink(neighbour netip.Addr) int {
	index := 0
	for _, l := range t.Links {
		switch {
		case l.Virtual || !slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(neighbour) }):
		case !l.VRF && l.HasCarrier():
			return 0
		case index == 0 && l.Up:
			index = l.Index
		}
	}
	return index
}

// Dump is one netlink dump of the interfaces, addresses and routes.
type Dump struct {
	Links     []netlink.Link
	Addresses []netlink.Addr
	Routes    []netlink.Route // see readRoutes
	NextHops  []NextHop       // without duplicates

	connectors map[int]connector // see readConnectors
}

// readLinks dumps all interfaces, their addresses and the relevant routes from the kernel.
func readLinks() (r Dump, err error) {
	r.Links, err = netlink.LinkList()
	if err != nil {
		return Dump{}, fmt.Errorf("list interfaces: %w", err)
	}
	r.connectors = readConnectors(r.Links)
	r.Addresses, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return Dump{}, fmt.Errorf("list addresses: %w", err)
	}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, hops, err := readRoutes(family)
		if err != nil {
			return Dump{}, fmt.Errorf("list routes: %w", err)
		}
		r.Routes = append(r.Routes, routes...)
		r.NextHops = append(r.NextHops, hops...)
	}
	slices.SortFunc(r.NextHops, NextHop.compare)
	r.NextHops = slices.Compact(r.NextHops)
	return r, nil
}

// table converts the netlink dump into a Table, including its next hops but not its subnets.
func (r Dump) table() *Table {
	t := newTable(r)
	for _, hop := range r.NextHops {
		t.NextHops = append(t.NextHops, hop.Gateway)
	}
	slices.SortFunc(t.NextHops, netip.Addr.Compare)
	t.NextHops = slices.Compact(t.NextHops)
	t.Default4 = r.hasDefaultRoute(netlink.FAMILY_V4)
	t.Default6 = r.hasDefaultRoute(netlink.FAMILY_V6)
	return t
}

func (r Dump) hasDefaultRoute(family int) bool {
	return slices.ContainsFunc(r.Routes, func(route netlink.Route) bool { return route.Family == family && route.Dst == nil })
}

// newTable builds a Table of the interfaces that can carry announcements, with their addresses and
// routes. All other interfaces are listed in LeftOut, with the reason.
func newTable(r Dump) *Table {
	t := &Table{LeftOut: map[string]Cause{}}
	stack := newStack(r.Links, r.connectors)
	for _, l := range r.Links {
		attrs := l.Attrs()
		if cause := causeToLeaveOut(attrs, stack.kind(attrs.MasterIndex)); cause != "" {
			t.LeftOut[attrs.Name] = cause
			continue
		}
		t.Links = append(t.Links, Link{Kind: l.Type(), MTU: attrs.MTU, Link: plan.Link{
			Name:  attrs.Name,
			Index: attrs.Index,
			MAC:   attrs.HardwareAddr.String(),
			Up:    isUp(attrs),
		}})
	}
	for i := range t.Links {
		t.Links[i].addAddresses(r.Addresses)
		t.Links[i].addRoutes(r.Routes)
		stack.describe(&t.Links[i])
	}
	slices.SortFunc(t.Links, func(a, b Link) int { return cmp.Compare(a.Name, b.Name) })
	return t
}

// causeToLeaveOut returns the reason why an interface cannot carry ARP or NDP announcements, or ""
// if it can. master is the type of its master device, if any. Members of a VRF are usable, because
// they keep their own addresses.
func causeToLeaveOut(attrs *netlink.LinkAttrs, master string) Cause {
	switch {
	case attrs.RawFlags&unix.IFF_LOOPBACK != 0:
		return Loopback
	case attrs.EncapType != "ether", len(attrs.HardwareAddr) != 6, bytes.Equal(attrs.HardwareAddr, make([]byte, 6)):
		return NotEthernet
	case attrs.RawFlags&unix.IFF_NOARP != 0:
		return NoARP
	case attrs.MasterIndex != 0 && master != "vrf":
		return Enslaved
	default:
		return ""
	}
}

// isUp reports whether an interface is administratively and operationally up. For drivers without
// an operational state ("unknown" in RFC 2863), it uses the carrier flag.
func isUp(attrs *netlink.LinkAttrs) bool {
	if attrs.RawFlags&unix.IFF_UP == 0 {
		return false
	}
	switch attrs.OperState {
	case netlink.OperUp:
		return true
	case netlink.OperUnknown:
		return attrs.RawFlags&unix.IFF_LOWER_UP != 0
	default:
		return false
	}
}

// usableAddress returns a's IP with its prefix length, and reports whether it is usable. Addresses
// that failed duplicate address detection are not usable. Neither are link-local addresses, which
// identify no subnet.
func usableAddress(a netlink.Addr) (netip.Prefix, bool) {
	prefix, ok := toPrefix(a.IPNet)
	return prefix, ok && !prefix.Addr().IsLinkLocalUnicast() && a.Flags&unix.IFA_F_DADFAILED == 0
}

// ownAddress returns a's IP with its prefix length, and reports whether it is a usable address of l.
func (l *Link) ownAddress(a netlink.Addr) (netip.Prefix, bool) {
	prefix, usable := usableAddress(a)
	return prefix, usable && a.LinkIndex == l.Index
}

// addAddresses picks l's usable IPs from all of the node's addresses, and records them in l with
// their subnets and the primary IP.
func (l *Link) addAddresses(all []netlink.Addr) {
	for _, a := range all {
		prefix, ok := l.ownAddress(a)
		if !ok {
			continue
		}
		l.Addresses = append(l.Addresses, prefix.Addr())
		l.Prefixes = append(l.Prefixes, prefix.Masked())
		// Any other address may be temporary, or float between hosts.
		isPrimary := !prefix.IsSingleIP() && a.Flags&unix.IFA_F_SECONDARY == 0
		if isPrimary && !l.Address.IsValid() {
			l.Address = prefix.Addr()
		}
	}
	slices.SortFunc(l.Addresses, netip.Addr.Compare)
	slices.SortFunc(l.Prefixes, netip.Prefix.Compare)
	l.Prefixes = slices.Compact(l.Prefixes)
}

// addRoutes sets l's default gateway, on-link prefixes and lowest metric from the routes that use
// this interface. The metric shows which of several interfaces the administrator prefers.
func (l *Link) addRoutes(all []netlink.Route) {
	first := true
	for _, r := range all {
		prefix, ok := toPrefix(r.Dst)
		isDefault := r.Dst == nil || (ok && prefix.Bits() == 0)
		isToSubnet := !isDefault && ok && !prefix.Addr().IsLinkLocalUnicast()
		isUseful := isDefault || isToSubnet
		if !isUseful || !usesInterface(r, l.Index) {
			continue
		}
		if isDefault {
			l.Default = true
			gateway, hasGateway := netip.AddrFromSlice(r.Gw)
			if hasGateway && !l.Gateway.IsValid() {
				l.Gateway = gateway.Unmap()
			}
		}
		isOnLinkSubnet := isToSubnet && isOnLink(r, l.Index) && !prefix.Addr().IsMulticast()
		if isOnLinkSubnet && !slices.Contains(l.Prefixes, prefix) {
			l.OnLink = append(l.OnLink, prefix)
		}
		if first || r.Priority < l.Metric {
			l.Metric = r.Priority
			first = false
		}
	}
}

// usesInterface reports whether r is a unicast route with a next hop on the interface with the
// given index.
func usesInterface(r netlink.Route, index int) bool {
	if r.Type != unix.RTN_UNICAST && r.Type != unix.RTN_UNSPEC {
		return false
	}
	return r.LinkIndex == index || slices.ContainsFunc(r.MultiPath, func(hop *netlink.NexthopInfo) bool {
		return hop.LinkIndex == index
	})
}

// toPrefix converts n to a netip.Prefix, keeping its host bits. It returns false if n is nil or
// invalid.
func toPrefix(n *net.IPNet) (netip.Prefix, bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	address, ok := netip.AddrFromSlice(n.IP)
	if !ok {
		return netip.Prefix{}, false
	}
	address = address.Unmap()
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(address, min(bits, address.BitLen())), true
}
