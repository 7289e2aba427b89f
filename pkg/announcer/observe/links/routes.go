package links

import (
	"encoding/binary"
	"net"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// readRoutes dumps the kernel's routes of one IP family, and returns the main table's default and
// directly connected routes. nextHops contains the gateways that nextHopsOf finds in all tables. A
// node may have hundreds of thousands of other routes, so only their headers are parsed.
func readRoutes(family int) (out []netlink.Route, nextHops []NextHop, err error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	request.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: uint8(family)}})
	var broken error
	err = request.ExecuteIter(unix.NETLINK_ROUTE, unix.RTM_NEWROUTE, func(message []byte) bool {
		nextHops = append(nextHops, nextHopsOf(message)...)
		if !isLinkRoute(message) {
			return true
		}
		var r netlink.Route
		r, broken = parseRoute(message)
		out = append(out, r)
		return broken == nil
	})
	if err == nil {
		err = broken
	}
	return out, nextHops, err
}

// isLinkRoute reports whether a netlink route message (struct rtmsg and attributes) describes a
// unicast route in the main table that is a default route or leads to a directly connected subnet.
func isLinkRoute(message []byte) bool {
	if len(message) < unix.SizeofRtMsg {
		return false
	}
	length, table, protocol, scope, kind := message[1], message[4], message[5], message[6], message[7]
	flags := binary.NativeEndian.Uint32(message[8:])
	own := scope == unix.RT_SCOPE_LINK || protocol == unix.RTPROT_KERNEL || protocol == unix.RTPROT_RA || staticOnLink(message)
	isUnicastRoute := kind == unix.RTN_UNICAST && flags&unix.RTM_F_CLONED == 0
	isDefault := length == 0
	return table == unix.RT_TABLE_MAIN && isUnicastRoute && (isDefault || own)
}

// staticOnLink reports whether a netlink route message describes a static IPv6 route without a
// gateway. Unlike IPv4 routes, such routes cannot be recognised by their scope.
func staticOnLink(message []byte) bool {
	family, protocol := message[0], message[5]
	isStatic := protocol == unix.RTPROT_BOOT || protocol == unix.RTPROT_STATIC
	if family != unix.AF_INET6 || !isStatic {
		return false
	}
	r, err := parseRoute(message)
	return err == nil && r.Gw == nil && len(r.MultiPath) == 0
}

// parseRoute extracts the destination, gateway, outgoing interfaces and metric from a netlink route
// message.
func parseRoute(message []byte) (netlink.Route, error) {
	r := netlink.Route{Family: int(message[0]), Type: unix.RTN_UNICAST}
	attributes, err := nl.ParseRouteAttr(message[unix.SizeofRtMsg:])
	if err != nil {
		return r, err
	}
	for _, a := range attributes {
		switch a.Attr.Type &^ unix.NLA_F_NESTED {
		case unix.RTA_DST:
			r.Dst = &net.IPNet{IP: a.Value, Mask: net.CIDRMask(int(message[1]), 8*len(a.Value))}
		case unix.RTA_GATEWAY:
			r.Gw = a.Value
		case unix.RTA_OIF:
			r.LinkIndex = int(binary.NativeEndian.Uint32(a.Value))
		case unix.RTA_PRIORITY:
			r.Priority = int(binary.NativeEndian.Uint32(a.Value))
		case unix.RTA_MULTIPATH:
			r.MultiPath = parseHops(a.Value)
		}
	}
	return r, nil
}

// parseHops extracts the interface index of each next hop (struct rtnexthop) of a multipath route.
func parseHops(b []byte) []*netlink.NexthopInfo {
	var out []*netlink.NexthopInfo
	for _, hop := range records(b, unix.SizeofRtNexthop) {
		out = append(out, &netlink.NexthopInfo{LinkIndex: interfaceOfHop(hop)})
	}
	return out
}

// interfaceOfHop returns the interface index in a struct rtnexthop.
func interfaceOfHop(hop []byte) int { return int(int32(binary.NativeEndian.Uint32(hop[4:]))) }

// isRelevant reports whether a netlink notification could affect the Table, so that the interfaces
// must be reread. It sees only the notifications that pass notificationFilter.
func isRelevant(m syscall.NetlinkMessage) bool {
	switch m.Header.Type {
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		return isLinkRoute(m.Data) || len(nextHopsOf(m.Data)) > 0
	case unix.RTM_NEWADDR: // the control plane's address on lo is renewed twice a second
		const loopbackIndex = 1
		return len(m.Data) < unix.SizeofIfAddrmsg || binary.NativeEndian.Uint32(m.Data[4:]) != loopbackIndex
	}
	return true
}
