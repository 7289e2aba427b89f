package membership

import (
	"bytes"
	"context"
	"errors"
	"log"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// socketPause is how long a socket rests after an error, such as too many open files.
const socketPause = 50 * time.Millisecond

// authTransport is a memberlist.Transport that drops packets that are not from
// a member of this cluster. It counts them by cause, where memberlist would only
// log them. They are no sign of life.
type authTransport struct {
	gossipPort
	log   *log.Logger // memberlist's
	keys  *keys
	label string
	note  func(from netip.Addr, cause string) // of what was refused

	packets   chan *memberlist.Packet
	streams   chan net.Conn
	lifelines atomic.Int32 // accepted and open
	heard     atomic.Int64 // when the last authentic packet came, since born
	started   time.Time

	mu      sync.Mutex
	senders map[netip.Addr]time.Time // when the last one came from whom

	open    context.Context // ends with Shutdown
	cancel  context.CancelFunc
	readers sync.WaitGroup
}

// Causes of a refusal, for people.
const (
	foreignLabel = "of another cluster"
	wrongKey     = "wrong key or clear text"
)

// newAuthTransport reads from a port, which it owns from then on.
func newAuthTransport(p gossipPort, c *memberlist.Config, keys *keys, note func(netip.Addr, string)) *authTransport {
	g := &authTransport{
		gossipPort: p, log: c.Logger, keys: keys, label: c.Label, note: note, started: time.Now(),
		senders: map[netip.Addr]time.Time{},
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	g.open, g.cancel = context.WithCancel(context.Background())
	g.readers.Go(g.readPackets)
	g.readers.Go(g.acceptStreams)
	return g
}

// PacketCh returns what is let in.
func (g *authTransport) PacketCh() <-chan *memberlist.Packet { return g.packets }

// StreamCh returns the connections that are no lifelines.
func (g *authTransport) StreamCh() <-chan net.Conn { return g.streams }

// Shutdown closes the transport.
func (g *authTransport) Shutdown() error {
	err := g.close()
	g.cancel()
	g.readers.Wait()
	return err
}

func (g *authTransport) readPackets() {
	buf := make([]byte, math.MaxUint16)
	for g.open.Err() == nil {
		n, from, err := g.udp.ReadFromUDPAddrPort(buf)
		if err != nil {
			g.backOff(err)
			continue
		}
		if cause := g.refuses(buf[:n]); cause != "" {
			g.note(from.Addr(), cause)
			continue
		}
		p := &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}
		g.recordPacket(from.Addr(), p.Timestamp)
		select {
		case g.packets <- p:
		case <-g.open.Done():
		}
	}
}

func (g *authTransport) acceptStreams() {
	for g.open.Err() == nil {
		conn, err := g.tcp.Accept()
		if err != nil {
			g.backOff(err)
			continue
		}
		go g.sortStream(conn)
	}
}

// backOff logs the error of a socket and waits.
func (g *authTransport) backOff(err error) {
	if !errors.Is(err, net.ErrClosed) {
		g.log.Printf("[ERR] memberlist: %v", err)
	}
	sleep(g.open, socketPause, nil)
}

// refuses returns why a packet is not from a member, nothing if it is.
func (g *authTransport) refuses(packet []byte) string {
	payload, label, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	switch {
	case err != nil || label != g.label:
		return foreignLabel
	case g.keys.ring != nil && !g.keys.authentic(payload, []byte(label)):
		return wrongKey
	}
	return ""
}

// silence returns how long nothing authentic has come.
func (g *authTransport) silence(now time.Time) time.Duration {
	return now.Sub(g.started.Add(time.Duration(g.heard.Load())))
}

// recordPacket notes an authentic packet.
func (g *authTransport) recordPacket(from netip.Addr, now time.Time) {
	g.heard.Store(int64(now.Sub(g.started)))
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.senders[from]; !known && len(g.senders) >= maxMembers {
		clear(g.senders) // they are soon heard again
	}
	g.senders[from] = now
}

// lastFrom returns when the last authentic packet came from an address.
func (g *authTransport) lastFrom(a netip.Addr) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.senders[a]
}
