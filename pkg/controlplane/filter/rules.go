package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
)

// Priorities of the base chains. firstPriority runs before conntrack and before kube-proxy, which
// would otherwise serve NodePorts on the VIP. lastPriority runs after any firewall.
const (
	firstPriority = -350
	lastPriority  = 1_000_000
)

// Offsets of header fields, in bytes.
const (
	tcpSource, tcpDestination, tcpChecksum = 0, 2, 16
	icmpCode, icmpChecksum, icmpQuote      = 1, 2, 8
)

// layout builds the rules for one IP family.
type layout struct{ nft.Family }

// ipChains returns the nftables chains that restrict traffic for address to the given ports, and
// that rewrite port numbers in requests and replies where needed. It omits empty chains.
func ipChains(address netip.Addr, ports []Port) []nft.Chain {
	l := layout{nft.FamilyOf(address)}
	to := nft.Field(nft.Network, l.Destination, address.AsSlice()...)
	from := nft.Field(nft.Network, l.Source, address.AsSlice()...)
	requests := l.requests(address, ports)
	prerouting := nft.Chain{Name: "prerouting", Hook: nft.Filter(unix.NF_INET_PRE_ROUTING, firstPriority)}
	output := nft.Chain{Name: "output", Hook: nft.Filter(unix.NF_INET_LOCAL_OUT, firstPriority)}
	before := nft.Chain{Name: "before-firewall", Hook: nft.Filter(unix.NF_INET_LOCAL_IN, firstPriority)}
	after := nft.Chain{Name: "after-firewall", Hook: nft.Filter(unix.NF_INET_LOCAL_IN, lastPriority)}
	replies := nft.Chain{Name: "replies", Hook: nft.Filter(unix.NF_INET_POST_ROUTING, lastPriority)}

	for _, p := range ports {
		output.Add(to, tcpPort(tcpSource, p.Socket), nft.Accept()) // replies to clients on this host
		if p.Socket != p.Public {
			replies.Add(from, tcpPort(tcpSource, p.Socket), setTCPPort(tcpSource, p.Public))
			// A firewall's ICMP rejection quotes the rewritten request, so restore the public port
			// in it. Our own "port unreachable", below, rejects direct connections to p.Socket and
			// stays as it is.
			replies.Add(from, l.quotes(l.Unreachable, tcpDestination, p.Socket),
				nft.Load(nft.Transport, icmpCode, 1), nft.Differs(l.PortUnreachable), l.setQuoted(tcpDestination, p.Public))
		}
		if p.Filtered != p.Socket { // tag the packet in its priority field, which local delivery ignores
			before.Add(to, tcpPort(tcpDestination, p.Socket), setPriority(p.Socket), setTCPPort(tcpDestination, p.Filtered))
			after.Add(to, tcpPort(tcpDestination, p.Filtered), hasPriority(p.Socket), setTCPPort(tcpDestination, p.Socket))
		}
	}
	prerouting.Add(to, nft.Meta(expr.MetaKeyIIFNAME), nft.Differs(nft.LinkName("lo")...), nft.ToLocal(), nft.Jump(requests.Name))
	output.Add(to, nft.ToLocal(), nft.Jump(requests.Name))
	return slices.DeleteFunc([]nft.Chain{requests, prerouting, output, before, after, replies}, func(c nft.Chain) bool { return c.Rules == nil })
}

