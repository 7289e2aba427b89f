package bgp_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd/protocol"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// fakeBFD is a bfd.Conn on which the test plays the router.
type fakeBFD struct {
	local netip.Addr
	in    chan []byte // the first byte is the TTL

	mu     sync.Mutex
	sent   []protocol.Packet
	closed bool
}

func (f *fakeBFD) Local() netip.Addr { return f.local }

func (f *fakeBFD) Send(b []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, err := protocol.Parse(b)
	f.sent = append(f.sent, p)
	return err
}

func (f *fakeBFD) Receive(b []byte) (int, bfd.Arrival, error) {
	d, ok := <-f.in
	if !ok {
		return 0, bfd.Arrival{}, net.ErrClosed
	}
	return copy(b, d[1:]), bfd.Arrival{TTL: int(d[0])}, nil
}

func (f *fakeBFD) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	close(f.in)
	return nil
}

// state returns the packets sent so far, and whether the Conn is closed.
func (f *fakeBFD) state() ([]protocol.Packet, bool) {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.sent), f.closed
}

// receive delivers a packet of the router.
func (f *fakeBFD) receive(state protocol.State, ttl byte) {
	sent, _ := f.state()
	p := protocol.Packet{
		State: state, MyDiscriminator: 7, YourDiscriminator: sent[0].MyDiscriminator,
		Timers: protocol.Timers{DesiredMinTx: bfdInterval, RequiredMinRx: bfdInterval, DetectMult: 3},
	}
	f.in <- append([]byte{ttl}, p.Marshal()...)
	synctest.Wait()
}

// bfdBubble is a Speaker with an established session in simulated time. BFD is still down.
type bfdBubble struct {
	*bgp.Speaker
	t      *testing.T
	want   plan.Peering
	router *routerConn
	conn   *fakeBFD
	conns  chan *fakeBFD
	waited time.Duration // for BFD to start, after BGP was up
}

// inBFDBubble runs a test with an established BGP session and fake BFD sockets, in simulated time.
// If refuse is set, the router accepts BGP only after BFD has started. BFD's default source address
// differs from BGP's.
func inBFDBubble(t *testing.T, refuse bool, test func(*testing.T, *bfdBubble)) {
	synctest.Test(t, func(t *testing.T) {
		ends := make(chan *routerConn, 100)
		b := &bfdBubble{t: t, conns: make(chan *fakeBFD, 100)}
		b.Speaker = bgp.New(bgp.Options{
			Node: "n1", Log: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, bgp.Target) (bgp.Transport, error) {
				if refuse && len(b.conns) == 0 {
					return bgp.Transport{}, syscall.ECONNREFUSED
				}
				a, z := net.Pipe()
				ends <- &routerConn{z, t}
				return bgp.Transport{Conn: speakerConn{a}, NextHops: bgp.NextHops{IPv4: netip.MustParseAddr("192.0.2.11")}}, nil
			},
			DialBFD: func(local, _ netip.Addr) (bfd.Conn, error) {
				if !local.IsValid() {
					local = netip.MustParseAddr("192.0.2.99")
				}
				c := &fakeBFD{local: local, in: make(chan []byte)}
				b.conns <- c
				return c, nil
			},
		})
		defer b.Close()
		b.want = peering("r1", "192.0.2.1", func(p *config.Peer) {
			p.HoldTime, p.KeepaliveTime = 90*time.Second, 30*time.Second
			p.BFD = &config.BFDProfile{ReceiveInterval: bfdInterval, TransmitInterval: bfdInterval, DetectMultiplier: 3}
		})
		b.Set([]plan.Peering{b.want})
		b.router = <-ends
		b.router.answer(usual(90))
		b.router.expect(wire.BGP_MSG_UPDATE) // End-of-RIB
		began := time.Now()
		b.conn = <-b.conns
		b.waited = time.Since(began)
		test(t, b)
	})
}

func (b *bfdBubble) wantSession(state bgp.State, bfdState, why string) {
	b.t.Helper()
	synctest.Wait()
	if x := b.Sessions()[0]; x.State != state || x.BFD != bfdState || !strings.Contains(x.Why, why) || why == "" && x.Why != "" {
		b.t.Errorf("got %s, BFD %q, %q; want %s, BFD %q, %q", x.State, x.BFD, x.Why, state, bfdState, why)
	}
}

