package bgp_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// routerConn is the router's end of an in-memory connection. It has no buffer, so the speaker's
// writes block until the test reads. Time is simulated (testing/synctest), so tests can check exact
// timing.
type routerConn struct {
	net.Conn
	t *testing.T
}

// speakerConn is the speaker's end of a pipe, with the local TCP address that a session needs.
type speakerConn struct{ net.Conn }

func (speakerConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 11)} }

// inPipe returns a Speaker that connects through pipes, and a channel that delivers the router's
// end of each connection.
func inPipe(t *testing.T) (*bgp.Speaker, <-chan *routerConn) {
	dial, ends := dialPipes(t)
	return newSpeaker(t, dial), ends
}

// dialPipes returns a bgp.Options.Dial that creates pipes, and a channel that delivers the router's
// end of each.
func dialPipes(t *testing.T) (func(context.Context, bgp.Target) (bgp.Transport, error), <-chan *routerConn) {
	ends := make(chan *routerConn, 100)
	return func(context.Context, bgp.Target) (bgp.Transport, error) {
		a, b := net.Pipe()
		ends <- &routerConn{b, t}
		return bgp.Transport{Conn: speakerConn{a}, NextHops: bgp.NextHops{IPv4: netip.MustParseAddr("192.0.2.11"), IPv6: netip.MustParseAddr("2001:db8::11")}}, nil
	}, ends
}

// framed returns a BGP message with the given type and body.
func framed(kind uint8, body ...byte) []byte {
	b := append(slices.Repeat([]byte{0xff}, 16), 0, 0, kind)
	binary.BigEndian.PutUint16(b[16:], uint16(19+len(body)))
	return append(b, body...)
}

// opening returns an OPEN from AS 64501 with the given hold time and encoded optional parameters.
func opening(hold uint8, parameters ...byte) []byte {
	return framed(wire.BGP_MSG_OPEN, append([]byte{4, 64501 >> 8, 64501 & 0xff, 0, hold, 10, 0, 0, 1, byte(len(parameters))}, parameters...)...)
}

// usual returns the OPEN of a router that supports four-byte AS numbers.
func usual(hold uint8) []byte { return opening(hold, 2, 6, 65, 4, 0, 0, 64501>>8, 64501&0xff) }

// write sends raw bytes to the speaker.
func (f *routerConn) write(b []byte) {
	f.t.Helper()
	if _, err := f.Write(b); err != nil {
		f.t.Fatalf("send to the session: %v", err)
	}
}

// next returns the type and the body of the next message.
func (f *routerConn) next() (kind uint8, body []byte) {
	f.t.Helper()
	b, err := readWhole(f)
	if err != nil {
		f.t.Fatalf("read from the session: %v", err)
	}
	return b[18], b[19:]
}

// expect reads the next message, checks that its type is kind, and returns its body.
func (f *routerConn) expect(kind uint8) []byte {
	f.t.Helper()
	got, body := f.next()
	if got != kind {
		f.t.Fatalf("got a message of type %d with %x, want type %d", got, body, kind)
	}
	return body
}

// answer completes the OPEN and KEEPALIVE exchange, with open as the router's OPEN. It reads no
// UPDATE.
func (f *routerConn) answer(open []byte) {
	f.t.Helper()
	f.expect(wire.BGP_MSG_OPEN)
	f.write(open)
	f.expect(wire.BGP_MSG_KEEPALIVE)
	f.write(framed(wire.BGP_MSG_KEEPALIVE))
}

// expectNotification checks that the next message is the given NOTIFICATION, and that the
// connection then closes.
func (f *routerConn) expectNotification(code, subcode uint8, data ...byte) {
	f.t.Helper()
	got := f.expect(wire.BGP_MSG_NOTIFICATION)
	if want := append([]byte{code, subcode}, data...); !slices.Equal(got, want) {
		f.t.Errorf("got the NOTIFICATION %v, want %v", got, want)
	}
	if n, err := io.Copy(io.Discard, f); n != 0 || err != nil {
		f.t.Errorf("after it: %d bytes, %v", n, err)
	}
}

// inBubble runs a test in simulated time, with a Speaker that connects through pipes.
func inBubble(t *testing.T, test func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, ends := inPipe(t)
		defer s.Close()
		test(t, s, ends)
	})
}

// graceful returns the OPEN of a router that supports graceful restart.
func graceful() []byte { return gracefulWith(90) }

func gracefulWith(hold uint8) []byte {
	return opening(hold, 2, 10, 65, 4, 0, 0, 64501>>8, 64501&0xff, 64, 2, 0, 120)
}

func keptFor(d time.Duration) func(*config.Peer) {
	return func(p *config.Peer) { p.GracefulRestart = d }
}
