package links

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// NextHop is the gateway of a route, with the route's outgoing interface.
type NextHop struct {
	Gateway   netip.Addr
	LinkIndex int
}

func (h NextHop) compare(other NextHop) int {
	return cmp.Or(h.Gateway.Compare(other.Gateway), cmp.Compare(h.LinkIndex, other.LinkIndex))
}

// nextHopsOf returns the gateways in a netlink route message (struct rtmsg and attributes) from any
// routing table. It considers only default routes, and routes set by an administrator, DHCP or a
// router advertisement. Routing daemons install too many other routes to track.
func nextHopsOf(message []byte) []NextHop {
	if len(message) < unix.SizeofRtMsg {
		return nil
	}
	length, protocol, kind := message[1], message[5], message[7]
	flags := binary.NativeEndian.Uint32(message[8:])
	configured := protocol == unix.RTPROT_BOOT || protocol == unix.RTPROT_STATIC || protocol == unix.RTPROT_DHCP || protocol == unix.RTPROT_RA
	isUnicastRoute := kind == unix.RTN_UNICAST && flags&unix.RTM_F_CLONED == 0
	isFollowed := length == 0 || configured
	if !isUnicastRoute || !isFollowed {
		return nil
	}
	return appendGateways(nil, message[unix.SizeofRtMsg:], 0)
}

// appendGateways appends the gateway IPs in raw netlink route attributes to out, including
// multipath gateways. It skips link-local gateways, which no pool can contain. link is the index of
// the outgoing interface, unless an attribute names it.
func appendGateways(out []NextHop, attributes []byte, link int) []NextHop {
	var gateway netip.Addr
	for _, a := range records(attributes, unix.SizeofRtAttr) {
		value := a[unix.SizeofRtAttr:]
		switch binary.NativeEndian.Uint16(a[2:]) &^ unix.NLA_F_NESTED {
		case unix.RTA_OIF:
			if len(value) >= 4 {
				link = int(binary.NativeEndian.Uint32(value))
			}
		case unix.RTA_MULTIPATH:
			for _, hop := range records(value, unix.SizeofRtNexthop) {
				out = appendGateways(out, hop[unix.SizeofRtNexthop:], interfaceOfHop(hop))
			}
		case unix.RTA_VIA: // a gateway of another IP family, preceded by the family's number
			value = value[min(2, len(value)):]
			fallthrough
		case unix.RTA_GATEWAY:
			gateway, _ = netip.AddrFromSlice(value) // an invalid IP is skipped below
		}
	}
	if gateway.IsGlobalUnicast() {
		out = append(out, NextHop{Gateway: gateway.Unmap(), LinkIndex: link})
	}
	return out
}

// records splits b into 4-byte-aligned, length-prefixed netlink records, such as struct rtattr and
// struct rtnexthop. It stops at the first record that is truncated or shorter than header bytes.
func records(b []byte, header int) [][]byte {
	var out [][]byte
	for len(b) >= header {
		length := int(binary.NativeEndian.Uint16(b))
		if length < header || length > len(b) {
			break
		}
		out = append(out, b[:length])
		b = b[min((length+3)&^3, len(b)):]
	}
	return out
}
