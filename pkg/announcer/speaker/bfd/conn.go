package bfd

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The ports and the TTL of single-hop BFD (RFC 5881, sections 4 and 5).
const (
	controlPort     = 3784
	firstSourcePort = 49152
	singleHopTTL    = 255
)

// sendTimeout bounds the wait for room in the send buffer.
const sendTimeout = 100 * time.Millisecond

// networkControl is the TOS byte for DSCP CS6, the traffic class that BGP packets use too.
const networkControl = 6 << 5

// Conn carries the control packets between one local address and one router.
type Conn interface {
	// Local returns the local address.
	Local() netip.Addr

	// Send sends a packet.
	Send(b []byte) error

	// Receive blocks until a packet arrives from the router's address, and reads it into b. It
	// returns the packet's size, TTL and incoming interface. After Close it returns net.ErrClosed.
	Receive(b []byte) (n int, via Arrival, err error)

	Close() error
}

// Arrival contains the TTL and the incoming interface of a received packet.
type Arrival struct {
	TTL  int
	Link int // interface index
}

// ErrPortInUse is returned by Dial if another BFD daemon has bound the control port.
var ErrPortInUse = errors.New("in use")

// icmpErrors are the errno values with which Linux reports ICMP errors on a connected UDP socket.
var icmpErrors = []unix.Errno{
	unix.ECONNREFUSED, unix.EHOSTUNREACH, unix.ENETUNREACH, unix.EHOSTDOWN, unix.ENONET,
	unix.ENOPROTOOPT, unix.EOPNOTSUPP, unix.EPROTO, unix.EMSGSIZE, unix.EACCES,
}

// sockets implements Conn with two UDP sockets, because BFD sends and receives on different ports.
type sockets struct {
	in, out *net.UDPConn
	lock    net.PacketConn
	remote  netip.Addr
}

// Dial opens a Conn to the router at remote, and needs no privileges. If local is invalid, the
// kernel chooses the source address.
//
// Dial binds port 3784 on the local address only, and receives only from remote. Sessions with
// other routers can therefore share the port, including sessions of the control plane's static pod.
// Other BFD daemons cannot: Dial fails rather than take their packets.
func Dial(local, remote netip.Addr) (Conn, error) {
	if !local.IsValid() {
		var err error
		if local, err = sourceFor(remote); err != nil {
			return nil, fmt.Errorf("find the source address: %w", err)
		}
	}
	if local.IsLinkLocalUnicast() {
		local = local.WithZone(remote.Zone())
	}
	lock, err := lockPair(local, remote)
	if err != nil {
		return nil, err
	}
	s, err := open(local, remote)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	s.lock = lock
	return s, nil
}

// lockPair takes a host-wide lock on a pair of addresses, because two sessions between the same
// addresses would take each other down. Closing the returned socket releases the lock. The lock is
// an abstract Unix socket, which belongs to the network namespace and so works across pods.
func lockPair(local, remote netip.Addr) (net.PacketConn, error) {
	name := fmt.Sprintf("@ccm-baremetal/bfd/%x", sha256.Sum256(fmt.Append(nil, local, " ", remote)))
	lock, err := net.ListenPacket("unixgram", name)
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, fmt.Errorf("another announcer on this host has BFD from %s with this router: set another sourceAddress", local)
	}
	return lock, err
}

func open(local, remote netip.Addr) (*sockets, error) {
	in, err := listen(local, remote)
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return nil, fmt.Errorf("UDP port %d on %s is %w: stop the other BFD daemon if none of this host's routes depend on it, or use it as the backend", controlPort, local, ErrPortInUse)
	case err != nil:
		return nil, fmt.Errorf("open UDP port %d: %w", controlPort, err)
	}
	out, err := openSender(local)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a source port: %w", err), in.Close())
	}
	return &sockets{in: in, out: out, remote: remote}, nil
}

func udpAddress(a netip.Addr, port uint16) *net.UDPAddr {
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, port))
}

