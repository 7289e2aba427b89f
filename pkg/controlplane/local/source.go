package local

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A connection to a local IP gets that same IP as its source, so a connection that is still being
// opened cannot follow the VIP to another host. The route in this file gives such connections a
// different source. The route does not expire, so it is installed only during a handover, and a new
// process removes any leftover.

func (a *Address) route(protocol netlink.RouteProtocol) *netlink.Route {
	return &netlink.Route{
		Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: unix.RT_SCOPE_HOST, Protocol: protocol,
		LinkIndex: loopbackIndex, Dst: a.entry(0).IPNet,
	}
}

func (a *Address) addSourceRoute(source netip.Addr, link netlink.Link) error {
	ours := a.route(unix.RTPROT_STATIC)
	ours.Src = source.AsSlice()
	if err := netlink.RouteAddEcmp(ours); err != nil || a.address.Is4() { // goes before routes with the same metric
		return err
	}
	kernels := a.route(unix.RTPROT_KERNEL) // must be deleted: no other IPv6 route can have metric 0
	kernels.LinkIndex = link.Attrs().Index
	return netlink.RouteDel(kernels)
}

func (a *Address) removeSourceRoute() error {
	if err := netlink.RouteDel(a.route(unix.RTPROT_STATIC)); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}