func TestBFDThatNeverCameUpLeavesBGPAlone(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		time.Sleep(5 * time.Second)
		b.wantSession(bgp.Established, "down", "BFD is not up: the router sends no single-hop BFD packets")
		b.conn.receive(protocol.Init, 254)
		b.wantSession(bgp.Established, "down", "its TTL is 254, not 255")
		b.conn.receive(protocol.Down, 255)
		b.wantSession(bgp.Established, "init", "has not confirmed our packets")
		time.Sleep(5 * time.Second)
		b.wantSession(bgp.Established, "down", "no packet from the router")
		b.conn.receive(protocol.Init, 255)
		b.wantSession(bgp.Established, "up", "")
	})
}

func TestBFDAdminDownOfTheRouterLeavesBGPAlone(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		b.conn.receive(protocol.Init, 255)
		b.conn.receive(protocol.AdminDown, 255)
		time.Sleep(5 * time.Second)
		b.wantSession(bgp.Established, "down", "the router has turned BFD off")
	})
}

func TestBFDDownRightAfterBGPCameUpIsIgnored(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		b.conn.receive(protocol.Init, 255)
		b.conn.receive(protocol.Down, 255)
		time.Sleep(10 * time.Second)
		b.wantSession(bgp.Established, "down", "the router declared the session down")
	})
}

func TestBFDFailureEndsBGPWithCease(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		b.conn.receive(protocol.Init, 255)
		began := time.Now()
		b.router.expectNotification(wire.BGP_ERROR_CEASE, 10)
		if took := time.Since(began); took != 920*time.Millisecond {
			t.Errorf("took %s", took)
		}
		b.wantSession(bgp.Idle, "down", "BFD failed: no packet from the router for 900ms")
	})
}

func TestBFDFailureInterruptsABlockedWrite(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		time.Sleep(5 * time.Second)
		b.conn.receive(protocol.Init, 255)
		b.want.Routes = []plan.Route{{Prefix: netip.MustParsePrefix("198.51.100.1/32")}}
		b.Set([]plan.Peering{b.want}) // the router does not read it
		b.conn.receive(protocol.Down, 255)
		time.Sleep(time.Second)
		b.wantSession(bgp.Idle, "down", "BFD failed: the router declared the session down")
	})
}

func TestBFDSendsAdminDownUnlessItCrashes(t *testing.T) {
	for name, tt := range map[string]struct {
		stop      func(*bfdBubble)
		adminDown bool
	}{
		"stop":            {func(b *bfdBubble) { go b.Leave(context.Background()) }, true},
		"drain":           {func(b *bfdBubble) { b.want.Leaving = plan.Draining; b.Set([]plan.Peering{b.want}) }, true},
		"peer removed":    {func(b *bfdBubble) { b.Set(nil) }, true},
		"profile removed": {func(b *bfdBubble) { b.want.Peer.BFD = nil; b.Set([]plan.Peering{b.want}) }, true},
		"crash":           {func(b *bfdBubble) { b.Close() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
				go func() { _, _ = io.Copy(io.Discard, b.router) }()
				b.conn.receive(protocol.Init, 255)
				tt.stop(b)
				time.Sleep(time.Second)
				sent, closed := b.conn.state()
				sent = slices.DeleteFunc(sent, func(p protocol.Packet) bool { return p.State != protocol.AdminDown })
				if !closed || (len(sent) >= 3) != tt.adminDown {
					t.Errorf("closed: %t, with %d AdminDown packets", closed, len(sent))
				}
			})
		})
	}
}

func TestBFDStartsAfterBGP(t *testing.T) {
	inBFDBubble(t, false, func(t *testing.T, b *bfdBubble) {
		if b.waited != 2*time.Second {
			t.Errorf("started after %s", b.waited)
		}
	})
}

// Policy routing can give TCP another source address than UDP.
func TestBFDStartsWithoutBGPAndMovesToTheAddressOfBGP(t *testing.T) {
	inBFDBubble(t, true, func(t *testing.T, b *bfdBubble) {
		if _, closed := b.conn.state(); !closed || b.waited != 0 {
			t.Errorf("the first Conn opened after %s; closed: %t", b.waited, closed)
		}
		if got := (<-b.conns).local; got != netip.MustParseAddr("192.0.2.11") {
			t.Errorf("BFD uses %s", got)
		}
	})
}
