package datapath

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// newCiliumLAN is like newExposedLAN, but a stand-in for Cilium replaces kube-proxy on each node. It
// answers with the name cilium-NODE.
func newCiliumLAN(t testing.TB, nodes int, configYAML string) *lan {
	return newExposedLAN(t, nodes, configYAML).withStandIn(ciliumInterface, "eth0")
}

// withStandIn replaces kube-proxy by the stand-in, which takes the packets that arrive on device. Its
// own interface has the given name, by which the announcer recognizes a network plugin.
func (l *lan) withStandIn(name, device string) *lan {
	wire.Need(l.t, "tc")
	for i, n := range l.nodes {
		l.addStandIn(i+1, n, name, device)
		n.maintain()
	}
	l.moveTo(l.nodes[0])
	return l
}

// addStandIn starts the stand-in on node number i. Like Cilium, it takes packets after our program and
// before netfilter, tracks connections outside the node's conntrack, and resets unknown connections.
// A tc filter redirects the packets to another host, which replies directly to the router.
func (l *lan) addStandIn(i int, n *node, own, device string) {
	cilium := wire.NewHost(l.t, "cilium-"+n.Name)
	ips := addresses(fmt.Sprint("192.0.2.20", i), fmt.Sprint("2001:db8:1::20", i))
	join(n.Host, own, cilium, "in")
	join(l.router, cilium.Name, cilium, "out")
	ip(l.router, "link set "+cilium.Name+" master lan")
	ip(cilium, "link set in address "+n.links[0].MAC, "addr add 10.0.0.1/32 dev in",
		fmt.Sprintf("addr add %s/24 dev out", ips[0]), fmt.Sprintf("addr add %s/64 dev out", ips[1]),
		"route add default via 192.0.2.1", "route add default via 2001:db8:1::1")
	load(cilium, fmt.Sprintf(`table inet cilium { chain services { type nat hook prerouting priority dstnat
		iifname in meta l4proto { tcp, udp } dnat ip to %s:8080
		iifname in meta l4proto { tcp, udp } dnat ip6 to [%s]:8080; }; }`, ips[0], ips[1]))
	serve(cilium)

	n.Sh("nft delete table inet proxy; tc qdisc add dev " + device + " clsact")
	for family, name := range []string{"ip", "ip6"} {
		for address, port := range map[netip.Addr]int{service[family]: 80, external[family]: 80, n.own[family]: nodePort} {
			n.Sh(fmt.Sprintf("tc filter add dev %s ingress protocol %s u32 match %s dst %s match %[3]s dport %[5]d 0xffff action mirred egress redirect dev %s",
				device, []string{"ip", "ipv6"}[family], name, address, port, own))
		}
	}
}

// divertAll takes every packet that the program does not punt away from an interface.
func (n *node) divertAll(name string) {
	n.Sh(fmt.Sprintf("tc qdisc replace dev %s clsact; tc filter add dev %[1]s ingress u32 match u32 0 0 action mirred egress redirect dev %s", name, ciliumInterface))
}

// programs returns the tcx programs at the ingress of one of the node's interfaces, in their order.
func (n *node) programs(name string) (out []*ebpf.Program) {
	n.T.Helper()
	query := link.QueryOptions{Target: n.Link(name).Attrs().Index, Attach: ebpf.AttachTCXIngress}
	var attached *link.QueryResult
	var err error
	n.Do(func() { attached, err = link.QueryPrograms(query) })
	n.Must(err)
	for _, a := range attached.Programs {
		p, err := ebpf.NewProgramFromID(a.ID)
		n.Must(err)
		n.T.Cleanup(func() { _ = p.Close() })
		out = append(out, p)
	}
	return out
}

// punts runs the node's program on a frame that arrives on an interface, and reports whether it sends
// the frame up the stack. It fails the test if the program changes or drops the frame.
func (n *node) punts(name string, frame []byte) bool {
	n.T.Helper()
	o := ebpf.RunOptions{Data: frame, DataOut: make([]byte, len(frame)+256)}
	result := n.run(n.programs(name)[0], name, &o)
	if !slices.Equal(o.DataOut, frame) || result != 0 && result != -1 {
		n.T.Fatalf("the program returns %d, and turns %x into %x", result, frame, o.DataOut)
	}
	return result == 0
}

