package l2

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
)

// snapLen is the number of bytes of a frame that a filter accepts. It covers any frame.
const snapLen = 1 << 16

var (
	drop   = bpf.RetConstant{Val: 0}
	accept = bpf.RetConstant{Val: snapLen}
)

// The kernel's packet types PACKET_HOST, PACKET_BROADCAST and PACKET_MULTICAST (linux/if_packet.h).
const (
	toUs        = 0
	toAll       = 1
	toMulticast = 2
)

// toThisHost drops frames that the kernel has classified as PACKET_OTHERHOST. That is the only way
// to recognize a frame of a VLAN that has no sub-interface, because the frame arrives without its
// tag.
var toThisHost = dropUnless(bpf.LoadExtension{Num: bpf.ExtType}, toUs, toAll, toMulticast)

// onLink returns the filter f, preceded by a check that drops frames from any interface other than
// index. The kernel also delivers the frames of VLANs and MACVLANs to a socket on their parent
// interface. Index 0 means all interfaces, and returns f unchanged.
func onLink(index int, f []bpf.RawInstruction) ([]bpf.RawInstruction, error) {
	if index == 0 {
		return f, nil
	}
	first, err := bpf.Assemble(dropUnless(bpf.LoadExtension{Num: bpf.ExtInterfaceIndex}, uint32(index)))
	return append(first, f...), err
}

// assembleFilter assembles the BPF filter for an ARP or NDP socket. It accepts frames for this host
// that concern an IP in prefixes and were not sent from own. Other frames never wake the process.
func assembleFilter(p protocol, own mac, prefixes []netip.Prefix) ([]bpf.RawInstruction, error) {
	raw, err := bpf.Assemble(slices.Concat(toThisHost, p.filter(own, prefixes)))
	if err != nil {
		return nil, fmt.Errorf("assemble the %s filter: %w", p.name(), err)
	}
	return raw, nil
}

// dropUnless returns BPF instructions that drop a frame unless the result of load equals one of the
// values.
func dropUnless(load bpf.Instruction, values ...uint32) []bpf.Instruction {
	out := []bpf.Instruction{load}
	for i, v := range values {
		toEnd := uint8(len(values) - i)
		out = append(out, bpf.JumpIf{Cond: bpf.JumpEqual, Val: v, SkipTrue: toEnd})
	}
	return append(out, drop)
}

// dropFrom returns BPF instructions that drop a frame whose Ethernet source is own.
func dropFrom(own mac) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(own[2:]), SkipTrue: 3},
		bpf.LoadAbsolute{Off: 6, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(binary.BigEndian.Uint16(own[:])), SkipTrue: 1},
		drop,
	}
}

// acceptIn returns BPF instructions that accept a frame if the IP at offset off is in one of the
// prefixes, and otherwise fall through. A frame that is too short is dropped.
func acceptIn(off uint32, prefixes []netip.Prefix) []bpf.Instruction {
	var out []bpf.Instruction
	for _, p := range prefixes {
		out = append(out, acceptInOne(off, p)...)
	}
	return out
}

// acceptInOne returns BPF instructions that accept a frame if the IP at offset off is in p, and
// otherwise fall through. They compare one 32-bit word at a time, and mask the last word.
func acceptInOne(off uint32, p netip.Prefix) []bpf.Instruction {
	address := p.Masked().Addr().AsSlice()
	var words [][]bpf.Instruction
	for left, at := p.Bits(), 0; left > 0; left, at = left-32, at+4 {
		word := []bpf.Instruction{bpf.LoadAbsolute{Off: off + uint32(at), Size: 4}}
		if left < 32 {
			word = append(word, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: ^uint32(0) << (32 - left)})
		}
		words = append(words, append(word, bpf.JumpIf{
			Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(address[at:]),
		}))
	}
	out := slices.Concat(append(words, []bpf.Instruction{accept})...)
	for i, ins := range out {
		if jump, ok := ins.(bpf.JumpIf); ok {
			jump.SkipTrue = uint8(len(out) - i - 1)
			out[i] = jump
		}
	}
	return out
}
