package links

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Grace is how long a removed address or route is still treated as present. Network managers remove
// and re-add them whenever they apply their configuration, as `netplan apply` does. That takes less
// than a second; the rest is a margin for busy hosts.
const Grace = 2 * time.Second

// graceAfterCarrier is how long an interface keeps its addresses and routes after its carrier has
// returned. Network managers remove them when the carrier goes: systemd-networkd at once, and
// NetworkManager after about 7 s. DHCP behind a port that is silent at first needs about 5 s to
// restore them.
const graceAfterCarrier = 10 * time.Second

// gracePeriods retains the removed addresses, routes and next hops of enabled interfaces. So an
// unplugged interface looks the same, whether or not the host has removed them, and the election
// cannot tell the two kinds of host apart. Only the carrier decides whether an interface is up.
type gracePeriods struct {
	addresses recent[netlink.Addr]
	routes    recent[netlink.Route]
	nextHops  recent[NextHop]
}

// extend returns r plus the removed addresses, routes and next hops that are in their grace period.
// It also returns when the first of them expires, or zero if none has an expiry yet. dropped
// contains the indices of the interfaces that went down since the last call.
func (g *gracePeriods) extend(r Dump, dropped map[int]bool, now time.Time) (Dump, time.Time) {
	links := map[int]*linkState{}
	for _, l := range r.Links {
		if a := l.Attrs(); a.RawFlags&unix.IFF_UP != 0 {
			links[a.Index] = &linkState{hasCarrier: isUp(a), dropped: dropped[a.Index], renumbered: map[int]bool{}, moved: map[itemID]bool{}}
		}
	}
	g.noteNewSubnets(links, r)
	g.noteMovedAddresses(links, r)

	r.Addresses = g.addresses.update(r.Addresses, addressID, links, now)
	r.Routes = g.routes.update(splitByInterface(r.Routes), routeID, links, now)
	r.NextHops = g.nextHops.update(r.NextHops, nextHopID, links, now)
	return r, earliest(g.addresses.expiry(), g.routes.expiry(), g.nextHops.expiry())
}

// markLapsed fills in Link.Lapsed in t, which must be built from the last result of extend.
func (g *gracePeriods) markLapsed(t *Table, now time.Time) {
	type linkIP struct {
		link int
		ip   netip.Addr
	}
	configured := map[linkIP]bool{} // the IPs that the kernel has, with any prefix length
	removed := map[int][]netip.Addr{}
	for _, item := range g.addresses {
		switch address, usable := usableAddress(item.value); {
		case !usable:
		case item.removed.IsZero():
			configured[linkIP{item.link, address.Addr()}] = true
		case item.inOutage(now):
			removed[item.link] = append(removed[item.link], address.Addr())
		}
	}
	for i := range t.Links {
		l := &t.Links[i]
		for _, ip := range removed[l.Index] {
			if !configured[linkIP{l.Index, ip}] {
				l.Lapsed = append(l.Lapsed, ip)
			}
		}
	}
}

// linkState contains the observations of an enabled interface that decide its grace periods.
type linkState struct {
	hasCarrier bool
	dropped    bool         // it has lost the carrier since the previous dump, perhaps only briefly
	renumbered map[int]bool // the IP families in which it has just got an address in a new subnet

	// replaced is true if another interface has an address that this one has lost, with a subnet.
	replaced bool

	// moved contains the lost addresses that another interface has as a single IP, such as a copy on lo.
	// That is no evidence against this interface's subnets and routes.
	moved map[itemID]bool
}