func localAddress(c *net.UDPConn) netip.Addr {
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// sourceFor returns the source address that the kernel would use to reach remote. It sends no
// packet.
func sourceFor(remote netip.Addr) (netip.Addr, error) {
	c, err := net.DialUDP("udp", nil, udpAddress(remote, controlPort))
	if err != nil {
		return netip.Addr{}, err
	}
	return localAddress(c), c.Close()
}

// listen opens the receiving socket. Linux matches any source port for a socket
// that is connected to port 0.
func listen(local, remote netip.Addr) (*net.UDPConn, error) {
	ttl, link := option{unix.IPPROTO_IP, unix.IP_RECVTTL, 1}, option{unix.IPPROTO_IP, unix.IP_PKTINFO, 1}
	if local.Is6() {
		ttl, link = option{unix.IPPROTO_IPV6, unix.IPV6_RECVHOPLIMIT, 1}, option{unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1}
	}
	d := net.Dialer{LocalAddr: udpAddress(local, controlPort), Control: func(_, _ string, c syscall.RawConn) error {
		return setOptions(c, ttl, link, option{unix.SOL_SOCKET, unix.SO_REUSEPORT, 1})
	}}
	c, err := d.Dial("udp", netip.AddrPortFrom(remote, 0).String())
	if err != nil {
		return nil, err
	}
	return c.(*net.UDPConn), nil
}

// openSender opens the sending socket. The socket stays unconnected, because otherwise each ICMP
// error would make the next send fail.
func openSender(local netip.Addr) (*net.UDPConn, error) {
	c, err := bindSourcePort(local)
	if err != nil {
		return nil, err
	}
	options := []option{{unix.IPPROTO_IP, unix.IP_TTL, singleHopTTL}, {unix.IPPROTO_IP, unix.IP_TOS, networkControl}}
	if local.Is6() {
		options = []option{{unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, singleHopTTL}, {unix.IPPROTO_IPV6, unix.IPV6_TCLASS, networkControl}}
	}
	raw, err := c.SyscallConn()
	if err == nil {
		err = setOptions(raw, options...)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func bindSourcePort(local netip.Addr) (c *net.UDPConn, err error) {
	for range 100 {
		c, err = net.ListenUDP("udp", udpAddress(local, uint16(firstSourcePort+rand.IntN(1<<16-firstSourcePort))))
		if !errors.Is(err, unix.EADDRINUSE) {
			break
		}
	}
	return c, err
}

type option struct{ level, name, value int }

func setOptions(c syscall.RawConn, options ...option) error {
	var errs []error
	err := c.Control(func(fd uintptr) {
		for _, o := range options {
			errs = append(errs, unix.SetsockoptInt(int(fd), o.level, o.name, o.value))
		}
	})
	return errors.Join(append(errs, err)...)
}

func (s *sockets) Local() netip.Addr { return localAddress(s.in) }

// Send sends a packet to the router. It fails if the send buffer stays full for sendTimeout, which
// can happen while the router does not respond to ARP.
func (s *sockets) Send(b []byte) error {
	if err := s.out.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err := s.out.WriteToUDPAddrPort(b, netip.AddrPortFrom(s.remote, controlPort))
	return err
}

// Receive reads the router's next packet into b. It ignores ICMP errors: the receiving socket never
// sends, so they cannot be genuine.
func (s *sockets) Receive(b []byte) (int, Arrival, error) {
	control := make([]byte, unix.CmsgSpace(4)+unix.CmsgSpace(unix.SizeofInet6Pktinfo))
	for {
		n, size, _, from, err := s.in.ReadMsgUDPAddrPort(b, control)
		var errno unix.Errno
		switch {
		case errors.As(err, &errno) && slices.Contains(icmpErrors, errno):
		case err != nil:
			return 0, Arrival{}, err
		case from.Addr().WithZone("") == s.remote.WithZone(""): // other hosts' packets can arrive between bind and connect
			return n, parseArrival(control[:size]), nil
		}
	}
}

// parseArrival extracts the TTL and the interface index from a packet's socket control messages. A
// missing value is 0.
func parseArrival(control []byte) (via Arrival) {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return Arrival{}
	}
	for _, m := range messages {
		number := func(offset int) int {
			if len(m.Data) < offset+4 {
				return 0
			}
			return int(binary.NativeEndian.Uint32(m.Data[offset:]))
		}
		switch [2]int32{m.Header.Level, m.Header.Type} {
		case [2]int32{unix.IPPROTO_IP, unix.IP_TTL}, [2]int32{unix.IPPROTO_IPV6, unix.IPV6_HOPLIMIT}:
			via.TTL = number(0)
		case [2]int32{unix.IPPROTO_IP, unix.IP_PKTINFO}:
			via.Link = number(0)
		case [2]int32{unix.IPPROTO_IPV6, unix.IPV6_PKTINFO}:
			via.Link = number(net.IPv6len) // the address comes first
		}
	}
	return via
}

func (s *sockets) Close() error { return errors.Join(s.in.Close(), s.out.Close(), s.lock.Close()) }
