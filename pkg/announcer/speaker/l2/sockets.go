package l2

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Conn is a packet socket on one interface. It is safe for concurrent use.
type Conn interface {
	// Reader returns a function that waits for a frame and reads it into b. The function must be
	// used by one goroutine, does not allocate, and fails after Close.
	Reader() func(b []byte) (int, error)

	// Sender returns a function that sends a frame without blocking. The function must be used by
	// one goroutine, and does not allocate.
	Sender() func(frame []byte) error

	// SetFilter replaces the BPF filter, without losing any frame that both filters accept.
	SetFilter(f []bpf.RawInstruction) error

	// Join subscribes the interface to an Ethernet multicast group, and Leave unsubscribes it.
	// Closing the Conn ends all memberships.
	Join(group [6]byte) error
	Leave(group [6]byte) error

	// Overflow returns how many frames the kernel has dropped since the last call because the
	// receive buffer was full.
	Overflow() uint64

	Close() error
}

// Sockets opens the sockets that the speaker needs on an interface.
type Sockets interface {
	// Packet opens a Conn that receives the frames of etherType that pass f. It fails with ENETDOWN
	// if the interface is down.
	Packet(l plan.Link, etherType int, f []bpf.RawInstruction) (Conn, error)

	// Counter opens a Counter of frames of etherType that f lets through.
	Counter(l plan.Link, etherType int, f []bpf.RawInstruction) (Counter, error)

	// Reporter opens a socket for MLD memberships on l.
	Reporter(l plan.Link) (Reporter, error)
}

// Counter counts frames without reading them.
type Counter interface {
	// Count returns the number of frames received since the last call.
	Count() uint64

	Close()
}

// Reporter makes the kernel report multicast group memberships to the routers and switches on an
// interface (MLD, RFC 3810). Closing it ends the memberships.
type Reporter interface {
	// Join fails with ENOBUFS or ENOMEM when the reporter has as many groups
	// as the kernel allows.
	Join(group netip.Addr) error
	Leave(group netip.Addr) error
	Close() error
}

// systemSockets opens the kernel's sockets.
type systemSockets struct{}

// receiveBuffer is large, so that a node that has no free CPU for a moment loses no request. The
// kernel limits it to net.core.rmem_max.
const receiveBuffer = 1 << 20

// Packet opens an AF_PACKET socket on l that receives the frames of etherType that pass the filter
// f.
func (systemSockets) Packet(l plan.Link, etherType int, f []bpf.RawInstruction) (Conn, error) {
	f, err := onLink(l.Index, f)
	if err != nil {
		return nil, err
	}
	c, err := packet.Listen(&net.Interface{Index: l.Index}, packet.Raw, etherType, &packet.Config{Filter: f})
	if err != nil {
		return nil, err
	}
	raw, err := c.SyscallConn()
	if err == nil {
		err = prepare(raw)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return &packetConn{Conn: c, raw: raw, index: l.Index}, nil
}

// prepare sets a socket's receive buffer, and returns any pending error (SO_ERROR) left by bind.
// That error is the only indication that the interface is down.
func prepare(raw syscall.RawConn) error {
	var pending int
	var err error
	controlled := raw.Control(func(fd uintptr) {
		pending, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
		if err == nil {
			err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
		}
	})
	switch {
	case controlled != nil:
		return controlled
	case err != nil:
		return fmt.Errorf("prepare socket: %w", err)
	case pending != 0:
		return unix.Errno(pending)
	}
	return nil
}

// packetConn implements Conn with an AF_PACKET socket.
type packetConn struct {
	*packet.Conn
	raw   syscall.RawConn
	index int // interface index
}

// Reader returns a function that blocks until it has read one frame. The closures are created once,
// so that reads do not allocate.
func (c *packetConn) Reader() func([]byte) (int, error) {
	var (
		buf []byte
		n   int
		err error
	)
	read := func(fd uintptr) bool {
		for {
			n, err = unix.Read(int(fd), buf)
			if err != unix.EINTR {
				return err != unix.EAGAIN
			}
		}
	}
	return func(b []byte) (int, error) {
		buf = b
		if failed := c.raw.Read(read); failed != nil {
			return 0, failed
		}
		return max(n, 0), err
	}
}

// Sender returns a function that sends one frame without blocking. The function fails with EAGAIN
// if the send buffer is full.
func (c *packetConn) Sender() func([]byte) error {
	var (
		frame []byte
		err   error
	)
	write := func(fd uintptr) bool {
		for {
			_, err = unix.Write(int(fd), frame)
			if err != unix.EINTR {
				return true
			}
		}
	}
	return func(b []byte) error {
		frame = b
		if failed := c.raw.Write(write); failed != nil {
			return failed
		}
		return err
	}
}

func (c *packetConn) SetFilter(f []bpf.RawInstruction) error {
	f, err := onLink(c.index, f)
	if err != nil {
		return err
	}
	return c.SetBPF(f)
}

func (c *packetConn) Join(group [6]byte) error { return c.JoinGroup(group[:]) }

func (c *packetConn) Leave(group [6]byte) error { return c.LeaveGroup(group[:]) }

func (c *packetConn) Overflow() uint64 {
	stats, err := c.Stats()
	if err != nil {
		return 0
	}
	return uint64(stats.Drops)
}

// Reporter opens an ICMPv6 socket for joining multicast groups on l, so that the kernel sends MLD
// reports. The socket receives nothing.
func (systemSockets) Reporter(l plan.Link) (Reporter, error) {
	c, err := net.ListenPacket("ip6:ipv6-icmp", "::")
	if err != nil {
		return nil, err
	}
	p := ipv6.NewPacketConn(c)
	var none ipv6.ICMPFilter
	none.SetAll(true)
	if err := p.SetICMPFilter(&none); err != nil {
		c.Close()
		return nil, err
	}
	return &icmpReporter{p, &net.Interface{Index: l.Index}}, nil
}

// icmpReporter implements Reporter with an ICMPv6 socket.
type icmpReporter struct {
	conn *ipv6.PacketConn
	link *net.Interface
}

func (r *icmpReporter) Join(group netip.Addr) error {
	return r.conn.JoinGroup(r.link, &net.IPAddr{IP: group.AsSlice()})
}

func (r *icmpReporter) Leave(group netip.Addr) error {
	return r.conn.LeaveGroup(r.link, &net.IPAddr{IP: group.AsSlice()})
}

func (r *icmpReporter) Close() error { return r.conn.Close() }
