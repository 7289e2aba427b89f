package filter

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Priorities of the base chains. The first is ahead of conntrack and of kube-proxy,
// which would serve NodePorts at the address. The last is behind any firewall.
const (
	first = -350
	last  = 1_000_000
)

// Offsets of header fields, in bytes.
const (
	tcpSource, tcpDestination, tcpFlags, tcpChecksum = 0, 2, 13, 16
	icmpType, icmpCode, icmpChecksum, icmpQuote      = 0, 1, 2, 8
	arpOperation, arpSender                          = 6, 14
)

const (
	flagSYN, flagRST, flagACK = 0x02, 0x04, 0x10
	arpRequest, arpReply      = 1, 2
	hookARPOut                = 1 // NF_ARP_OUT
)

// layout is what differs between IPv4 and IPv6.
type layout struct {
	family, icmp                  byte
	source, destination, protocol int32 // offsets in the header
	length                        int32 // of a header without options

	unreachable, tooBig byte // ICMP types
	portUnreachable     byte // ICMP code
}

func layoutOf(a netip.Addr) layout {
	if a.Is4() {
		return layout{unix.NFPROTO_IPV4, unix.IPPROTO_ICMP, 12, 16, 9, 20, 3, 3, 3}
	}
	return layout{unix.NFPROTO_IPV6, unix.IPPROTO_ICMPV6, 8, 24, 6, 40, 1, 2, 4}
}

type chain struct {
	name  string
	hook  []byte // none: other chains jump to it
	rules [][]byte
}

func (c *chain) add(expressions ...[]byte) { c.rules = append(c.rules, slices.Concat(expressions...)) }

// ipChains returns the chains that have rules.
func ipChains(address netip.Addr, ports []Port) []chain {
	l := layoutOf(address)
	to := field(unix.NFT_PAYLOAD_NETWORK_HEADER, l.destination, address.AsSlice())
	from := field(unix.NFT_PAYLOAD_NETWORK_HEADER, l.source, address.AsSlice())
	requests := l.requests(address, ports)
	prerouting := chain{name: "prerouting", hook: hook(unix.NF_INET_PRE_ROUTING, first)}
	output := chain{name: "output", hook: hook(unix.NF_INET_LOCAL_OUT, first)}
	before := chain{name: "before-firewall", hook: hook(unix.NF_INET_LOCAL_IN, first)}
	after := chain{name: "after-firewall", hook: hook(unix.NF_INET_LOCAL_IN, last)}
	replies := chain{name: "replies", hook: hook(unix.NF_INET_POST_ROUTING, last)}

	for _, p := range ports {
		output.add(to, tcpPort(tcpSource, p.Socket), accept()) // replies to this machine's own clients
		if p.Socket != p.Public {
			replies.add(from, tcpPort(tcpSource, p.Socket), setTCPPort(tcpSource, p.Public))
			// A firewall's refusal quotes the request. Ours, below, is about another port.
			replies.add(from, l.quotes(l.unreachable, tcpDestination, p.Socket),
				load(unix.NFT_PAYLOAD_TRANSPORT_HEADER, icmpCode, 1), differs(l.portUnreachable), l.setQuoted(tcpDestination, p.Public))
		}
		if p.Judged != p.Socket { // a packet that is delivered locally has no use for its priority
			before.add(to, tcpPort(tcpDestination, p.Socket), setPriority(p.Socket), setTCPPort(tcpDestination, p.Judged))
			after.add(to, tcpPort(tcpDestination, p.Judged), hasPriority(p.Socket), setTCPPort(tcpDestination, p.Socket))
		}
	}
	prerouting.add(to, meta(unix.NFT_META_IIFNAME), differs(linkName("lo")...), isLocal(), jump(requests.name))
	output.add(to, isLocal(), jump(requests.name))
	return slices.DeleteFunc([]chain{requests, prerouting, output, before, after, replies}, func(c chain) bool { return c.rules == nil })
}

// requests returns the chain for all packets to the address. Accept only ends
// this table: the host's firewall still has its say.
func (l layout) requests(address netip.Addr, ports []Port) chain {
	c := chain{name: "requests"}
	for _, p := range ports {
		if p.Paused { // a connection from the address itself could not go on elsewhere
			c.add(load(unix.NFT_PAYLOAD_NETWORK_HEADER, l.source, address.BitLen()/8), differs(address.AsSlice()...),
				tcpPort(tcpDestination, p.Public), flags(flagSYN|flagACK, flagSYN), drop())
		}
		if p.Socket == p.Public {
			c.add(tcpPort(tcpDestination, p.Public), accept())
			continue
		}
		c.add(tcpPort(tcpDestination, p.Public), setTCPPort(tcpDestination, p.Socket), accept())
		c.add(l.quotes(l.tooBig, tcpSource, p.Public), l.setQuoted(tcpSource, p.Socket), accept()) // path MTU discovery
	}
	for _, p := range ports {
		if p.Socket != p.Public { // a reset would be rewritten like a reply
			c.add(tcpPort(tcpDestination, p.Socket), rejectICMP(l.portUnreachable))
		}
	}
	c.add(protocol(l.icmp), accept())
	c.add(protocol(unix.IPPROTO_TCP), flags(flagRST, flagRST), accept())
	c.add(protocol(unix.IPPROTO_TCP), rejectTCP())
	c.add(rejectICMP(l.portUnreachable))
	return c
}

// quotes matches an ICMP error about a TCP packet with this port.
func (l layout) quotes(kind byte, offset int32, port uint16) []byte {
	const header = unix.NFT_PAYLOAD_TRANSPORT_HEADER
	return slices.Concat(protocol(l.icmp), field(header, icmpType, []byte{kind}),
		field(header, icmpQuote+l.protocol, []byte{unix.IPPROTO_TCP}), field(header, icmpQuote+l.length+offset, uint16Bytes(port)))
}

func (l layout) setQuoted(offset int32, port uint16) []byte {
	return store(unix.NFT_PAYLOAD_TRANSPORT_HEADER, icmpQuote+l.length+offset, uint16Bytes(port), checksumAt(icmpChecksum))
}

func tcpPort(offset int32, port uint16) []byte {
	return slices.Concat(protocol(unix.IPPROTO_TCP), field(unix.NFT_PAYLOAD_TRANSPORT_HEADER, offset, uint16Bytes(port)))
}

func setTCPPort(offset int32, port uint16) []byte {
	return store(unix.NFT_PAYLOAD_TRANSPORT_HEADER, offset, uint16Bytes(port), checksumAt(tcpChecksum))
}

// arpChains silences the kernel, which answers for a local address on every link.
// Frames from packet sockets do not pass this hook.
func arpChains(address netip.Addr, g Guard) []chain {
	const header = unix.NFT_PAYLOAD_NETWORK_HEADER
	c := chain{name: "output", hook: hook(hookARPOut, 0)}
	from := field(header, arpSender, address.AsSlice())
	for _, name := range g.ARPLinks {
		c.add(meta(unix.NFT_META_OIFNAME), equals(linkName(name)...), accept())
	}
	c.add(from, field(header, arpOperation, uint16Bytes(arpReply)), drop())
	if g.Own.Is4() {
		c.add(from, field(header, arpOperation, uint16Bytes(arpRequest)), store(header, arpSender, g.Own.AsSlice(), nil))
	}
	return []chain{c}
}
