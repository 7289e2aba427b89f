package datapath

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// flow is a conntrack entry in the kernel's netlink encoding. A node may have millions, so they are
// streamed one by one. Package netlink would load them all into a slice.
type flow struct {
	family     byte
	attributes []byte
}

func (f flow) at(path ...uint16) []byte { return attribute(f.attributes, path...) }

// attribute returns the value of the nested netlink attribute in b that path identifies, or nil if it is missing.
func attribute(b []byte, path ...uint16) []byte {
	for len(path) > 0 {
		if len(b) < unix.NLA_HDRLEN {
			return nil
		}
		length := int(binary.NativeEndian.Uint16(b))
		switch {
		case length < unix.NLA_HDRLEN || length > len(b):
			return nil
		case binary.NativeEndian.Uint16(b[2:])&nl.NLA_TYPE_MASK == path[0]:
			b, path = b[unix.NLA_HDRLEN:length], path[1:]
		default:
			b = b[min(len(b), (length+unix.NLA_ALIGNTO-1)&^(unix.NLA_ALIGNTO-1)):]
		}
	}
	return b
}

// addressTypes returns the attribute types of a tuple's source and destination IPs.
func (f flow) addressTypes() (source, destination uint16) {
	if f.family == unix.AF_INET6 {
		return nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	return nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
}

// ends returns the source and destination IPs of one direction of the flow. tuple is CTA_TUPLE_ORIG
// or CTA_TUPLE_REPLY.
func (f flow) ends(tuple uint16) (source, destination netip.Addr) {
	from, to := f.addressTypes()
	source, _ = netip.AddrFromSlice(f.at(tuple, nl.CTA_TUPLE_IP, from))
	destination, _ = netip.AddrFromSlice(f.at(tuple, nl.CTA_TUPLE_IP, to))
	return source, destination
}

// belongsTo reports whether the flow is a client's connection to one of the addresses, or a pod's
// connection that is SNATed to one of them.
func (f flow) belongsTo(addresses map[netip.Addr]bool) bool {
	_, destination := f.ends(nl.CTA_TUPLE_ORIG)
	_, replyDestination := f.ends(nl.CTA_TUPLE_REPLY)
	return addresses[destination] || addresses[replyDestination]
}

// original returns the flow's source and destination before NAT.
func (f flow) original() (client, server netip.AddrPort) {
	from, to := f.ends(nl.CTA_TUPLE_ORIG)
	port := func(which uint16) uint16 { return uint16(f.number(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, which)) }
	return netip.AddrPortFrom(from, port(nl.CTA_PROTO_SRC_PORT)), netip.AddrPortFrom(to, port(nl.CTA_PROTO_DST_PORT))
}

// number returns the nested netlink attribute at path as a big-endian integer of up to four bytes,
// or 0 if it is missing.
func (f flow) number(path ...uint16) (n uint32) {
	for _, b := range f.at(path...) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (f flow) protocol() uint8 {
	return uint8(f.number(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM))
}

// tcpState returns conntrack's TCP state of the flow. It is TCP_CONNTRACK_NONE for other protocols,
// and for an offloaded flow.
func (f flow) tcpState() uint32 {
	return f.number(nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)
}

// offloaded reports whether a flowtable forwards the flow's packets.
func (f flow) offloaded() bool { return f.number(nl.CTA_STATUS)&statusOffload != 0 }

// established reports whether the flow is an open TCP connection. The kernel omits the state of an
// offloaded flow, but offloads only established connections.
func (f flow) established() bool {
	if f.offloaded() {
		return f.protocol() == unix.IPPROTO_TCP
	}
	return f.tcpState() == nl.TCP_CONNTRACK_ESTABLISHED
}

// closed reports whether the flow is a TCP connection that both ends have closed, or that was
// reset.
func (f flow) closed() bool {
	state := f.tcpState()
	return state == nl.TCP_CONNTRACK_TIME_WAIT || state == nl.TCP_CONNTRACK_CLOSE
}

// reservation reports whether reserveSNATPort has added the flow. A real connection cannot reach
// TIME_WAIT without a reply.
func (f flow) reservation() bool {
	return f.tcpState() == nl.TCP_CONNTRACK_TIME_WAIT && f.number(nl.CTA_STATUS)&statusSeenReply == 0
}

// request builds a conntrack netlink request of type kind that addresses this flow. It identifies
// the flow by its reply tuple, which differs if the client has since reused its port and got
// another endpoint or SNAT port. The entry's ID would stay the same: it is a hash of the original
// tuple and of a memory address that the kernel reuses immediately.
func (f flow) request(kind int) *nl.NetlinkRequest {
	request := conntrackRequest(kind, unix.NLM_F_ACK, f.family)
	request.AddData(nl.NewRtAttr(nl.CTA_TUPLE_REPLY|unix.NLA_F_NESTED, slices.Clone(f.at(nl.CTA_TUPLE_REPLY))))
	if zone := f.at(nl.CTA_ZONE); zone != nil {
		request.AddData(nl.NewRtAttr(nl.CTA_ZONE, slices.Clone(zone)))
	}
	return request
}

// translatedTuple encodes the flow's original direction as it is after NAT, which is the inverse of
// its reply tuple.
func (f flow) translatedTuple() *nl.RtAttr {
	const reply = nl.CTA_TUPLE_REPLY
	from, to := f.addressTypes()
	tuple := nl.NewRtAttr(nl.CTA_TUPLE_ORIG|unix.NLA_F_NESTED, nil)
	ips := tuple.AddRtAttr(nl.CTA_TUPLE_IP|unix.NLA_F_NESTED, nil)
	ips.AddRtAttr(int(from), f.at(reply, nl.CTA_TUPLE_IP, to))
	ips.AddRtAttr(int(to), f.at(reply, nl.CTA_TUPLE_IP, from))
	ports := tuple.AddRtAttr(nl.CTA_TUPLE_PROTO|unix.NLA_F_NESTED, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{f.protocol()})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, f.at(reply, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, f.at(reply, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT))
	return tuple
}

func conntrackRequest(kind, flags int, family byte) *nl.NetlinkRequest {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: unix.NFNETLINK_V0})
	return request
}

