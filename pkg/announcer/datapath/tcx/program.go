package tcx

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
)

// The program's results, from linux/bpf.h.
const (
	tcxNext = -1 // continue with Cilium's program
	tcxPass = 0  // skip the other programs, and go up the stack
)

// The labels that several steps jump to.
const (
	toCilium = "to Cilium"
	toRules  = "to the rules"
	ports    = "ports"
	admitted = "admitted"
	note     = "note"
)

// The registers that keep their values across calls. R0 has the result of a call, and R1 to R5 its
// arguments.
const (
	packet    = asm.R6 // the struct __sk_buff
	offset    = asm.R7 // where the next header begins in the packet
	arrival   = asm.R8 // the interface's value in mapInterfaces
	variables = asm.R9 // the value of mapVariables
)

// The offsets in struct __sk_buff.
const (
	skbProtocol = 16
	skbVLANTag  = 24
	skbPriority = 32
	skbIfindex  = 40
)

// workspace is the value of mapVariables. The variables are not on the stack, because without
// CAP_PERFMON many kernels from 6.6 to 6.12 reject narrow stores there.
//
// The program looks the fields up as keys. The bytes from Range.Network to the end of Socket identify a
// connection in mapNotes.
type workspace struct {
	Range      sourceRange // Network is the packet's source
	SourcePort [2]byte
	_          [2]byte
	Socket     socket  // the packet's destination
	Scratch    socket  // a key that is needed only briefly: a socket, an address or an index
	TTL        byte    // or the hop limit
	_          [7]byte // start zeroes the fields above, eight bytes at a time
	Header     [40]byte
}

// The offsets of the variables in workspace.
const (
	rangeLength     = int16(unsafe.Offsetof(workspace{}.Range))
	list            = rangeLength + int16(unsafe.Offsetof(sourceRange{}.List))
	source          = rangeLength + int16(unsafe.Offsetof(sourceRange{}.Network))
	sourcePort      = int16(unsafe.Offsetof(workspace{}.SourcePort))
	destination     = int16(unsafe.Offsetof(workspace{}.Socket))
	protocol        = destination + socketProtocol
	destinationPort = destination + int16(unsafe.Offsetof(socket{}.Port))
	scratch         = int16(unsafe.Offsetof(workspace{}.Scratch))
	ttl             = int16(unsafe.Offsetof(workspace{}.TTL))
	header          = int16(unsafe.Offsetof(workspace{}.Header)) // the header that is being read
)

// The offsets within keys and values, and the sizes that follow from workspace.
const (
	addressBytes   = int16(unsafe.Offsetof(address{}.Bytes))
	socketProtocol = int16(unsafe.Offsetof(socket{}.Protocol))
	arrivalMAC     = int16(unsafe.Offsetof(attachment{}.MAC))
	arrivalFlags   = int16(unsafe.Offsetof(attachment{}.Flags))
	connectionSize = uint32(destination-source) + uint32(unsafe.Sizeof(socket{}))
	variablesSize  = uint32(unsafe.Sizeof(workspace{}))
)

// maxExtensionHeaders is the number of IPv6 extension headers that the program skips. Cilium drops
// a packet that has more.
const maxExtensionHeaders = 4

// code is a sequence of instructions. A step continues with the next step unless it jumps.
type code = asm.Instructions

// assembler writes the steps of a program that uses the given maps.
type assembler map[mapName]*ebpf.Map

// assemble returns the program. A packet that it cannot parse stays with Cilium.
func assemble(maps assembler) code {
	return slices.Concat(
		maps.start(),
		maps.readInterface(),
		readIP(),
		readPorts(),
		maps.findList(),
		maps.puntExcludedClient(),
		label(admitted),
		skipOtherHostsFrame(),
		maps.puntUnknownConnection(),
		maps.noteConnection(),
		result(toCilium, tcxNext),
		result(toRules, tcxPass),
	)
}

// start sets packet and variables, and zeroes the variables.
func (m assembler) start() code {
	const key = -8 // on the stack
	c := code{
		asm.Mov.Reg(packet, asm.R1),
		asm.Mov.Imm(asm.R1, 0),
		asm.StoreMem(asm.RFP, key, asm.R1, asm.DWord),
		asm.LoadMapPtr(asm.R1, m[mapVariables].FD()),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, key),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, toCilium),
		asm.Mov.Reg(variables, asm.R0),
		asm.Mov.Imm(asm.R1, 0),
	}
	for at := int16(0); at < header; at += 8 {
		c = append(c, asm.StoreMem(variables, at, asm.R1, asm.DWord))
	}
	return c
}

