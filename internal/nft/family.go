package nft

import (
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// Family contains the constants that differ between IPv4 and IPv6.
type Family struct {
	Table   nftables.TableFamily
	Address nftables.SetDatatype
	Size    int // address length in bytes

	Source, Destination, Protocol, TTL uint32 // offsets in the IP header
	Checksum                           uint32 // offset in the IP header; 0 if there is no checksum
	Length                             uint32 // length of the IP header without options

	ICMP                   byte // protocol number
	EchoRequest, EchoReply byte // ICMP types
	Unreachable, TooBig    byte // ICMP types
	PortUnreachable        byte // ICMP code
}

// FamilyOf returns the constants for a's IP family.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return Family{
			Table: nftables.TableFamilyIPv4, Address: nftables.TypeIPAddr, Size: 4,
			Source: 12, Destination: 16, Protocol: 9, TTL: 8, Checksum: 10, Length: 20,
			ICMP: unix.IPPROTO_ICMP, EchoRequest: 8, EchoReply: 0, Unreachable: 3, TooBig: 3, PortUnreachable: 3,
		}
	}
	return Family{
		Table: nftables.TableFamilyIPv6, Address: nftables.TypeIP6Addr, Size: 16,
		Source: 8, Destination: 24, Protocol: 6, TTL: 7, Length: 40,
		ICMP: unix.IPPROTO_ICMPV6, EchoRequest: 128, EchoReply: 129, Unreachable: 1, TooBig: 2, PortUnreachable: 4,
	}
}

// Has reports whether a belongs to this IP family.
func (f Family) Has(a netip.Addr) bool { return a.BitLen() == 8*f.Size }

// ICMPType matches this family's ICMP messages of the given type.
func (f Family) ICMPType(kind byte) Expr { return All(Protocol(f.ICMP), Field(Transport, 0, kind)) }

// ARPOperation, ARPSender and ARPTarget are the offsets of the opcode, the sender IP and the target
// IP in an ARP packet, relative to Network.
const ARPOperation, ARPSender, ARPTarget = 6, 14, 24

// ARPRequest and ARPReply are ARP opcodes.
const ARPRequest, ARPReply = 1, 2

// ARPOutput is the hook for ARP packets that the kernel sends. Frames from packet sockets bypass
// it.
const ARPOutput = 1