// conntrack is a netlink socket for conntrack requests. It handles one request at a time.
type conntrack struct{ socket *nl.SocketHandle }

// openConntrack opens a socket, which the caller closes.
func openConntrack() (conntrack, error) {
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER) // joins no multicast group
	return conntrack{&nl.SocketHandle{Socket: socket}}, err
}

func (c conntrack) close() { c.socket.Socket.Close() }

// execute sends a request, and calls do with each flow of the response.
func (c conntrack) execute(request *nl.NetlinkRequest, do func(flow)) error {
	request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: c.socket}
	return request.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(m []byte) bool {
		if len(m) > nl.SizeofNfgenmsg {
			do(flow{m[0], m[nl.SizeofNfgenmsg:]})
		}
		return true
	})
}

// reread returns the current state of a flow. The error is ENOENT if the flow no longer exists.
func (c conntrack) reread(f flow) (current flow, err error) {
	err = c.execute(f.request(nl.IPCTNL_MSG_CT_GET), func(got flow) { current = got })
	return current, err
}

func (c conntrack) delete(f flow) error {
	return c.execute(f.request(nl.IPCTNL_MSG_CT_DELETE), func(flow) {})
}

// reserveSNATPort keeps SNAT from reusing the port of the deleted TCP flow f for the given time.
// It adds a closed connection without NAT from that port to f's endpoint, which no packet of a
// client matches. It fails if a new connection has taken the port, or if conntrack is full.
func (c conntrack) reserveSNATPort(f flow, seconds int) error {
	// With IP_CT_TCP_FLAG_CLOSE_INIT, a connection of the node itself can replace the entry.
	const closeInit = 0x04
	info := nl.NewRtAttr(nl.CTA_PROTOINFO|unix.NLA_F_NESTED, nil)
	tcp := info.AddRtAttr(nl.CTA_PROTOINFO_TCP|unix.NLA_F_NESTED, nil)
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{nl.TCP_CONNTRACK_TIME_WAIT})
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{closeInit, closeInit}) // flags and mask

	request := f.request(nl.IPCTNL_MSG_CT_NEW)
	request.Flags |= unix.NLM_F_CREATE | unix.NLM_F_EXCL
	request.AddData(f.translatedTuple())
	request.AddData(info)
	request.AddData(nl.NewRtAttr(nl.CTA_TIMEOUT, binary.BigEndian.AppendUint32(nil, uint32(seconds))))
	return c.execute(request, func(flow) {})
}