// readInterface sets arrival, and sets offset to the IP header. A packet with a VLAN ID is skipped,
// because it belongs to the VLAN's interface, which has its own attachment.
func (m assembler) readInterface() code {
	const vlanID, ethernetHeaderSize = 0xfff, 14
	return slices.Concat(
		code{
			asm.LoadMem(asm.R1, packet, skbVLANTag, asm.Word),
			asm.JSet.Imm(asm.R1, vlanID, toCilium),
			asm.LoadMem(asm.R1, packet, skbIfindex, asm.Word),
			asm.StoreMem(variables, scratch, asm.R1, asm.Word),
		},
		m.lookUp(mapInterfaces, scratch),
		code{
			asm.JEq.Imm(asm.R0, 0, toCilium),
			asm.Mov.Reg(arrival, asm.R0),
			asm.Mov.Imm(offset, 0),
		},
		jumpWithout(flagEthernet, "IP"),
		code{asm.Mov.Imm(offset, ethernetHeaderSize)},
		label("IP"),
	)
}

// readIP sets source, destination and protocol, and advances offset to the transport header. It skips
// every fragment but the first, which alone has the ports.
func readIP() code {
	return slices.Concat(
		code{
			asm.LoadMem(asm.R1, packet, skbProtocol, asm.Word),
			asm.HostTo(asm.BE, asm.R1, asm.Half),
			asm.JEq.Imm(asm.R1, unix.ETH_P_IPV6, "IPv6"),
			asm.JNE.Imm(asm.R1, unix.ETH_P_IP, toCilium),
		},
		readIPv4(),
		code{asm.Ja.Label(ports)},
		label("IPv6"),
		readIPv6(),
		label(ports),
	)
}

// readIPv4 reads the header of RFC 791, section 3.1.
func readIPv4() code {
	const fragmentOffset, headerWords = 0x1fff, 0x0f
	return slices.Concat(
		readHeader(20),
		loadUint16(asm.R1, header+6),
		code{asm.JSet.Imm(asm.R1, fragmentOffset, toCilium)},
		copyVariable(ttl, header+8, asm.Byte),
		setProtocol(header+9),
		setAddress(source, unix.AF_INET, header+12, 4),
		setAddress(destination, unix.AF_INET, header+16, 4),
		code{
			asm.LoadMem(asm.R1, variables, header, asm.Byte),
			asm.And.Imm(asm.R1, headerWords),
			asm.Mul.Imm(asm.R1, 4),
			asm.Add.Reg(offset, asm.R1),
		},
	)
}

// readIPv6 reads the header of RFC 8200, section 3, and skips the extension headers.
func readIPv6() code {
	const size = 40
	c := slices.Concat(
		readHeader(size),
		setProtocol(header+6),
		copyVariable(ttl, header+7, asm.Byte),
		setAddress(source, unix.AF_INET6, header+8, 16),
		setAddress(destination, unix.AF_INET6, header+24, 16),
		code{asm.Add.Imm(offset, size)},
	)
	for i := range maxExtensionHeaders {
		c = append(c, skipExtensionHeader(i)...)
	}
	return c
}

// skipExtensionHeader skips one header of RFC 8200, section 4, or jumps to ports if there is none. Like
// nftables, it treats IPsec's headers as the transport protocol. number makes its labels unique.
func skipExtensionHeader(number int) code {
	const minSize, fragmentOffset = 8, 0xfff8
	options, skip := fmt.Sprint("options ", number), fmt.Sprint("skip ", number)
	return slices.Concat(
		code{
			asm.LoadMem(asm.R1, variables, protocol, asm.Half),
			asm.JEq.Imm(asm.R1, unix.IPPROTO_HOPOPTS, options),
			asm.JEq.Imm(asm.R1, unix.IPPROTO_ROUTING, options),
			asm.JEq.Imm(asm.R1, unix.IPPROTO_DSTOPTS, options),
			asm.JNE.Imm(asm.R1, unix.IPPROTO_FRAGMENT, ports),
		},
		readHeader(4),
		loadUint16(asm.R1, header+2),
		code{asm.JSet.Imm(asm.R1, fragmentOffset, toCilium), asm.Ja.Label(skip)},
		label(options),
		readHeader(2),
		code{asm.LoadMem(asm.R1, variables, header+1, asm.Byte), asm.Mul.Imm(asm.R1, minSize), asm.Add.Reg(offset, asm.R1)},
		label(skip),
		code{asm.Add.Imm(offset, minSize)},
		setProtocol(header),
	)
}

