package nat

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Offsets of header fields, in bytes.
const (
	ipv4Destination = 16
	ipv6Destination = 24
	tcpDestination  = 2
	tcpFlags        = 13
)

const (
	flagSYN     = 0x02
	verdictDrop = 0 // NF_DROP
)

// destination is "ip daddr ADDRESS tcp dport PORT".
func destination(to netip.AddrPort) []byte {
	offset := int32(ipv6Destination)
	if to.Addr().Is4() {
		offset = ipv4Destination
	}
	address := to.Addr().AsSlice()
	protocol := expression("meta", number(unix.NFTA_META_KEY, unix.NFT_META_L4PROTO), number(unix.NFTA_META_DREG, unix.NFT_REG_1))
	return slices.Concat(
		load(unix.NFT_PAYLOAD_NETWORK_HEADER, offset, int32(len(address))), equals(address...),
		protocol, equals(unix.IPPROTO_TCP),
		load(unix.NFT_PAYLOAD_TRANSPORT_HEADER, tcpDestination, 2), equals(port(to)...))
}

// dnat is "dnat to ADDRESS:PORT".
func dnat(to netip.AddrPort) []byte {
	return slices.Concat(
		immediate(unix.NFT_REG_1, value(to.Addr().AsSlice()...)),
		immediate(unix.NFT_REG_2, value(port(to)...)),
		expression("nat",
			number(unix.NFTA_NAT_TYPE, unix.NFT_NAT_DNAT), number(unix.NFTA_NAT_FAMILY, int32(familyOf(to.Addr()))),
			number(unix.NFTA_NAT_REG_ADDR_MIN, unix.NFT_REG_1), number(unix.NFTA_NAT_REG_PROTO_MIN, unix.NFT_REG_2)))
}

func drop() []byte {
	return immediate(unix.NFT_REG_VERDICT, nested(unix.NFTA_DATA_VERDICT, number(unix.NFTA_VERDICT_CODE, verdictDrop)))
}

// resetEstablished is "tcp flags & syn == 0 reject with tcp reset".
func resetEstablished() []byte {
	return slices.Concat(
		load(unix.NFT_PAYLOAD_TRANSPORT_HEADER, tcpFlags, 1),
		expression("bitwise",
			number(unix.NFTA_BITWISE_SREG, unix.NFT_REG_1), number(unix.NFTA_BITWISE_DREG, unix.NFT_REG_1), number(unix.NFTA_BITWISE_LEN, 1),
			nested(unix.NFTA_BITWISE_MASK, value(flagSYN)), nested(unix.NFTA_BITWISE_XOR, value(0))),
		equals(0),
		expression("reject", number(unix.NFTA_REJECT_TYPE, unix.NFT_REJECT_TCP_RST)))
}

func expression(name string, attributes ...[]byte) []byte {
	return nested(unix.NFTA_LIST_ELEM, text(unix.NFTA_EXPR_NAME, name), nested(unix.NFTA_EXPR_DATA, attributes...))
}

func load(header, offset, length int32) []byte {
	return expression("payload", number(unix.NFTA_PAYLOAD_DREG, unix.NFT_REG_1), number(unix.NFTA_PAYLOAD_BASE, header),
		number(unix.NFTA_PAYLOAD_OFFSET, offset), number(unix.NFTA_PAYLOAD_LEN, length))
}

func equals(want ...byte) []byte {
	return expression("cmp", number(unix.NFTA_CMP_SREG, unix.NFT_REG_1), number(unix.NFTA_CMP_OP, unix.NFT_CMP_EQ),
		nested(unix.NFTA_CMP_DATA, value(want...)))
}

func immediate(register int32, data []byte) []byte {
	return expression("immediate", number(unix.NFTA_IMMEDIATE_DREG, register), nested(unix.NFTA_IMMEDIATE_DATA, data))
}

func value(b ...byte) []byte { return attribute(unix.NFTA_DATA_VALUE, b) }

func port(a netip.AddrPort) []byte { return binary.BigEndian.AppendUint16(nil, a.Port()) }

// familyOf returns the number of the family, which is the same for sockets and netfilter.
func familyOf(a netip.Addr) byte {
	if a.Is4() {
		return unix.NFPROTO_IPV4
	}
	return unix.NFPROTO_IPV6
}
