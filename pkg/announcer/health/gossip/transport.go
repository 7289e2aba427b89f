package gossip

import (
	"bytes"
	"context"
	"errors"
	"log"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// socketRetryDelay is the pause after a socket error, such as too many open files.
const socketRetryDelay = 50 * time.Millisecond

// authTransport is a memberlist.Transport that drops UDP packets with a wrong cluster label or key,
// so that they never count as a sign of life. It reports each with its cause, whereas memberlist
// would only log it.
type authTransport struct {
	sockets
	log      *log.Logger // memberlist's logger
	keys     *keys
	label    string
	onPacket func(from netip.Addr, cause string) // called for every packet; cause is empty unless it is rejected

	packets chan *memberlist.Packet
	streams chan net.Conn
	limits  *limits

	open    context.Context // cancelled by Shutdown
	cancel  context.CancelFunc
	readers sync.WaitGroup
}

// Reasons for rejecting a packet, as shown in the log.
const (
	foreignLabel = "it is from another cluster"
	wrongKey     = "it has a wrong key or none"
)

// newAuthTransport takes ownership of the sockets and starts reading from them. It calls note for
// every UDP packet, with the sender and the reason for rejecting the packet, or "" if it is
// accepted.
func newAuthTransport(p sockets, c *memberlist.Config, keys *keys, note func(netip.Addr, string)) *authTransport {
	g := &authTransport{
		sockets: p, log: c.Logger, keys: keys, label: c.Label, onPacket: note,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), limits: newLimits(),
	}
	g.open, g.cancel = context.WithCancel(context.Background())
	g.readers.Go(g.readPackets)
	g.readers.Go(g.acceptStreams)
	return g
}

// PacketCh returns the channel of accepted UDP packets.
func (t *authTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the channel of accepted TCP connections, excluding exit watches.
func (t *authTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown closes the transport.
func (t *authTransport) Shutdown() error {
	err := t.close()
	t.cancel()
	t.readers.Wait()
	return err
}

// readPackets reads UDP packets until Shutdown, and passes the authenticated packets to memberlist.
func (t *authTransport) readPackets() {
	buf := make([]byte, math.MaxUint16)
	for t.open.Err() == nil {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		if err != nil {
			t.backOff(err)
			continue
		}
		cause := t.refusalCause(buf[:n])
		t.onPacket(from.Addr(), cause)
		if cause != "" {
			continue
		}
		p := &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}
		select {
		case t.packets <- p:
		case <-t.open.Done():
		}
	}
}

// acceptStreams accepts TCP connections, until Shutdown.
func (t *authTransport) acceptStreams() {
	for t.open.Err() == nil {
		conn, err := t.tcp.Accept()
		if err != nil {
			t.backOff(err)
			continue
		}
		source := t.limits.sourceOf(conn)
		admitted, ok := t.limits.connections.Admit(conn, source)
		if !ok {
			t.log.Printf("[WARN] memberlist: too many connections: closed one from %s", source.Address)
			continue
		}
		go t.routeStream(admitted, source)
	}
}

// backOff logs a socket error, unless the socket was closed, and sleeps for socketRetryDelay.
func (t *authTransport) backOff(err error) {
	if !errors.Is(err, net.ErrClosed) {
		t.log.Printf("[ERR] memberlist: %v", err)
	}
	sleep(t.open, socketRetryDelay, nil)
}

// refusalCause returns why a packet must be rejected (a wrong cluster label or key), or "" if it is
// valid.
func (t *authTransport) refusalCause(packet []byte) string {
	payload, label, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	switch {
	case err != nil || label != t.label:
		return foreignLabel
	case t.keys.ring != nil && !t.keys.authentic(payload, []byte(label)):
		return wrongKey
	}
	return ""
}