// readPorts sets sourcePort and destinationPort. All three protocols of Services begin with them.
func readPorts() code {
	return slices.Concat(
		code{
			asm.LoadMem(asm.R1, variables, protocol, asm.Half),
			asm.JEq.Imm(asm.R1, unix.IPPROTO_TCP, "has ports"),
			asm.JEq.Imm(asm.R1, unix.IPPROTO_UDP, "has ports"),
			asm.JNE.Imm(asm.R1, unix.IPPROTO_SCTP, toCilium),
		},
		label("has ports"),
		readHeader(4),
		copyVariable(sourcePort, header, asm.Half),
		copyVariable(destinationPort, header+2, asm.Half),
	)
}

// findList sets list to the packet's decide.ListID, or jumps to admitted if the socket is not filtered.
//
// A node port counts only at this node's own IPs. With direct server return, other nodes forward
// clients' packets to this node's pods, whose ports may equal a filtered node port.
func (m assembler) findList() code {
	return slices.Concat(
		m.lookUp(mapSockets, destination),
		code{asm.JNE.Imm(asm.R0, 0, "found")},
		m.lookUp(mapOwn, destination),
		code{asm.JEq.Imm(asm.R0, 0, admitted)},
		copyVariable(scratch, destination, asm.Word),             // the family; the IP stays zero
		copyVariable(scratch+socketProtocol, protocol, asm.Word), // the protocol and the port
		m.lookUp(mapSockets, scratch),
		code{asm.JEq.Imm(asm.R0, 0, admitted)},
		label("found"),
		code{
			asm.LoadMem(asm.R1, asm.R0, 0, asm.Word),
			asm.JEq.Imm(asm.R1, int32(decide.Everybody), admitted),
			asm.StoreMem(variables, list, asm.R1, asm.Word),
		},
	)
}

// puntExcludedClient jumps to admitted if the source is in the list, or is a node by its IP or MAC.
// Otherwise it punts the packet to the rules, which refuse it.
func (m assembler) puntExcludedClient() code {
	const sourceMAC, macSize = 6, 6
	return slices.Concat(
		code{asm.StoreImm(variables, rangeLength, int64(bitsBeforeNetwork+128), asm.Word)},
		m.lookUp(mapRanges, rangeLength),
		code{asm.JNE.Imm(asm.R0, 0, admitted)},
		m.lookUp(mapExempt, source),
		code{asm.JNE.Imm(asm.R0, 0, admitted)},
		jumpWithout(flagEthernet, toRules),
		code{asm.StoreImm(variables, scratch, 0, asm.Word), asm.Mov.Imm(asm.R2, sourceMAC)}, // a MAC has no family
		readBytes(scratch+addressBytes, macSize),
		m.lookUp(mapExempt, scratch),
		code{asm.JEq.Imm(asm.R0, 0, toRules)},
	)
}

// skipOtherHostsFrame leaves a frame with Cilium if it arrives beneath a bridge, and is not for this node's MAC.
func skipOtherHostsFrame() code {
	const macSize, ours = 6, "for this node"
	c := slices.Concat(jumpWithout(flagBridged, ours), code{asm.Mov.Imm(asm.R2, 0)}, readBytes(header, macSize))
	for at := int16(0); at < macSize; at += 2 {
		c = append(c,
			asm.LoadMem(asm.R1, variables, header+at, asm.Half),
			asm.LoadMem(asm.R2, arrival, arrivalMAC+at, asm.Half),
			asm.JNE.Reg(asm.R1, asm.R2, toCilium))
	}
	return append(c, label(ours)...)
}

