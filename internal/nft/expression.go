package nft

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Expr is a fragment of a rule. A fragment that loads a value stores it in Register, where the next
// fragment reads it.
type Expr []expr.Any

// Register is the nftables register that all fragments use.
const Register = unix.NFT_REG_1

// The packet headers that offsets can be relative to.
const (
	Network   = expr.PayloadBaseNetworkHeader
	Transport = expr.PayloadBaseTransportHeader
)

// All concatenates rule fragments. Evaluation of a rule stops at the first fragment that does not
// match.
func All(parts ...Expr) Expr { return slices.Concat(parts...) }

// Value loads the constant b into Register.
func Value(b ...byte) Expr { return Expr{&expr.Immediate{Register: Register, Data: b}} }

// Load loads length bytes at offset in a packet header into Register.
func Load(header expr.PayloadBase, offset uint32, length int) Expr {
	return Expr{&expr.Payload{DestRegister: Register, Base: header, Offset: offset, Len: uint32(length)}}
}

// Field matches packets whose header contains the bytes want at offset.
func Field(header expr.PayloadBase, offset uint32, want ...byte) Expr {
	return All(Load(header, offset, len(want)), Equals(want...))
}

// Checksums specifies the checksums to update when a field is rewritten.
type Checksums struct {
	At     uint32 // offset of the checksum in the same header; 0 if there is none
	Pseudo bool   // also update the transport checksum, which covers the pseudo-header
}

// Store overwrites length bytes at offset in a packet header with the value in Register, and
// updates the checksums in sums.
func Store(header expr.PayloadBase, offset uint32, length int, sums Checksums) Expr {
	store := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: Register, Base: header, Offset: offset, Len: uint32(length)}
	if sums.At != 0 || sums.Pseudo {
		// The library requests a transport checksum update only together with a checksum in this
		// header, which IPv6 lacks. In that case, let the kernel adjust two bytes that the store
		// overwrites anyway.
		store.CsumType = expr.CsumTypeInet
		store.CsumOffset = cmp.Or(sums.At, offset)
	}
	if sums.Pseudo {
		store.CsumFlags = unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR
	}
	return Expr{store}
}

// Meta loads packet metadata, such as the mark or the input interface, into Register.
func Meta(key expr.MetaKey) Expr { return Expr{&expr.Meta{Key: key, Register: Register}} }

// SetMeta sets the packet metadata named by key to the value in Register.
func SetMeta(key expr.MetaKey) Expr {
	return Expr{&expr.Meta{Key: key, Register: Register, SourceRegister: true}}
}

// Protocol matches packets whose transport protocol number is want.
func Protocol(want byte) Expr { return All(Meta(expr.MetaKeyL4PROTO), Equals(want)) }

// Bits replaces the value in Register with (value & keep) ^ flip.
func Bits(keep, flip []byte) Expr {
	return Expr{&expr.Bitwise{SourceRegister: Register, DestRegister: Register, Len: uint32(len(keep)), Mask: keep, Xor: flip}}
}

// FIN, SYN, RST and ACK are TCP header flags.
const FIN, SYN, RST, ACK = 0x01, 0x02, 0x04, 0x10

// TCPFlags loads the packet's TCP flags, ANDed with mask, into Register.
func TCPFlags(mask byte) Expr { return All(Load(Transport, 13, 1), Bits([]byte{mask}, []byte{0})) }

// Equals matches if the value in Register equals want.
func Equals(want ...byte) Expr { return compare(expr.CmpOpEq, want) }

// Differs matches if the value in Register differs from other.
func Differs(other ...byte) Expr { return compare(expr.CmpOpNeq, other) }

// Exceeds matches if the value in Register is greater than limit. Both are in network byte order.
func Exceeds(limit ...byte) Expr { return compare(expr.CmpOpGt, limit) }

// AtMost matches if the value in Register is at most limit. Both are in network byte order.
func AtMost(limit ...byte) Expr { return compare(expr.CmpOpLte, limit) }

func compare(op expr.CmpOp, with []byte) Expr {
	return Expr{&expr.Cmp{Op: op, Register: Register, Data: with}}
}

// Accept accepts the packet in this base chain. Other base chains and tables can still drop it.
func Accept() Expr { return Expr{&expr.Verdict{Kind: expr.VerdictAccept}} }

// Drop discards the packet.
func Drop() Expr { return Expr{&expr.Verdict{Kind: expr.VerdictDrop}} }

// Jump evaluates the named chain, and continues in the current chain when that one returns.
func Jump(chain string) Expr { return Expr{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}} }

// Goto continues in the named chain, and does not return to the current chain.
func Goto(chain string) Expr { return Expr{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }

// Return resumes evaluation in the calling chain.
func Return() Expr { return Expr{&expr.Verdict{Kind: expr.VerdictReturn}} }

// Reset rejects a TCP packet with a reset.
func Reset() Expr { return Expr{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}} }

// Unreachable rejects a packet with an ICMP "destination unreachable" error that has the given
// code.
func Unreachable(code byte) Expr {
	return Expr{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: code}}
}

// Port encodes a port number in network byte order.
func Port(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

// Native encodes n in host byte order, which the kernel uses for metadata such as marks.
func Native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

// LinkName pads an interface name to IFNAMSIZ bytes, for comparison with a name loaded by Meta.
func LinkName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}

// InputType matches packets whose input interface has the given hardware type, such as ARPHRD_ETHER.
func InputType(want uint16) Expr {
	return All(Meta(expr.MetaKeyIIFTYPE), Equals(binary.NativeEndian.AppendUint16(nil, want)...))
}

// OtherInputType matches the packets that InputType(other) does not match.
func OtherInputType(other uint16) Expr {
	return All(Meta(expr.MetaKeyIIFTYPE), Differs(binary.NativeEndian.AppendUint16(nil, other)...))
}

// InputKind matches packets whose input interface has the given kind, such as "tun". It has no negation:
// a physical interface has no kind, and matches no rule that loads the kind.
func InputKind(want string) Expr {
	const metaIIFKind = 26 // NFT_META_IIFKIND
	return All(Meta(metaIIFKind), Equals(LinkName(want)...))
}

// SourceMAC loads the frame's source MAC into Register. The rule does not match if the input
// interface is not Ethernet.
func SourceMAC() Expr {
	return All(InputType(unix.ARPHRD_ETHER), Load(expr.PayloadBaseLLHeader, 6, 6))
}

// ToLocal matches packets addressed to one of this host's IPs ("fib daddr type local").
func ToLocal() Expr {
	return All(Expr{&expr.Fib{Register: Register, ResultADDRTYPE: true, FlagDADDR: true}}, Equals(Native(unix.RTN_LOCAL)...))
}
