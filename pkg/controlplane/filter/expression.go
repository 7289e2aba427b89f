package filter

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// Each function returns expressions of nftables, which all use one register.
const register = unix.NFT_REG_1

const verdictDrop, verdictAccept = 0, 1 // NF_DROP, NF_ACCEPT

func expression(name string, attributes ...[]byte) []byte {
	return nested(unix.NFTA_LIST_ELEM, text(unix.NFTA_EXPR_NAME, name), nested(unix.NFTA_EXPR_DATA, attributes...))
}

func hook(which, priority int32) []byte {
	return slices.Concat(text(unix.NFTA_CHAIN_TYPE, "filter"),
		nested(unix.NFTA_CHAIN_HOOK, number(unix.NFTA_HOOK_HOOKNUM, which), number(unix.NFTA_HOOK_PRIORITY, priority)))
}

func load(header, offset int32, length int) []byte {
	return expression("payload", number(unix.NFTA_PAYLOAD_DREG, register), number(unix.NFTA_PAYLOAD_BASE, header),
		number(unix.NFTA_PAYLOAD_OFFSET, offset), number(unix.NFTA_PAYLOAD_LEN, int32(length)))
}

// field matches bytes of a header.
func field(header, offset int32, want []byte) []byte {
	return slices.Concat(load(header, offset, len(want)), equals(want...))
}

// store overwrites bytes of a header. checksum is nil or comes from checksumAt.
func store(header, offset int32, data, checksum []byte) []byte {
	return slices.Concat(immediate(register, value(data...)),
		expression("payload", number(unix.NFTA_PAYLOAD_SREG, register), number(unix.NFTA_PAYLOAD_BASE, header),
			number(unix.NFTA_PAYLOAD_OFFSET, offset), number(unix.NFTA_PAYLOAD_LEN, int32(len(data))), checksum))
}

func checksumAt(offset int32) []byte {
	return slices.Concat(number(unix.NFTA_PAYLOAD_CSUM_TYPE, unix.NFT_PAYLOAD_CSUM_INET), number(unix.NFTA_PAYLOAD_CSUM_OFFSET, offset))
}

func meta(key int32) []byte {
	return expression("meta", number(unix.NFTA_META_KEY, key), number(unix.NFTA_META_DREG, register))
}

func protocol(want byte) []byte { return slices.Concat(meta(unix.NFT_META_L4PROTO), equals(want)) }

func hasPriority(p uint16) []byte {
	return slices.Concat(meta(unix.NFT_META_PRIORITY), equals(nativeBytes(uint32(p))...))
}

func setPriority(p uint16) []byte {
	return slices.Concat(immediate(register, value(nativeBytes(uint32(p))...)),
		expression("meta", number(unix.NFTA_META_KEY, unix.NFT_META_PRIORITY), number(unix.NFTA_META_SREG, register)))
}

// isLocal is "fib daddr type local".
func isLocal() []byte {
	return slices.Concat(expression("fib", number(unix.NFTA_FIB_DREG, register),
		number(unix.NFTA_FIB_RESULT, unix.NFT_FIB_RESULT_ADDRTYPE), number(unix.NFTA_FIB_FLAGS, unix.NFTA_FIB_F_DADDR)),
		equals(nativeBytes(unix.RTN_LOCAL)...))
}

// flags is "tcp flags & MASK == WANT".
func flags(mask, want byte) []byte {
	return slices.Concat(load(unix.NFT_PAYLOAD_TRANSPORT_HEADER, tcpFlags, 1),
		expression("bitwise", number(unix.NFTA_BITWISE_SREG, register), number(unix.NFTA_BITWISE_DREG, register),
			number(unix.NFTA_BITWISE_LEN, 1), nested(unix.NFTA_BITWISE_MASK, value(mask)), nested(unix.NFTA_BITWISE_XOR, value(0))),
		equals(want))
}

func equals(want ...byte) []byte   { return compare(unix.NFT_CMP_EQ, want) }
func differs(other ...byte) []byte { return compare(unix.NFT_CMP_NEQ, other) }

func compare(operator int32, with []byte) []byte {
	return expression("cmp", number(unix.NFTA_CMP_SREG, register), number(unix.NFTA_CMP_OP, operator), nested(unix.NFTA_CMP_DATA, value(with...)))
}

func accept() []byte { return verdict(verdictAccept, nil) }
func drop() []byte   { return verdict(verdictDrop, nil) }

func jump(chain string) []byte { return verdict(unix.NFT_JUMP, text(unix.NFTA_VERDICT_CHAIN, chain)) }

func verdict(code int32, chain []byte) []byte {
	return immediate(unix.NFT_REG_VERDICT, nested(unix.NFTA_DATA_VERDICT, number(unix.NFTA_VERDICT_CODE, code), chain))
}

func rejectTCP() []byte {
	return expression("reject", number(unix.NFTA_REJECT_TYPE, unix.NFT_REJECT_TCP_RST))
}

func rejectICMP(code byte) []byte {
	return expression("reject", number(unix.NFTA_REJECT_TYPE, unix.NFT_REJECT_ICMP_UNREACH), attribute(unix.NFTA_REJECT_ICMP_CODE, []byte{code}))
}

func immediate(to int32, data []byte) []byte {
	return expression("immediate", number(unix.NFTA_IMMEDIATE_DREG, to), nested(unix.NFTA_IMMEDIATE_DATA, data))
}

func value(b ...byte) []byte { return attribute(unix.NFTA_DATA_VALUE, b) }

func uint16Bytes(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }
func nativeBytes(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func linkName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}
