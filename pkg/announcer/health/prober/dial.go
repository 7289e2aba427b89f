package prober

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// Dial opens a connection, like net.Dialer.DialContext.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// probe opens a TCP connection and closes it at once. It returns Open if the connection was
// accepted, Closed if it was refused, and otherwise Silent.
func (dial Dial) probe(ctx context.Context, to netip.AddrPort) healthcheck.PortResult {
	if !to.IsValid() {
		return healthcheck.Silent
	}
	switch c, err := dial(ctx, "tcp", to.String()); {
	case err == nil:
		_ = c.Close() // nothing was written
		return healthcheck.Open
	case errors.Is(err, syscall.ECONNREFUSED):
		return healthcheck.Closed
	}
	return healthcheck.Silent
}

// HalfOpen is a Dial for probe connections that are closed at once. The kernel delays the final ACK
// of the handshake, and sends a RST on close. The server thus never accepts the connection, and a
// kubelet logs nothing.
func HalfOpen(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error {
		var delay, reset error
		err := c.Control(func(fd uintptr) {
			delay = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 1)
			reset = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
		})
		return cmp.Or(err, delay, reset)
	}}
	return d.DialContext(ctx, network, address)
}