// eachFlow calls do with every flow in conntrack. It stops at once if ctx is cancelled.
func eachFlow(ctx context.Context, do func(flow)) error {
	c, err := openConntrack()
	if err != nil {
		return err
	}
	defer c.close()
	defer context.AfterFunc(ctx, c.close)() // otherwise the library reads the dump to its end
	err = c.execute(conntrackRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, unix.AF_UNSPEC), func(f flow) {
		if ctx.Err() == nil {
			do(f)
		}
	})
	return cmp.Or(ctx.Err(), err)
}

// changeFlows calls change for each flow that matches. It continues after an error, and returns
// the first one. A flow that has disappeared in the meantime is not an error.
//
// The kernel lists hundreds of flows ahead, and a new connection may replace one of them. So a
// matching flow is read again, and must still match, just before it is changed.
func changeFlows(ctx context.Context, matches func(flow) bool, change func(conntrack, flow) error) error {
	c, err := openConntrack()
	if err != nil {
		return err
	}
	defer c.close()
	var firstErr error
	err = eachFlow(ctx, func(listed flow) {
		if !matches(listed) {
			return
		}
		current, err := c.reread(listed)
		if err == nil && matches(current) {
			err = change(c, current)
		}
		if !errors.Is(err, unix.ENOENT) {
			firstErr = cmp.Or(firstErr, err)
		}
	})
	return cmp.Or(err, firstErr)
}

// Connections counts, for each of the addresses, the established TCP connections in this node's
// conntrack table. It includes connections from clients behind the interfaces named in links, and
// pods' connections that use the address as their egress IP.
func (*Kernel) Connections(ctx context.Context, addresses []netip.Addr, links []string) (map[netip.Addr]int, error) {
	inside, err := nodeAndPodIPs(links)
	if err != nil {
		return nil, fmt.Errorf("count connections: %w", err)
	}
	counts := map[netip.Addr]int{}
	for _, a := range addresses {
		counts[a] = 0
	}
	err = eachFlow(ctx, func(f flow) {
		if !f.established() {
			return
		}
		client, address := f.ends(nl.CTA_TUPLE_ORIG)
		if _, ours := counts[address]; !ours || inside.Contains(client) {
			_, address = f.ends(nl.CTA_TUPLE_REPLY)
		}
		if _, ours := counts[address]; ours {
			counts[address]++
		}
	})
	if err != nil {
		return nil, fmt.Errorf("count connections: %w", err)
	}
	return counts, nil
}

// nodeAndPodIPs returns the IPs of this node and its pods: local addresses, and networks
// directly connected to any interface not in names. Their connections to a Service IP need no
// draining, because kube-proxy DNATs them locally regardless of which node announces the IP.
func nodeAndPodIPs(names []string) (*netipx.IPSet, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	outer := map[int]bool{0: true} // a route without a single interface leads to no pod
	for _, l := range links {
		outer[l.Attrs().Index] = slices.Contains(names, l.Attrs().Name)
	}
	var inside netipx.IPSetBuilder
	err = netlink.RouteListFilteredIter(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		if r.Dst == nil {
			return true
		}
		if p, ok := netipx.FromStdIPNet(r.Dst); ok && p.Bits() > 0 && (r.Type == unix.RTN_LOCAL || !outer[r.LinkIndex] && r.Gw == nil) {
			inside.AddPrefix(p)
		}
		return true
	})
	set, invalid := inside.IPSet()
	return set, errors.Join(err, invalid)
}
