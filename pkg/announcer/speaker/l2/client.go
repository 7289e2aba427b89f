package l2

import (
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
)

// This file has the frames that a node sends as a client, to test other nodes. Package prober uses
// them, and the speaker does not.

// KernelSockets returns the Sockets that a Speaker uses by default.
func KernelSockets() Sockets { return systemSockets{} }

// helloAddress is the dummy address of RFC 7600, which no host has.
var helloAddress = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// Hello is a probe of another announcer, or the reply to one. It is an ARP packet for
// 192.0.0.8 without a sender address. So it passes wherever ARP does, also on links without
// addresses, and neither caches nor switches learn an address from it.
type Hello struct {
	From, To net.HardwareAddr
	Reply    bool
	Note     [6]byte // in the field of the target's MAC
}

// Frame returns the Ethernet frame. Both MACs must have six bytes.
func (h Hello) Frame() []byte {
	p := arpPacket{
		dst: mac(h.To), src: mac(h.From), operation: arpRequest,
		senderMAC: mac(h.From), senderIP: netip.IPv4Unspecified(), targetMAC: h.Note, targetIP: helloAddress,
	}
	if h.Reply {
		p.operation = arpReply
	}
	return p.appendTo(nil)
}

// ParseHello reads what Hello.Frame wrote.
func ParseHello(frame []byte) (Hello, bool) {
	p, ok := parseARP(frame)
	if !ok || p.targetIP != helloAddress || !p.senderIP.IsUnspecified() {
		return Hello{}, false
	}
	return Hello{From: p.senderMAC[:], To: p.dst[:], Reply: p.operation == arpReply, Note: p.targetMAC}, true
}

// Request is an ARP request or a neighbour solicitation: it asks for the MAC of an address.
type Request struct {
	From    net.HardwareAddr
	To      net.HardwareAddr // nil: broadcast, or the solicited-node group
	Source  netip.Addr       // invalid: none for ARP, and the link-local address of From for NDP
	Address netip.Addr
}

// Frame returns the Ethernet frame. The MACs must have six bytes.
func (r Request) Frame() []byte {
	own := mac(r.From)
	var frame []byte
	if r.Address.Is4() {
		p := arpPacket{dst: broadcast, src: own, operation: arpRequest, senderMAC: own, senderIP: r.Source, targetIP: r.Address}
		if !r.Source.IsValid() {
			p.senderIP = netip.IPv4Unspecified()
		}
		frame = p.appendTo(nil)
	} else {
		group := solicitedNode(r.Address)
		p := ndpPacket{dst: groupMAC(group), src: own, sourceIP: r.Source, destIP: group, kind: neighborSolicitation, target: r.Address, option: own}
		if !r.Source.IsValid() { // the answer to "::" would go to all nodes, as an announcement does
			p.sourceIP = netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80, 8: own[0] ^ 2, own[1], own[2], 0xff, 0xfe, own[3], own[4], own[5]})
		}
		frame = p.appendTo(nil)
	}
	copy(frame, r.To)
	return frame
}

// ParseReply reads an ARP reply or a neighbour advertisement: an address, and its MAC.
func ParseReply(frame []byte) (netip.Addr, net.HardwareAddr, bool) {
	if p, ok := parseARP(frame); ok && p.operation == arpReply {
		return p.senderIP, p.senderMAC[:], true
	}
	if p, cause := parseNDP(frame); cause == accepted && p.kind == neighborAdvertisement {
		sender := p.senderMAC()
		return p.target, sender[:], true
	}
	return netip.Addr{}, nil, false
}

// ReplyFilters returns, by EtherType, the filters of sockets that read hellos, and answers
// that are sent to a link alone. Frames of the VLANs on top of it do not count.
func ReplyFilters(index int) map[int][]bpf.Instruction {
	toUsAlone := slices.Concat(
		dropUnless(bpf.LoadExtension{Num: bpf.ExtType}, toUs),
		dropUnless(bpf.LoadExtension{Num: bpf.ExtInterfaceIndex}, uint32(index)))
	return map[int][]bpf.Instruction{
		etherTypeARP: slices.Concat(toUsAlone,
			acceptInOne(arpTargetIPAt, netip.PrefixFrom(helloAddress, helloAddress.BitLen())),
			dropUnless(bpf.LoadAbsolute{Off: arpOperationAt, Size: 2}, arpReply),
			[]bpf.Instruction{accept}),
		etherTypeIPv6: slices.Concat(toUsAlone,
			dropUnless(bpf.LoadAbsolute{Off: nextHeaderAt, Size: 1}, icmpv6),
			dropUnless(bpf.LoadAbsolute{Off: icmpTypeAt, Size: 1}, neighborAdvertisement),
			[]bpf.Instruction{accept}),
	}
}