func (n *node) run(p *ebpf.Program, name string, o *ebpf.RunOptions) int32 {
	n.T.Helper()
	o.Context = [11]uint32{10: uint32(n.Link(name).Attrs().Index)} // struct __sk_buff, up to ifindex
	var result uint32
	var err error
	n.Do(func() { result, err = p.Run(o) })
	n.Must(err)
	return int32(result)
}

// testPacket describes a packet. By default, it is the first of a connection, with a TTL of 64.
type testPacket struct {
	from, to netip.AddrPort
	protocol byte

	fromMAC  string
	ttl      byte
	tcpFlags byte

	// extensions are the types of the IPv6 extension headers. With IPv4, each adds a word of options.
	extensions []byte

	laterFragment bool // with IPv6, extensions must include a fragment header
}

func (p testPacket) String() string {
	return fmt.Sprintf("protocol %d from %s (%s) to %s with extensions %v", p.protocol, p.from, p.fromMAC, p.to, p.extensions)
}

// frame returns the packet in an Ethernet frame. The transport header has no checksum.
func (p testPacket) frame(toMAC string) []byte {
	to, _ := net.ParseMAC(toMAC)
	from, err := net.ParseMAC(p.fromMAC)
	if err != nil {
		from = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	}
	if p.ttl == 0 {
		p.ttl = 64
	}
	if p.to.Addr().Is4() {
		return slices.Concat(to, from, nft.Port(unix.ETH_P_IP), p.ipv4())
	}
	return slices.Concat(to, from, nft.Port(unix.ETH_P_IPV6), p.ipv6())
}

func (p testPacket) ipv4() []byte {
	const noOperation = 1
	options, payload := slices.Repeat([]byte{noOperation}, 4*len(p.extensions)), p.transport()
	size := 20 + len(options)
	header := slices.Concat([]byte{4<<4 | byte(size/4), 0}, nft.Port(uint16(size+len(payload))), []byte{0, 0, 0, 0, p.ttl, p.protocol, 0, 0},
		p.from.Addr().AsSlice(), p.to.Addr().AsSlice(), options)
	if p.laterFragment {
		header[7] = 1
	}
	var sum uint32
	for word := range slices.Chunk(header, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(header[10:], uint16(0xffff-sum%0xffff))
	return append(header, payload...)
}

func (p testPacket) ipv6() []byte {
	const skippedOption = 0x1e // RFC 4727
	next, payload := p.protocol, p.transport()
	for _, kind := range slices.Backward(p.extensions) {
		header := append([]byte{next, 1, skippedOption, 12}, make([]byte, 12)...)
		switch {
		case kind == unix.IPPROTO_FRAGMENT && p.laterFragment:
			header = []byte{next, 0, 0, 8, 0, 0, 0, 1}
		case kind == unix.IPPROTO_FRAGMENT:
			header = []byte{next, 0xff, 0, 0, 0, 0, 0, 1} // the second byte is reserved, and no length
		case kind == unix.IPPROTO_ROUTING:
			header[3] = 0 // no segment is left
		}
		next, payload = kind, append(header, payload...)
	}
	return slices.Concat([]byte{6 << 4, 0, 0, 0}, nft.Port(uint16(len(payload))), []byte{next, p.ttl}, p.from.Addr().AsSlice(), p.to.Addr().AsSlice(), payload)
}

func (p testPacket) transport() []byte {
	ports := slices.Concat(nft.Port(p.from.Port()), nft.Port(p.to.Port()))
	switch p.protocol {
	case unix.IPPROTO_TCP:
		if p.tcpFlags == 0 {
			p.tcpFlags = nft.SYN
		}
		return append(ports, 0, 0, 0, 1, 0, 0, 0, 0, 5<<4, p.tcpFlags, 0xff, 0xff, 0, 0, 0, 0)
	case unix.IPPROTO_SCTP:
		initChunk := []byte{1, 0, 0, 20, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1}
		return slices.Concat(ports, make([]byte, 8), initChunk)
	}
	return append(ports, 0, 8, 0, 0)
}
