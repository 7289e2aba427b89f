package bgp

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// address is an IP address on one of this node's interfaces.
type address struct {
	netip.Prefix
	link  int   // the interface's index
	flags uint8 // IFA_F_*
}

// allLinks stands for every interface in place of an index.
const allLinks = 0

// listAddresses returns the addresses of an interface in the kernel's order. Package net reports no
// flags, and dumps the whole node's addresses for each interface. That takes seconds with a veth
// for each pod and an address for each Service.
func listAddresses(socket *netlink.Conn, link int) ([]address, error) {
	messages, err := dump(socket, unix.RTM_GETADDR, unix.IfAddrmsg{Index: uint32(link)})
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	var out []address
	for _, m := range messages {
		if a := parseAddress(m); a.IsValid() && (link == allLinks || a.link == link) {
			out = append(out, a)
		}
	}
	return out, nil
}

// parseAddress decodes an RTM_NEWADDR message. The result is invalid if m has no IP address.
func parseAddress(m netlink.Message) address {
	var header unix.IfAddrmsg
	if _, err := binary.Decode(m.Data, binary.NativeEndian, &header); err != nil {
		return address{}
	}
	attributes, err := netlink.NewAttributeDecoder(m.Data[unix.SizeofIfAddrmsg:])
	if err != nil {
		return address{}
	}
	var ip netip.Addr
	for attributes.Next() {
		// If both are present, IFA_ADDRESS may be the other end of a point-to-point link.
		if kind := attributes.Type(); kind == unix.IFA_LOCAL || (kind == unix.IFA_ADDRESS && !ip.IsValid()) {
			ip, _ = netip.AddrFromSlice(attributes.Bytes())
		}
	}
	return address{netip.PrefixFrom(ip, int(header.Prefixlen)), int(header.Index), header.Flags}
}

// sourceLink is the interface that has a session's source address.
type sourceLink struct {
	socket *netlink.Conn
	source netip.Addr
	index  int // where source was found first; allLinks until then
}

// openSourceLink returns the interface with the address source. The caller must close its socket.
func openSourceLink(source netip.Addr) (*sourceLink, error) {
	l := &sourceLink{source: source.WithZone("")}
	if zone := source.Zone(); zone != "" { // several interfaces may have the same link-local address
		named, err := net.InterfaceByName(zone)
		if err != nil {
			return nil, fmt.Errorf("find the interface %s: %w", zone, err)
		}
		l.index = named.Index
	}
	var err error
	if l.socket, err = openNetlink(unix.NETLINK_ROUTE); err != nil {
		return nil, err
	}
	return l, nil
}

// addresses returns the interface's addresses, or none while no interface has the source address.
func (l *sourceLink) addresses() ([]address, error) {
	isSource := func(a address) bool { return a.Addr() == l.source }
	if l.index != allLinks {
		if own, err := listAddresses(l.socket, l.index); err == nil && slices.ContainsFunc(own, isSource) {
			return own, nil
		}
		// A connection survives if its interface is recreated, or its address moves to a bridge.
	}
	all, err := listAddresses(l.socket, allLinks)
	i := slices.IndexFunc(all, isSource)
	if i < 0 {
		return nil, err
	}
	found := all[i].link
	l.index = cmp.Or(l.index, found)
	return slices.DeleteFunc(all, func(a address) bool { return a.link != found }), nil
}
