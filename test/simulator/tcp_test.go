package simulator

import (
	"bytes"
	"context"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// This file models the TCP connections of BGP. Unlike the gossip's streams, they last through faults,
// so retransmissions and resets decide when a session ends and when it returns.

// Linux's limits for the retransmission timeout.
const (
	minRTO = 200 * time.Millisecond
	maxRTO = 2 * time.Minute
)

// tcpEnd is the kernel's state of one end of a connection. The network's mutex guards it.
type tcpEnd struct {
	net    *network
	peer   *tcpEnd
	passes func() bool // reports whether segments and their ACKs get through now
	notify func()      // called when data, the peer's FIN or an error has arrived

	unacknowledged []byte
	retransmitting bool
	userTimeout    time.Duration // TCP_USER_TIMEOUT; zero: none
	finSent        bool
	closed         bool // the program no longer reads

	unread      bytes.Buffer
	finReceived bool
	err         error // why the kernel has dropped the connection; it then answers with a reset
}

func (e *tcpEnd) send(b []byte) {
	e.unacknowledged = append(e.unacknowledged, b...)
	if !e.retransmitting {
		e.transmit(time.Now(), minRTO)
	}
}

// transmit sends all unacknowledged data, which was first sent at the time since. If the data is lost,
// it tries again after rto.
func (e *tcpEnd) transmit(since time.Time, rto time.Duration) {
	e.retransmitting = false
	left := maxRTO
	if e.userTimeout > 0 {
		left = e.userTimeout - time.Since(since)
	}
	switch {
	case e.err != nil:
	case left <= 0:
		e.abort(syscall.ETIMEDOUT)
	case !e.passes():
		e.retransmitting = true
		e.net.after(min(rto, left), func() { e.transmit(since, min(2*rto, maxRTO)) })
	case e.peer.err != nil, e.peer.closed && len(e.unacknowledged) > 0:
		e.peer.abort(syscall.ECONNRESET)
		e.abort(syscall.ECONNRESET)
	default:
		e.peer.unread.Write(e.unacknowledged)
		e.unacknowledged = nil
		e.peer.finReceived = e.finSent
		e.peer.notify()
	}
}

// abort drops the connection without sending anything.
func (e *tcpEnd) abort(err error) {
	if e.err == nil {
		e.err = err
		e.notify()
	}
}

func (e *tcpEnd) closeWrite() {
	if !e.finSent {
		e.finSent = true
		e.send(nil)
	}
}

func (e *tcpEnd) close() {
	e.closed = true
	e.closeWrite()
	e.notify()
}

// ended reports whether no more data will arrive.
func (e *tcpEnd) ended() bool { return e.finReceived || e.err != nil }

// dialRouter implements daemon.Host.DialBGP. It repeats an unanswered SYN every second.
func (p *process) dialRouter(ctx context.Context, _ bgp.Target) (bgp.Transport, error) {
	for ctx.Err() == nil {
		if c := p.connectToRouter(); c != nil {
			return bgp.Transport{Conn: c, NextHops: p.machine.ownNextHops()}, nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return bgp.Transport{}, ctx.Err()
}

// connectToRouter makes one connection attempt. It returns nil if the SYN gets no reply.
func (p *process) connectToRouter() *routerConn {
	p.lock()
	defer p.net.mu.Unlock()
	passes := func() bool { return p.net.router.reaches(p.machine) }
	if p.dead || !passes() {
		return nil
	}
	c := &routerConn{process: p, wake: make(chan struct{}, 1)}
	c.end = &tcpEnd{net: p.net, passes: passes, notify: func() { signal(c.wake) }}
	c.end.peer = &tcpEnd{net: p.net, passes: passes, peer: c.end}
	p.sessions = append(p.sessions, c.end)
	p.net.router.accept(p.machine, c.end.peer)
	return c
}

// ownNextHops returns the machine's addresses on the clients' LAN.
func (m *machine) ownNextHops() bgp.NextHops {
	addresses := m.links[0].Addresses
	hops := bgp.NextHops{IPv4: addresses[0]}
	if len(addresses) > 1 {
		hops.IPv6 = addresses[1]
	}
	return hops
}

// routerConn is an announcer's connection to the router. A write never blocks.
type routerConn struct {
	*process
	end      *tcpEnd
	wake     chan struct{}
	deadline time.Time // for reads that begin later
}

// do calls use with the network's mutex held, as soon as the process is not stalled.
func (c *routerConn) do(use func()) error {
	c.lock()
	defer c.net.mu.Unlock()
	if c.end.closed {
		return net.ErrClosed
	}
	use()
	return nil
}

func (c *routerConn) Read(b []byte) (int, error) {
	var deadline time.Time
	if err := c.do(func() { deadline = c.deadline }); err != nil {
		return 0, err
	}
	e := c.end
	err := c.await(context.Background(), c.wake, deadline, func() bool { return e.closed || e.unread.Len() > 0 || e.ended() })
	defer c.net.mu.Unlock()
	switch {
	case err != nil:
		return 0, err
	case e.closed:
		return 0, net.ErrClosed
	case e.unread.Len() > 0:
		return e.unread.Read(b)
	case e.finReceived:
		return 0, io.EOF
	}
	return 0, e.err
}

func (c *routerConn) Write(b []byte) (int, error) {
	c.lock()
	defer c.net.mu.Unlock()
	if c.end.finSent || c.end.err != nil {
		return 0, syscall.EPIPE
	}
	c.end.send(b)
	return len(b), nil
}

// SetUserTimeout is the socket option TCP_USER_TIMEOUT.
func (c *routerConn) SetUserTimeout(d time.Duration) error {
	return c.do(func() { c.end.userTimeout = d })
}

func (c *routerConn) Close() error                      { return c.do(c.end.close) }
func (c *routerConn) CloseWrite() error                 { return c.do(c.end.closeWrite) }
func (c *routerConn) SetReadDeadline(t time.Time) error { return c.do(func() { c.deadline = t }) }
func (c *routerConn) SetDeadline(t time.Time) error     { return c.SetReadDeadline(t) }
func (c *routerConn) SetWriteDeadline(time.Time) error  { return nil }
func (c *routerConn) RemoteAddr() net.Addr              { return &net.TCPAddr{IP: gatewayAddress.AsSlice()} }

func (c *routerConn) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: c.machine.ownNextHops().IPv4.AsSlice()}
}
