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

// Cause says why a link never carries an announcement. Changing one is an API change.
type Cause string

// The causes.
const (
	Loopback    Cause = "Loopback"
	NotEthernet Cause = "NotEthernet" // no Ethernet frames, or no Ethernet address
	NoARP       Cause = "NoARP"       // it has the flag NOARP
	Enslaved    Cause = "Enslaved"    // member of a bond, bridge or team: its master has the address
	Virtual     Cause = "Virtual"     // of a container network or the like, and no advertisement names it
)

// Table is one reading of all links. It is immutable.
type Table struct {
	Links    []Link // by name
	LeftOut  map[string]Cause
	NextHops []netip.Addr    // of this node's routes, sorted: see nextHopsOf
	Subnets  []subnet.Subnet // of Links, in their order

	// Default4 and Default6: the main table has a default route, maybe by a link that is left out.
	Default4, Default6 bool
}

// Link is a link that may carry announcements, with its own addresses.
type Link struct {
	plan.Link
	Kind      string // as ip link names it
	MTU       int
	Addresses []netip.Addr
	Gateway   netip.Addr     // of its first default route; invalid without one
	OnLink    []netip.Prefix // reached by a route without a gateway, and not among Prefixes

	// Virtual: it is a bridge, or on one, that has neither a default route nor a port
	// that leads to another machine.
	Virtual bool
	VRF     bool // it is a member of one

	bonds []int // the indices of the bonds that it is, or is made of
}

// WithRoutes returns the link as the plan sees it: with OnLink among its Prefixes.
func (l Link) WithRoutes() plan.Link {
	if len(l.OnLink) > 0 {
		l.Prefixes = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(l.Prefixes, l.OnLink)), netip.Prefix.Compare))
	}
	return l.Link
}

// VRFLink returns the index of the link by which a neighbour is reached, if that is in
// a VRF, where the main routing table does not lead. Otherwise it returns 0.
func (t *Table) VRFLink(neighbour netip.Addr) int {
	index := 0
	for _, l := range t.Links {
		switch {
		case l.Virtual || !slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(neighbour) }):
		case !l.VRF:
			return 0
		case index == 0 && l.Up:
			index = l.Index
		}
	}
	return index
}

// reading is what the kernel has at one moment.
type reading struct {
	links     []netlink.Link
	addresses []netlink.Addr
	routes    []netlink.Route // see readRoutes
	nextHops  []netip.Addr    // each once
}

// readLinks asks the kernel for all links, with their addresses and routes.
func readLinks() (r reading, err error) {
	r.links, err = netlink.LinkList()
	if err != nil {
		return reading{}, fmt.Errorf("list interfaces: %w", err)
	}
	r.addresses, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return reading{}, fmt.Errorf("list addresses: %w", err)
	}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, hops, err := readRoutes(family)
		if err != nil {
			return reading{}, fmt.Errorf("list routes: %w", err)
		}
		r.routes = append(r.routes, routes...)
		r.nextHops = append(r.nextHops, hops...)
	}
	slices.SortFunc(r.nextHops, netip.Addr.Compare)
	r.nextHops = slices.Compact(r.nextHops)
	return r, nil
}

// table converts a reading into a Table, with its next hops and subnets.
func (r reading) table() *Table {
	t := newTable(r.links, r.addresses, r.routes)
	t.NextHops = slices.SortedFunc(slices.Values(r.nextHops), netip.Addr.Compare)
	for _, l := range t.Links {
		t.Subnets = append(t.Subnets, r.subnets(l)...)
	}
	t.Default4 = r.hasDefaultRoute(netlink.FAMILY_V4)
	t.Default6 = r.hasDefaultRoute(netlink.FAMILY_V6)
	return t
}

func (r reading) hasDefaultRoute(family int) bool {
	return slices.ContainsFunc(r.routes, func(route netlink.Route) bool { return route.Family == family && route.Dst == nil })
}

// newTable returns the links that can carry announcements, and the cause for each of the others.
func newTable(links []netlink.Link, addresses []netlink.Addr, routes []netlink.Route) *Table {
	t := &Table{LeftOut: map[string]Cause{}}
	stack := newStack(links)
	for _, l := range links {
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
		t.Links[i].addAddresses(addresses)
		t.Links[i].addRoutes(routes)
		stack.describe(&t.Links[i])
	}
	slices.SortFunc(t.Links, func(a, b Link) int { return cmp.Compare(a.Name, b.Name) })
	return t
}

// causeToLeaveOut returns the cause for which a link is left out, or nothing. master
// is the kind of the link that it is enslaved to: a VRF only groups links that
// keep their own addresses.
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

// isUp tells whether frames can pass. Drivers that keep no operational state
// (RFC 2863 unknown) still say whether there is a carrier.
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

// ownAddress returns an address with its length, and whether it is a usable one of the link.
// Link-local ones say nothing about what is reachable.
func (l *Link) ownAddress(a netlink.Addr) (netip.Prefix, bool) {
	prefix, ok := toPrefix(a.IPNet)
	usable := ok && !prefix.Addr().IsLinkLocalUnicast() && a.Flags&unix.IFA_F_DADFAILED == 0
	return prefix, usable && a.LinkIndex == l.Index
}

// addAddresses adds the link's own addresses and the subnets that they span.
func (l *Link) addAddresses(all []netlink.Addr) {
	for _, a := range all {
		prefix, ok := l.ownAddress(a)
		if !ok {
			continue
		}
		l.Addresses = append(l.Addresses, prefix.Addr())
		l.Prefixes = append(l.Prefixes, prefix.Masked())
		// Any other address may be temporary, or float between machines.
		isPrimary := !prefix.IsSingleIP() && a.Flags&unix.IFA_F_SECONDARY == 0
		if isPrimary && !l.Address.IsValid() {
			l.Address = prefix.Addr()
		}
	}
	slices.SortFunc(l.Addresses, netip.Addr.Compare)
	slices.SortFunc(l.Prefixes, netip.Prefix.Compare)
	l.Prefixes = slices.Compact(l.Prefixes)
}

// addRoutes derives the link's gateway, its on-link prefixes and its lowest metric from the routes.
// With the metric, an administrator says which of several links is meant to be used.
func (l *Link) addRoutes(all []netlink.Route) {
	first := true
	for _, r := range all {
		prefix, ok := toPrefix(r.Dst)
		isDefault := r.Dst == nil || (ok && prefix.Bits() == 0)
		isToSubnet := !isDefault && ok && !prefix.Addr().IsLinkLocalUnicast()
		isUseful := isDefault || isToSubnet
		if !isUseful || !leavesBy(r, l.Index) {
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

// leavesBy tells whether a unicast route leaves by the link.
func leavesBy(r netlink.Route, index int) bool {
	if r.Type != unix.RTN_UNICAST && r.Type != unix.RTN_UNSPEC {
		return false
	}
	return r.LinkIndex == index || slices.ContainsFunc(r.MultiPath, func(hop *netlink.NexthopInfo) bool {
		return hop.LinkIndex == index
	})
}

// toPrefix converts a net.IPNet, and keeps its host bits. It returns false for nil or an invalid one.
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
