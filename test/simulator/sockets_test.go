package simulator

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
)

// A process is a gossip.Network and a gossip.Echo.

// Listen implements gossip.Network.
func (p *process) Listen(address netip.AddrPort) (gossip.PacketConn, net.Listener, error) {
	tcp := p.listen(address.Port())
	p.lock()
	defer p.net.mu.Unlock()
	p.udp = &udpSocket{p, address, newInbox()}
	return p.udp, tcp, nil
}

type udpSocket struct {
	*process
	address netip.AddrPort
	inbox   *inbox
}

func (s *udpSocket) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	d, err := s.inbox.take(s.process)
	s.spend(packetCost + time.Duration(len(d.data))*gossipByteCost)
	return copy(b, d.data), d.from, err
}

func (s *udpSocket) WriteToUDPAddrPort(b []byte, address netip.AddrPort) (int, error) {
	s.spend(packetCost)
	waited := s.waitedForStall()
	s.lock()
	defer s.net.mu.Unlock()
	s.machine.sent.packets++
	to := s.net.at(address.Addr())
	if !waited && !s.dead && s.net.passes(s.machine, to, gossipPackets) && to.process != nil && to.process.udp != nil && !s.net.loses() {
		to.process.udp.inbox.put(datagram{bytes.Clone(b), s.address, s.net.arrival()})
	}
	return len(b), nil
}

func (s *udpSocket) Close() error {
	s.inbox.close()
	return nil
}

// Request implements gossip.Echo. The other kernel replies, with or without a process.
func (p *process) Request(to netip.Addr) {
	p.spend(2 * packetCost) // with the reply
	p.lock()
	defer p.net.mu.Unlock()
	p.machine.sent.echoRequests++
	if !p.dead && p.net.echoes(p.machine, to) && !p.net.loses() && !p.net.loses() { // the request, and the reply
		p.replies = append(p.replies, datagram{from: netip.AddrPortFrom(to, 0), arrives: p.net.arrival()})
	}
}

// Replies implements gossip.Echo.
func (p *process) Replies() []netip.Addr {
	p.lock()
	defer p.net.mu.Unlock()
	var from []netip.Addr
	for len(p.replies) > 0 && !p.replies[0].arrives.After(time.Now()) {
		from, p.replies = append(from, p.replies[0].from.Addr()), p.replies[1:]
	}
	return from
}

// listener is a TCP port. The kernel accepts connections for a stalled process too.
type listener struct {
	*process
	port    uint16
	backlog []*stream
	closed  bool
	wake    chan struct{}
}

func (p *process) listen(port uint16) *listener {
	p.lock()
	defer p.net.mu.Unlock()
	p.listeners[port] = &listener{process: p, port: port, wake: make(chan struct{}, 1)}
	return p.listeners[port]
}

func (l *listener) Accept() (net.Conn, error) {
	defer l.spend(connectionCost)
	_ = l.await(context.Background(), l.wake, time.Time{}, func() bool { return l.closed || len(l.backlog) > 0 })
	defer l.net.mu.Unlock()
	if l.closed {
		return nil, net.ErrClosed
	}
	s := l.backlog[0]
	l.backlog = l.backlog[1:]
	return s, nil
}

func (l *listener) Close() error {
	l.lock()
	defer l.net.mu.Unlock()
	l.closed = true
	delete(l.listeners, l.port)
	signal(l.wake)
	return nil
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(l.machine.address, l.port))
}

// DialContext implements gossip.Network. It also connects to kubelets, Services, pods and
// kube-proxy's health port.
func (p *process) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	target, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if p.net.sleepUpTo(500 * time.Microsecond); p.waitedForStall() {
		return nil, syscall.EINTR
	}
	switch target.Port() {
	case kubeletPort, servicePort:
		return p.knock(ctx, target)
	case podPort:
		return p.knockAtPod(ctx, target.Addr())
	case proxyPort:
		return p.dialProxy()
	}
	p.spend(connectionCost)
	p.lock()
	p.machine.sent.connections++
	p.net.mu.Unlock()
	to := p.net.at(target.Addr())
	for { // like a SYN, which is repeated after a second
		if s, err := p.connect(to, target.Port()); s != nil || err != nil {
			return s, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// dialItself connects to a port of the process, from loopback. That does not count as its traffic.
func (p *process) dialItself(_ context.Context, _, address string) (net.Conn, error) {
	target, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	return p.connectFrom(netip.IPv6Loopback(), p.machine, target.Port())
}

// connect makes one connection attempt. It returns nil, nil if the SYN gets no reply.
func (p *process) connect(to *machine, port uint16) (net.Conn, error) {
	return p.connectFrom(netip.Addr{}, to, port)
}

// connectFrom is like connect, but uses source instead of the machine's address if it is valid.
func (p *process) connectFrom(source netip.Addr, to *machine, port uint16) (net.Conn, error) {
	p.lock()
	defer p.net.mu.Unlock()
	switch {
	case p.dead:
		return nil, net.ErrClosed
	case !p.net.connects(p.machine, to, gossipPackets):
		return nil, nil
	case to.process == nil || to.process.listeners[port] == nil:
		return nil, syscall.ECONNREFUSED
	}
	l := to.process.listeners[port]
	ours, theirs := p.newStream(), to.process.newStream()
	ours.peer, theirs.peer = theirs, ours
	ours.source = source
	l.backlog = append(l.backlog, theirs)
	signal(l.wake)
	return ours, nil
}

// A stream is one end of a TCP connection. A write never blocks, and its data arrives as soon as
// the network allows.
type stream struct {
	*process
	peer     *stream
	source   netip.Addr // if valid, replaces the machine's address
	wake     chan struct{}
	unread   bytes.Buffer
	eof      bool // the peer has closed
	closed   bool
	deadline time.Time // for reads that begin later
}

func (p *process) newStream() *stream {
	s := &stream{process: p, wake: make(chan struct{}, 1)}
	p.streams[s] = true
	return s
}

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.read(b)
	s.spend(time.Duration(n) * streamByteCost)
	return n, err
}

func (s *stream) read(b []byte) (int, error) {
	s.lock()
	deadline := s.deadline
	s.net.mu.Unlock()
	err := s.await(context.Background(), s.wake, deadline, func() bool {
		return s.closed || (s.unread.Len() > 0 || s.eof) && s.net.passes(s.peer.machine, s.machine, gossipPackets)
	})
	defer s.net.mu.Unlock()
	switch {
	case err != nil:
		return 0, err
	case s.closed:
		return 0, net.ErrClosed
	case s.unread.Len() == 0:
		return 0, io.EOF
	}
	return s.unread.Read(b)
}

func (s *stream) Write(b []byte) (int, error) {
	s.lock()
	defer s.net.mu.Unlock()
	if s.closed {
		return 0, net.ErrClosed
	}
	signal(s.peer.wake)
	return s.peer.unread.Write(b)
}

func (s *stream) Close() error {
	s.lock()
	defer s.net.mu.Unlock()
	if !s.closed {
		s.closed, s.peer.eof = true, true
	}
	delete(s.streams, s)
	signal(s.wake)
	signal(s.peer.wake)
	return nil
}

func (s *stream) SetReadDeadline(t time.Time) error {
	s.lock()
	defer s.net.mu.Unlock()
	s.deadline = t
	return nil
}

func (s *stream) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *stream) SetWriteDeadline(time.Time) error { return nil }
func (s *stream) RemoteAddr() net.Addr             { return s.peer.LocalAddr() }

func (s *stream) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: cmp.Or(s.source, s.machine.address).AsSlice()}
}
