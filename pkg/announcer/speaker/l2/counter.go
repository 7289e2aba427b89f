package l2

import (
	"fmt"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// packetCounter counts frames without waking the process. Its socket is never read, so the small
// buffer fills up, and the kernel counts all later frames as dropped. A reader's socket cannot do
// this, because Linux does not count frames that a filter rejects. IPv6 has no counter, because the
// filter would run for every data packet.
type packetCounter struct{ fd int }

// Counter opens a packet socket on l that only counts the frames of etherType that pass the filter
// f.
func (systemSockets) Counter(l plan.Link, etherType int, f []bpf.RawInstruction) (Counter, error) {
	// The socket has no protocol until it is bound, so it counts nothing before it has its filter.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	c := packetCounter{fd}
	if err := c.prepare(l.Index, etherType, f); err != nil {
		c.Close()
		return nil, fmt.Errorf("open counter on %s: %w", l.Name, err)
	}
	return c, nil
}

// prepare attaches the filter, shrinks the receive buffer, and then binds the socket to the
// interface with the given index.
func (c packetCounter) prepare(index, etherType int, f []bpf.RawInstruction) error {
	f, err := onLink(index, f)
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(f))
	for i, ins := range f {
		filter[i] = unix.SockFilter{Code: ins.Op, Jt: ins.Jt, Jf: ins.Jf, K: ins.K}
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.SetsockoptSockFprog(c.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program); err != nil {
		return os.NewSyscallError("attach filter", err)
	}
	if err := unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0); err != nil { // the kernel's minimum
		return os.NewSyscallError("shrink buffer", err)
	}
	to := unix.SockaddrLinklayer{Ifindex: index, Protocol: uint16(etherType>>8 | etherType<<8&0xff00)}
	return os.NewSyscallError("bind", unix.Bind(c.fd, &to))
}

// Count returns the number of frames that passed the filter since the last call, or 0 on error.
func (c packetCounter) Count() uint64 {
	stats, err := unix.GetsockoptTpacketStats(c.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return uint64(stats.Packets) // includes dropped frames
}

// Close closes the socket.
func (c packetCounter) Close() { _ = unix.Close(c.fd) } // there is nothing to flush
