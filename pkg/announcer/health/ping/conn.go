// Package ping checks whether hosts are up, using ICMP and ICMPv6 echo requests. The kernel answers
// them whatever state its processes are in.
//
// Conn.Request sends a ping, and Conn.Replies returns the addresses that have replied. Timing, and
// the meaning of a missing reply, are left to the caller.
package ping

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// maxReads limits the reads per socket in one call of Replies, so that a flood cannot stall it.
const maxReads = 1024

// A Conn sends pings and collects the replies. It never blocks, and replies wake no goroutine: they
// stay in the socket until Replies is called. A Conn is not safe for concurrent use.
type Conn struct {
	// Link returns the index of the interface through which to reach an address, or 0 to use the
	// main routing table. It may be nil.
	Link func(to netip.Addr) int

	v4, v6 int      // raw sockets; -1 on a host without that family
	token  [16]byte // the payload: only a host that has seen a request can reply
	seq    uint16
}

// Open opens a raw socket for each family that the host has. It needs
// CAP_NET_RAW. The caller closes the Conn.
func Open() (*Conn, error) {
	c := &Conn{}
	rand.Read(c.token[:]) // never fails
	var err4, err6 error
	// An IPv4 raw socket delivers the IP header, but an IPv6 raw socket does not.
	c.v4, err4 = open(unix.AF_INET, unix.IPPROTO_ICMP, c.filter(bpf.LoadMemShift{}, uint32(ipv4.ICMPTypeEchoReply)))
	c.v6, err6 = open(unix.AF_INET6, unix.IPPROTO_ICMPV6, c.filter(bpf.LoadConstant{Dst: bpf.RegX}, uint32(ipv6.ICMPTypeEchoReply)))
	if err := errors.Join(err4, err6); err != nil {
		return nil, errors.Join(fmt.Errorf("open ICMP sockets: %w", err), c.Close())
	}
	return c, nil
}

// id returns the ICMP identifier of this Conn's requests.
func (c *Conn) id() uint16 { return binary.BigEndian.Uint16(c.token[:]) }

// filter returns a BPF program that accepts only ICMP messages of type reply with this Conn's
// identifier. offset must load the position of the ICMP header into register X.
func (c *Conn) filter(offset bpf.Instruction, reply uint32) []bpf.Instruction {
	return []bpf.Instruction{
		offset,
		bpf.LoadIndirect{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: reply, SkipTrue: 3},
		bpf.LoadIndirect{Off: 4, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(c.id()), SkipTrue: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	}
}

// open opens a non-blocking raw socket with a BPF filter, and returns its file descriptor. It
// returns -1 and no error if the host does not support the family.
func open(family, protocol int, filter []bpf.Instruction) (int, error) {
	raw, err := bpf.Assemble(filter)
	if err != nil {
		return -1, err
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	switch {
	case errors.Is(err, unix.EAFNOSUPPORT):
		return -1, nil
	case err != nil:
		return -1, err
	}
	program := unix.SockFprog{Len: uint16(len(raw)), Filter: (*unix.SockFilter)(unsafe.Pointer(&raw[0]))}
	return fd, unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
}

// Request sends a ping. Send errors are ignored, and look like packet loss.
func (c *Conn) Request(to netip.Addr) {
	c.seq++
	m := icmp.Message{Type: ipv6.ICMPTypeEchoRequest, Body: &icmp.Echo{ID: int(c.id()), Seq: int(c.seq), Data: c.token[:]}}
	fd := c.v6
	address := unix.Sockaddr(&unix.SockaddrInet6{Addr: to.As16()})
	if to.Is4() {
		m.Type = ipv4.ICMPTypeEcho
		fd = c.v4
		address = &unix.SockaddrInet4{Addr: to.As4()}
	}
	if b, err := m.Marshal(nil); err == nil { // the kernel computes the checksum of ICMPv6
		_ = unix.Sendmsg(fd, b, c.control(to), address, 0)
	}
}

// control returns the control message that selects the outgoing interface for a ping, or nil to
// leave the choice to routing.
func (c *Conn) control(to netip.Addr) []byte {
	if c.Link == nil {
		return nil
	}
	switch index := c.Link(to); {
	case index == 0:
		return nil
	case to.Is4():
		return unix.PktInfo4(&unix.Inet4Pktinfo{Ifindex: int32(index)})
	default:
		return unix.PktInfo6(&unix.Inet6Pktinfo{Ifindex: uint32(index)})
	}
}

// Replies returns the source address of each reply received since the last call.
func (c *Conn) Replies() []netip.Addr {
	var out []netip.Addr
	var buf [128]byte
	for _, fd := range []int{c.v4, c.v6} {
		for range maxReads {
			n, from, err := unix.Recvfrom(fd, buf[:], 0)
			if err != nil {
				break
			}
			if !bytes.HasSuffix(buf[:n], c.token[:]) {
				continue
			}
			switch from := from.(type) {
			case *unix.SockaddrInet4:
				out = append(out, netip.AddrFrom4(from.Addr))
			case *unix.SockaddrInet6:
				out = append(out, netip.AddrFrom16(from.Addr))
			}
		}
	}
	return out
}

// Close closes the sockets.
func (c *Conn) Close() error {
	var errs []error
	for _, fd := range []int{c.v4, c.v6} {
		if fd >= 0 {
			errs = append(errs, unix.Close(fd))
		}
	}
	return errors.Join(errs...)
}
