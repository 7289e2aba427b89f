package links

import (
	"encoding/binary"
	"math"
	"os"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Offsets in a route notification, which is a struct nlmsghdr followed by a struct rtmsg.
const (
	messageTypeOffset   = 4
	prefixLengthOffset  = unix.SizeofNlMsghdr + 1
	routeProtocolOffset = unix.SizeofNlMsghdr + 5
	routeScopeOffset    = unix.SizeofNlMsghdr + 6
)

// notificationFilter returns a socket filter that drops notifications about the routes of routing
// daemons. A burst of them would overflow the socket, and the Watcher could miss a carrier loss.
// The filter must accept every notification that isRelevant accepts.
func notificationFilter() []bpf.Instruction {
	accept, drop := bpf.RetConstant{Val: math.MaxInt32}, bpf.RetConstant{Val: 0}
	filter := []bpf.Instruction{
		bpf.LoadAbsolute{Off: messageTypeOffset, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: asLoaded(unix.RTM_NEWROUTE), SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: asLoaded(unix.RTM_DELROUTE), SkipTrue: 1},
		accept,
	}
	acceptIf := func(offset uint32, values ...uint32) {
		filter = append(filter, bpf.LoadAbsolute{Off: offset, Size: 1})
		for _, value := range values {
			filter = append(filter, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: 1}, accept)
		}
	}
	acceptIf(prefixLengthOffset, 0) // a default route
	acceptIf(routeScopeOffset, unix.RT_SCOPE_LINK)
	acceptIf(routeProtocolOffset, unix.RTPROT_KERNEL, unix.RTPROT_BOOT, unix.RTPROT_STATIC, unix.RTPROT_DHCP, unix.RTPROT_RA)
	return append(filter, drop)
}

// asLoaded returns the number that BPF reads from a 16-bit netlink field that contains value.
// Netlink uses the host's byte order, but BPF always reads big-endian.
func asLoaded(value uint16) uint32 {
	return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, value)))
}

// attachFilter attaches notificationFilter to the netlink socket fd.
func attachFilter(fd int) error {
	raw, err := bpf.Assemble(notificationFilter())
	if err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(raw)), Filter: (*unix.SockFilter)(unsafe.Pointer(&raw[0]))}
	return os.NewSyscallError("attach filter", unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program))
}