// requests returns the chain that filters all packets sent to address. It accepts ICMP, TCP resets
// and the public ports, which it rewrites to the listening ports, and rejects everything else.
// Accepted packets must still pass the host's firewall.
func (l layout) requests(address netip.Addr, ports []Port) nft.Chain {
	c := nft.Chain{Name: "requests"}
	for _, p := range ports {
		if p.Paused { // exempt connections from the VIP itself, which cannot move to another host
			c.Add(nft.Load(nft.Network, l.Source, address.BitLen()/8), nft.Differs(address.AsSlice()...),
				tcpPort(tcpDestination, p.Public), nft.TCPFlags(nft.SYN|nft.ACK), nft.Equals(nft.SYN), nft.Drop())
		}
		if p.Socket == p.Public {
			c.Add(tcpPort(tcpDestination, p.Public), nft.Accept())
			continue
		}
		c.Add(tcpPort(tcpDestination, p.Public), setTCPPort(tcpDestination, p.Socket), nft.Accept())
		c.Add(l.quotes(l.TooBig, tcpSource, p.Public), l.setQuoted(tcpSource, p.Socket), nft.Accept()) // path MTU discovery
	}
	for _, p := range ports {
		if p.Socket != p.Public { // a reset would be rewritten like a reply
			c.Add(tcpPort(tcpDestination, p.Socket), nft.Unreachable(l.PortUnreachable))
		}
	}
	c.Add(nft.Protocol(l.ICMP), nft.Accept())
	c.Add(nft.Protocol(unix.IPPROTO_TCP), nft.TCPFlags(nft.RST), nft.Equals(nft.RST), nft.Accept())
	c.Add(nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
	c.Add(nft.Unreachable(l.PortUnreachable))
	return c
}

// quotes matches an ICMP error of type kind whose embedded TCP header contains port at offset,
// which is tcpSource or tcpDestination.
func (l layout) quotes(kind byte, offset uint32, port uint16) nft.Expr {
	const header = nft.Transport
	return nft.All(l.ICMPType(kind),
		nft.Field(header, icmpQuote+l.Protocol, unix.IPPROTO_TCP), nft.Field(header, icmpQuote+l.Length+offset, nft.Port(port)...))
}

func (l layout) setQuoted(offset uint32, port uint16) nft.Expr {
	return setPort(icmpQuote+l.Length+offset, port, icmpChecksum)
}

func tcpPort(offset uint32, port uint16) nft.Expr {
	return nft.All(nft.Protocol(unix.IPPROTO_TCP), nft.Field(nft.Transport, offset, nft.Port(port)...))
}

func setTCPPort(offset uint32, port uint16) nft.Expr {
	return setPort(offset, port, tcpChecksum)
}

func setPort(offset uint32, port uint16, checksum uint32) nft.Expr {
	return nft.All(nft.Value(nft.Port(port)...), nft.Store(nft.Transport, offset, 2, nft.Checksums{At: checksum}))
}

func hasPriority(p uint16) nft.Expr {
	return nft.All(nft.Meta(expr.MetaKeyPRIORITY), nft.Equals(nft.Native(uint32(p))...))
}

func setPriority(p uint16) nft.Expr {
	return nft.All(nft.Value(nft.Native(uint32(p))...), nft.SetMeta(expr.MetaKeyPRIORITY))
}

// arpChains returns the chain that drops the kernel's ARP replies for address on all interfaces
// except g.ARPLinks. By default, Linux replies for a local address on every interface. In ARP
// requests on those other interfaces, the chain replaces address with g.Own, if set.
func arpChains(address netip.Addr, g Guard) []nft.Chain {
	const header = nft.Network
	c := nft.Chain{Name: "output", Hook: nft.Filter(nft.ARPOutput, 0)}
	from := nft.Field(header, nft.ARPSender, address.AsSlice()...)
	for _, name := range g.ARPLinks {
		c.Add(nft.Meta(expr.MetaKeyOIFNAME), nft.Equals(nft.LinkName(name)...), nft.Accept())
	}
	c.Add(from, nft.Field(header, nft.ARPOperation, nft.Port(nft.ARPReply)...), nft.Drop())
	if g.Own.Is4() {
		c.Add(from, nft.Field(header, nft.ARPOperation, nft.Port(nft.ARPRequest)...), nft.Value(g.Own.AsSlice()...), nft.Store(header, nft.ARPSender, 4, nft.Checksums{}))
	}
	return []nft.Chain{c}
}
