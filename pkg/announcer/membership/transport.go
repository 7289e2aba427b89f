package membership

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// authTransport wraps memberlist's transport and drops packets that are not from
// a member of this cluster. It counts them by cause, where memberlist would only
// log them. They are no sign of life.
type authTransport struct {
	*memberlist.NetTransport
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

	open  context.Context // ends with Shutdown
	close context.CancelFunc
	ended chan struct{}
}

// Causes of a refusal, for people.
const (
	foreignLabel = "of another cluster"
	wrongKey     = "wrong key or clear text"
)

// newAuthTransport wraps a transport, which it owns from then on.
func newAuthTransport(t *memberlist.NetTransport, keys *keys, label string, note func(netip.Addr, string)) *authTransport {
	g := &authTransport{
		NetTransport: t, keys: keys, label: label, note: note, started: time.Now(),
		senders: map[netip.Addr]time.Time{},
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), ended: make(chan struct{}),
	}
	g.open, g.close = context.WithCancel(context.Background())
	go g.run()
	return g
}

// PacketCh returns what is let in.
func (g *authTransport) PacketCh() <-chan *memberlist.Packet { return g.packets }

// StreamCh returns the connections that are no lifelines.
func (g *authTransport) StreamCh() <-chan net.Conn { return g.streams }

// Shutdown closes the transport.
func (g *authTransport) Shutdown() error {
	err := g.NetTransport.Shutdown()
	g.close()
	<-g.ended
	return err
}

func (g *authTransport) run() {
	defer close(g.ended)
	for {
		select {
		case <-g.open.Done():
			return
		case conn := <-g.NetTransport.StreamCh():
			go g.sortStream(conn)
		case p := <-g.NetTransport.PacketCh():
			if cause := g.refuses(p.Buf); cause != "" {
				g.note(addressFrom(p.From), cause)
				continue
			}
			g.recordPacket(addressFrom(p.From), time.Now())
			select {
			case g.packets <- p:
			case <-g.open.Done():
				return
			}
		}
	}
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

func addressFrom(a net.Addr) netip.Addr {
	if udp, ok := a.(*net.UDPAddr); ok {
		return udp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
