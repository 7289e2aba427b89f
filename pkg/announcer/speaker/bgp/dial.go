package bgp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Target contains the address of a router and the socket options for connecting to it.
type Target struct {
	Address    netip.Addr
	Port       int
	Source     netip.Addr // if invalid, the kernel chooses
	TTL        int        // 0 means the kernel's default
	MinimumTTL int        // packets with a lower TTL are dropped; 0 means no minimum
	Password   string     // TCP MD5 key of at most 80 bytes; may be empty
}

// Transport is a TCP connection to a router, with the next hops at the time of connecting.
type Transport struct {
	net.Conn
	NextHops

	// SecondSpeaker means that another program on this node already had a BGP connection between
	// the same two addresses.
	SecondSpeaker bool

	link *sourceLink // if nil, the next hops never change
}

// Close closes the connection, and the socket that reads its interface's addresses.
func (t Transport) Close() error {
	if t.link == nil {
		return t.Conn.Close()
	}
	return errors.Join(t.Conn.Close(), t.link.socket.Close())
}

// local returns the connection's source address.
func (t Transport) local() netip.Addr { return t.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap() }

// disconnect closes the connection. It ignores errors, because the connection is no longer needed.
func (t Transport) disconnect() { _ = t.Close() }

// setAckTimeout makes the kernel end the connection when data stays unacknowledged for d. A simulated
// connection can implement that as SetUserTimeout.
func (t Transport) setAckTimeout(d time.Duration) error {
	if simulated, ok := t.Conn.(interface{ SetUserTimeout(time.Duration) error }); ok {
		return simulated.SetUserTimeout(d)
	}
	socket, ok := t.Conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	})
	return errors.Join(err, optionErr)
}

var errNoMD5 = errors.New("MD5 is not supported by this kernel, so the session with a password stays down")

// Dial opens a TCP connection to a router, and determines this node's next hops for it. If t has a
// password that the kernel cannot apply, Dial fails rather than connect without authentication.
func Dial(ctx context.Context, t Target) (Transport, error) {
	d := net.Dialer{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error {
		var optionErr error
		err := c.Control(func(fd uintptr) { optionErr = t.prepare(int(fd)) })
		return errors.Join(err, optionErr)
	}}
	if t.Source.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: t.Source.AsSlice()}
	}
	inUse := connectedSources(t) // first, because our connection may make the router close the other one
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(t.Address.String(), strconv.Itoa(t.Port)))
	if err != nil {
		return Transport{}, err
	}
	via := Transport{Conn: conn}
	local := via.local()
	via.SecondSpeaker = slices.Contains(inUse, local.WithZone(""))
	if via.link, err = openSourceLink(local); err != nil {
		return Transport{}, errors.Join(err, via.Close())
	}
	addresses, err := via.link.addresses()
	if err != nil {
		return Transport{}, errors.Join(err, via.Close())
	}
	via.NextHops = NextHops{}.updated(local, t.Address, addresses)
	return via, nil
}

// networkControl is DSCP CS6 (RFC 4271, appendix E), so that a flood of other packets does not end
// the session.
const networkControl = 6 << 5

// prepare sets the options of a socket before it connects.
func (t Target) prepare(fd int) error {
	if t.Password != "" {
		err := unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG, signature(t.Address, t.Password))
		switch {
		case errors.Is(err, unix.ENOPROTOOPT), errors.Is(err, unix.EPERM):
			return errNoMD5
		case err != nil:
			return fmt.Errorf("set the password: %w", err)
		}
	}
	level, class, ttl, minimum := unix.IPPROTO_IP, unix.IP_TOS, unix.IP_TTL, unix.IP_MINTTL
	if t.Address.Is6() {
		level, class, ttl, minimum = unix.IPPROTO_IPV6, unix.IPV6_TCLASS, unix.IPV6_UNICAST_HOPS, unix.IPV6_MINHOPCOUNT
	}
	for option, value := range map[int]int{class: networkControl, ttl: t.TTL, minimum: t.MinimumTTL} {
		if value == 0 {
			continue
		}
		if err := unix.SetsockoptInt(fd, level, option, value); err != nil {
			return fmt.Errorf("set DSCP or TTL: %w", err)
		}
	}
	return nil
}

// signature returns the socket option that makes the kernel sign TCP segments to a with password
// (TCP MD5, RFC 2385).
func signature(a netip.Addr, password string) *unix.TCPMD5Sig {
	s := &unix.TCPMD5Sig{}
	s.Keylen = uint16(copy(s.Key[:], password))
	if a.Is4() {
		s.Addr.Family = unix.AF_INET
		copy(s.Addr.Data[2:], a.AsSlice()) // after the port
	} else {
		s.Addr.Family = unix.AF_INET6
		copy(s.Addr.Data[6:], a.AsSlice()) // after port and flow label
	}
	return s
}
