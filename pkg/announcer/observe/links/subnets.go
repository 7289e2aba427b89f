package links

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// subnets returns an interface's subnets, derived from its IPs and on-link routes. They are used by
// pools that specify only the host part of their addresses.
func (r Dump) subnets(l Link) []subnet.Subnet {
	if len(l.Addresses) == 0 {
		return nil
	}
	i := subnet.Interface{Name: l.Name, Virtual: l.Virtual}
	for _, a := range r.Addresses {
		if prefix, ok := l.ownAddress(a); ok {
			i.Addresses = append(i.Addresses, subnet.Address{Prefix: prefix, Deprecated: a.Flags&unix.IFA_F_DEPRECATED != 0})
		}
	}
	for _, route := range r.Routes {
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
