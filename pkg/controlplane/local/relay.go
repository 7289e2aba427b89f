package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	dialTimeout      = 5 * time.Second
	acceptRetryDelay = 50 * time.Millisecond // after an error, such as too many open files
)

// Relay is a TCP proxy for a server that does not listen on the VIP. The server sees this host as
// the client.
type Relay struct{ listener net.Listener }

// NewRelay listens on at, whose IP need not be local yet, and forwards each connection to server.
// If the port is 0, the kernel chooses one. The caller must close the Relay.
func NewRelay(at, server netip.AddrPort) (*Relay, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var option error
		err := c.Control(func(fd uintptr) { option = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
		return errors.Join(err, option)
	}}
	listener, err := config.Listen(context.Background(), "tcp", at.String())
	if err != nil {
		return nil, fmt.Errorf("relay to %s: %w", server, err)
	}
	go func() {
		for {
			client, err := listener.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(acceptRetryDelay)
			default:
				go relayConnection(client.(*net.TCPConn), server)
			}
		}
	}()
	return &Relay{listener}, nil
}

// Port returns the port that the Relay listens on.
func (r *Relay) Port() uint16 { return r.listener.Addr().(*net.TCPAddr).AddrPort().Port() }

// Close stops listening. Established connections stay open.
func (r *Relay) Close() { _ = r.listener.Close() }

func relayConnection(client *net.TCPConn, to netip.AddrPort) {
	defer func() { _ = client.Close() }()
	conn, err := net.DialTimeout("tcp", to.String(), dialTimeout)
	if err != nil {
		_ = client.SetLinger(0) // the client gets a reset
		return
	}
	server := conn.(*net.TCPConn)
	defer func() { _ = server.Close() }()
	done := make(chan struct{})
	go func() {
		defer close(done)
		pipe(server, client)
	}()
	pipe(client, server)
	<-done
}

// pipe copies one direction of a relayed connection, and half-closes the destination at EOF. After
// an error it closes both connections, which also stops the opposite direction.
func pipe(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		_, _ = to.Close(), from.Close()
		return
	}
	_ = to.CloseWrite() // fails if the peer has disconnected, which the other direction detects
}