// puntUnknownConnection handles the TCP packets to the IPs in mapNoted. A packet jumps to note if its
// connection is on this node: its IP does not punt, it has been relayed, or it is a SYN. Any other packet
// is tagged and punted to the rules, which relay it, unless its connection is noted.
func (m assembler) puntUnknownConnection() code {
	const tcpFlags, syn = 13, 0x02
	return slices.Concat(
		code{asm.LoadMem(asm.R1, variables, protocol, asm.Half), asm.JNE.Imm(asm.R1, unix.IPPROTO_TCP, toCilium)},
		m.lookUp(mapNoted, destination),
		code{
			asm.JEq.Imm(asm.R0, 0, toCilium),
			asm.LoadMem(asm.R1, asm.R0, 0, asm.Word),
			asm.JEq.Imm(asm.R1, 0, note),
			asm.LoadMem(asm.R1, variables, ttl, asm.Byte),
			asm.JLE.Imm(asm.R1, RelayedTTL, note),
		},
		readHeader(tcpFlags+1),
		code{asm.LoadMem(asm.R1, variables, header+tcpFlags, asm.Byte), asm.JSet.Imm(asm.R1, syn, note)},
		jumpWithout(flagRelays, toCilium),
		m.call(asm.FnMapPeekElem, mapNotes, source),
		code{
			asm.JEq.Imm(asm.R0, 0, toCilium), // zero means that the filter has the connection
			asm.Mov.Imm(asm.R1, RelayTag),
			asm.StoreMem(packet, skbPriority, asm.R1, asm.Word),
			asm.Ja.Label(toRules),
		},
	)
}

// noteConnection adds the packet's connection to mapNotes.
func (m assembler) noteConnection() code {
	return slices.Concat(label(note), code{asm.Mov.Imm(asm.R3, unix.BPF_ANY)}, m.call(asm.FnMapPushElem, mapNotes, source))
}

// The following functions are the building blocks of the steps.

// label marks a jump target. Its instruction does nothing.
func label(name string) code { return code{asm.Mov.Reg(packet, packet).WithSymbol(name)} }

// result is a jump target that ends the program.
func result(name string, value int32) code {
	return code{asm.Mov.Imm(asm.R0, value).WithSymbol(name), asm.Return()}
}

// jumpWithout jumps to a label unless the packet's interface has a flag.
func jumpWithout(flag int32, to string) code {
	return code{asm.LoadMem(asm.R1, arrival, arrivalFlags, asm.Half), asm.And.Imm(asm.R1, flag), asm.JEq.Imm(asm.R1, 0, to)}
}

// call calls a helper function with a map, and the address of a variable.
func (m assembler) call(helper asm.BuiltinFunc, name mapName, variable int16) code {
	return code{asm.LoadMapPtr(asm.R1, m[name].FD()), asm.Mov.Reg(asm.R2, variables), asm.Add.Imm(asm.R2, int32(variable)), helper.Call()}
}

// lookUp sets R0 to the address of the key's value, or to zero if the map lacks the key.
func (m assembler) lookUp(name mapName, key int16) code {
	return m.call(asm.FnMapLookupElem, name, key)
}

// readHeader copies size bytes from offset in the packet to header.
func readHeader(size int32) code {
	return append(code{asm.Mov.Reg(asm.R2, offset)}, readBytes(header, size)...)
}

// readBytes copies size bytes from the offset in R2 to a variable. A truncated packet stays with Cilium.
func readBytes(to int16, size int32) code {
	return code{
		asm.Mov.Reg(asm.R1, packet),
		asm.Mov.Reg(asm.R3, variables),
		asm.Add.Imm(asm.R3, int32(to)),
		asm.Mov.Imm(asm.R4, size),
		asm.FnSkbLoadBytes.Call(),
		asm.JNE.Imm(asm.R0, 0, toCilium),
	}
}

// loadUint16 loads a number that is stored in network byte order.
func loadUint16(to asm.Register, from int16) code {
	return code{asm.LoadMem(to, variables, from, asm.Half), asm.HostTo(asm.BE, to, asm.Half)}
}

func copyVariable(to, from int16, size asm.Size) code {
	return code{asm.LoadMem(asm.R1, variables, from, size), asm.StoreMem(variables, to, asm.R1, size)}
}

func setProtocol(from int16) code {
	return code{asm.LoadMem(asm.R1, variables, from, asm.Byte), asm.StoreMem(variables, protocol, asm.R1, asm.Half)}
}

// setAddress fills a variable of the type address with an IP of size bytes.
func setAddress(to int16, family int64, from, size int16) code {
	c := code{asm.StoreImm(variables, to, family, asm.Word)}
	for i := int16(0); i < size; i += 4 {
		c = append(c, copyVariable(to+addressBytes+i, from+i, asm.Word)...)
	}
	return c
}
