package datapath

import (
	"cmp"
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

// flow is an entry of conntrack, in the kernel's encoding. A node may have millions, so
// they are read one by one. Package netlink would make a list of all.
type flow struct {
	family     byte
	attributes []byte
}

// at returns the value of a nested attribute, nil if there is none.
func (f flow) at(path ...uint16) []byte {
	b := f.attributes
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

// ends returns the addresses of one direction.
func (f flow) ends(tuple uint16) (source, destination netip.Addr) {
	from, to := uint16(nl.CTA_IP_V4_SRC), uint16(nl.CTA_IP_V4_DST)
	if f.family == unix.AF_INET6 {
		from, to = nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	source, _ = netip.AddrFromSlice(f.at(tuple, nl.CTA_TUPLE_IP, from))
	destination, _ = netip.AddrFromSlice(f.at(tuple, nl.CTA_TUPLE_IP, to))
	return source, destination
}

// original returns the client, and what it has asked for.
func (f flow) original() (client, server netip.AddrPort) {
	from, to := f.ends(nl.CTA_TUPLE_ORIG)
	port := func(which uint16) uint16 { return uint16(f.number(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, which)) }
	return netip.AddrPortFrom(from, port(nl.CTA_PROTO_SRC_PORT)), netip.AddrPortFrom(to, port(nl.CTA_PROTO_DST_PORT))
}

// number returns a nested attribute of up to four bytes, 0 if there is none.
func (f flow) number(path ...uint16) (n uint32) {
	for _, b := range f.at(path...) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (f flow) mark() uint32 { return f.number(nl.CTA_MARK) }

func (f flow) protocol() uint8 {
	return uint8(f.number(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM))
}

// tcpState is TCP_CONNTRACK_NONE for other protocols.
func (f flow) tcpState() uint32 {
	return f.number(nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)
}

func (f flow) established() bool { return f.tcpState() == nl.TCP_CONNTRACK_ESTABLISHED }

// closed tells whether it is a TCP connection that both ends have closed, or one has reset.
func (f flow) closed() bool {
	state := f.tcpState()
	return state == nl.TCP_CONNTRACK_TIME_WAIT || state == nl.TCP_CONNTRACK_CLOSE
}

func (f flow) deletion() *nl.NetlinkRequest { return f.request(nl.IPCTNL_MSG_CT_DELETE) }

// request returns one about this flow. It names the direction of the replies, which differs if the
// client has reused its port meanwhile and got another endpoint or translated port. The entry's id
// would not: it is a hash of the client's direction and of memory that the kernel reuses at once.
func (f flow) request(kind int) *nl.NetlinkRequest {
	request := conntrackRequest(kind, unix.NLM_F_ACK, f.family)
	request.AddData(nl.NewRtAttr(nl.CTA_TUPLE_REPLY|unix.NLA_F_NESTED, slices.Clone(f.at(nl.CTA_TUPLE_REPLY))))
	if zone := f.at(nl.CTA_ZONE); zone != nil {
		request.AddData(nl.NewRtAttr(nl.CTA_ZONE, slices.Clone(zone)))
	}
	return request
}

func conntrackRequest(kind, flags int, family byte) *nl.NetlinkRequest {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: unix.NFNETLINK_V0})
	return request
}

func eachFlow(do func(flow)) error {
	return execute(conntrackRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, unix.AF_UNSPEC), do)
}

// execute sends a request, and calls do with each flow of the answer.
func execute(request *nl.NetlinkRequest, do func(flow)) error {
	return request.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(m []byte) bool {
		if len(m) > nl.SizeofNfgenmsg {
			do(flow{m[0], m[nl.SizeofNfgenmsg:]})
		}
		return true
	})
}

// changeFlows sends the request that change makes for each flow, if it makes one. After each that
// succeeds it calls changed, unless that is nil. It goes on past an error, and returns the first.
// It is no error that a flow has ended meanwhile.
//
// The kernel lists hundreds of flows ahead, and a new connection may take the place of one. So a
// flow that is to change is read and judged again just before its request.
func changeFlows(change func(flow) *nl.NetlinkRequest, changed func(flow) error) error {
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER) // to nothing: one socket serves all requests
	if err != nil {
		return err
	}
	defer socket.Close()
	shared := map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}
	changeFlow := func(f flow) error {
		send := func(request *nl.NetlinkRequest) error {
			request.Sockets = shared
			return execute(request, func(current flow) { f = flow{current.family, slices.Clone(current.attributes)} })
		}
		if err := send(f.request(nl.IPCTNL_MSG_CT_GET)); err != nil {
			return err
		}
		request := change(f)
		if request == nil {
			return nil
		}
		if err := send(request); err != nil || changed == nil {
			return err
		}
		return changed(f)
	}
	var failed error
	err = eachFlow(func(f flow) {
		if change(f) == nil {
			return
		}
		if err := changeFlow(f); !errors.Is(err, unix.ENOENT) {
			failed = cmp.Or(failed, err)
		}
	})
	return cmp.Or(err, failed)
}

// Connections counts the established TCP connections of some addresses that pass this node:
// those that came by one of the links, and those that pods have made with egress.
func (*Kernel) Connections(addresses []netip.Addr, links []string) (map[netip.Addr]int, error) {
	inside, err := behindOtherLinks(links)
	if err != nil {
		return nil, fmt.Errorf("count connections: %w", err)
	}
	counts := map[netip.Addr]int{}
	for _, a := range addresses {
		counts[a] = 0
	}
	err = eachFlow(func(f flow) {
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

// behindOtherLinks returns the addresses of this node and its pods. kube-proxy translates
// their connections to an address wherever that is announced.
func behindOtherLinks(names []string) (*netipx.IPSet, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	outer := map[int]bool{0: true} // a route without one link leads to no pod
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

// deleteUDPFlows deletes those that some pods have begun, unless they lead to a Service.
func deleteUDPFlows(pods map[netip.Addr]bool) error {
	return changeFlows(func(f flow) *nl.NetlinkRequest {
		pod, asked := f.ends(nl.CTA_TUPLE_ORIG)
		if !pods[pod] || f.protocol() != unix.IPPROTO_UDP {
			return nil
		}
		if answers, _ := f.ends(nl.CTA_TUPLE_REPLY); answers != asked {
			return nil
		}
		return f.deletion()
	}, nil)
}