// noteNewSubnets records in links which interfaces have an address in r outside the subnets that
// they had so far. The cable is then probably in another VLAN, and the old addresses will not return.
func (g *gracePeriods) noteNewSubnets(links map[int]*linkState, r Dump) {
	known := subnetSet{}
	for _, item := range g.addresses {
		if prefix, ok := toPrefix(item.value.IPNet); ok {
			known.add(item.link, prefix)
		}
	}
	for _, item := range g.routes { // an address from DHCPv6 is a /128, and only a route has its subnet
		prefix, ok := toPrefix(item.value.Dst)
		if ok && prefix.Bits() > 0 && isOnLink(item.value, item.link) {
			known.add(item.link, prefix)
		}
	}
	for _, a := range r.Addresses {
		address, usable := usableAddress(a)
		if l := links[a.LinkIndex]; l != nil && usable && !known.contains(a.LinkIndex, address.Addr()) {
			l.renumbered[familyOf(address.Addr())] = true
		}
	}
}

// subnetSet contains subnets by the index of their interface, and by their prefix length. A lookup
// takes the same time with thousands of subnets, because they have only a few different lengths.
type subnetSet map[int]map[int]map[netip.Prefix]bool

func (s subnetSet) add(link int, prefix netip.Prefix) {
	if s[link] == nil {
		s[link] = map[int]map[netip.Prefix]bool{}
	}
	if s[link][prefix.Bits()] == nil {
		s[link][prefix.Bits()] = map[netip.Prefix]bool{}
	}
	s[link][prefix.Bits()][prefix.Masked()] = true
}

// contains reports whether ip is in a subnet of the interface with the index link.
func (s subnetSet) contains(link int, ip netip.Addr) bool {
	for bits, subnets := range s[link] {
		if prefix, err := ip.Prefix(bits); err == nil && subnets[prefix] {
			return true
		}
	}
	return false
}

// noteMovedAddresses records in links which interfaces have lost an address that another interface
// has in r. A copy on a virtual interface does not count, because kube-proxy and CNI plugins may put
// the Node's IP there.
func (g *gracePeriods) noteMovedAddresses(links map[int]*linkState, r Dump) {
	virtual := map[int]bool{}
	for _, l := range r.Links {
		virtual[l.Attrs().Index] = plan.IsVirtual(l.Attrs().Name)
	}
	holders := map[netip.Addr][]netlink.Addr{}
	for _, a := range r.Addresses {
		if address, usable := usableAddress(a); usable && !virtual[a.LinkIndex] {
			holders[address.Addr()] = append(holders[address.Addr()], a)
		}
	}
	for _, item := range g.addresses {
		address, _ := toPrefix(item.value.IPNet) // an invalid address has no holders
		current := holders[address.Addr()]
		stillHere := slices.ContainsFunc(current, func(a netlink.Addr) bool { return a.LinkIndex == item.link })
		switch l := links[item.link]; {
		case l == nil, len(current) == 0, stillHere:
		case slices.ContainsFunc(current, hasSubnet):
			l.replaced = true
		default:
			l.moved[item.itemID] = true
		}
	}
}

func hasSubnet(a netlink.Addr) bool {
	prefix, ok := toPrefix(a.IPNet)
	return ok && !prefix.IsSingleIP()
}

// splitByInterface replaces each multipath route with one route for each of its next hops, because
// each interface has its own grace periods.
func splitByInterface(routes []netlink.Route) []netlink.Route {
	out := make([]netlink.Route, 0, len(routes))
	for _, route := range routes {
		if len(route.MultiPath) == 0 {
			out = append(out, route)
		}
		for i, hop := range route.MultiPath {
			part := route
			part.LinkIndex = hop.LinkIndex
			part.MultiPath = route.MultiPath[i : i+1]
			out = append(out, part)
		}
	}
	return out
}

func addressID(a netlink.Addr) itemID {
	prefix, _ := toPrefix(a.IPNet) // the Table ignores an invalid address
	return itemID{a.LinkIndex, familyOf(prefix.Addr()), prefix.String()}
}

func routeID(r netlink.Route) itemID {
	return itemID{r.LinkIndex, r.Family, fmt.Sprint(r.Dst, r.Gw, r.Priority, len(r.MultiPath))}
}

func nextHopID(h NextHop) itemID {
	return itemID{h.LinkIndex, familyOf(h.Gateway), h.Gateway.String()}
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}
