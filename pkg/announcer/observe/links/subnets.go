package links

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// reportedSubnets returns the subnets from which the controller chooses, for pools that specify only
// the host part of their addresses. extended is the dump latest plus the remembered items.
//
// An unplugged interface contributes only the addresses that the kernel still has. No router can
// deprecate a remembered address, so it would keep a pool in a former IPv6 prefix for ever. The subnets
// that are left are marked, because they can look like a renumbered network.
func reportedSubnets(links []Link, latest, extended Dump) []subnet.Subnet {
	var out []subnet.Subnet
	for _, l := range links {
		addresses := extended.Addresses
		if !l.HasCarrier() {
			addresses = latest.Addresses
		}
		out = append(out, l.subnets(addresses, extended.Routes)...)
	}
	return out
}

// subnets returns l's subnets, derived from its share of the node's addresses and on-link routes.
func (l Link) subnets(addresses []netlink.Addr, routes []netlink.Route) []subnet.Subnet {
	if len(l.Addresses) == 0 {
		return nil
	}
	i := subnet.Interface{Name: l.Name, Virtual: l.Virtual, Unplugged: !l.HasCarrier()}
	for _, a := range addresses {
		if prefix, ok := l.ownAddress(a); ok {
			i.Addresses = append(i.Addresses, subnet.Address{Prefix: prefix, Deprecated: a.Flags&unix.IFA_F_DEPRECATED != 0})
		}
	}
	for _, route := range routes {
		prefix, ok := toPrefix(route.Dst)
		if ok && prefix.Bits() > 0 && isOnLink(route, l.Index) {
			i.OnLink = append(i.OnLink, prefix)
		}
	}
	return i.Subnets()
}

// isOnLink reports whether r is a single-path route without a gateway through the interface with
// the given index.
func isOnLink(r netlink.Route, index int) bool {
	return r.Gw == nil && len(r.MultiPath) == 0 && usesInterface(r, index)
}
