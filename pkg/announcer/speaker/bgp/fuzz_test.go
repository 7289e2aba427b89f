package bgp

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// frame returns a BGP message with the given type and body.
func frame(kind uint8, body ...byte) []byte {
	size := headerSize + len(body)
	return slices.Concat(bytes.Repeat([]byte{0xff}, 16), []byte{byte(size >> 8), byte(size), kind}, body)
}

// openBody has every capability that we read.
var openBody = []byte{
	4, 0xfb, 0xf5, 0, 90, 10, 0, 0, 1, 30, bgp.BGP_OPT_CAPABILITY, 28,
	1, 4, 0, 1, 0, 1, // IPv4 unicast
	65, 4, 0, 0, 0xfb, 0xf5, // AS 64501
	5, 6, 0, 1, 0, 1, 0, 2, // IPv6 next hops
	64, 6, 0, 120, 0, 1, 1, 0x80, // graceful restart
}

func fuzzedPeer() *peer {
	return &peer{config: config.Peer{
		ASN: 64501, LocalASN: 64500, HoldTime: 9 * time.Second, KeepaliveTime: 3 * time.Second,
		Families: []config.Family{config.IPv4, config.IPv6}, GracefulRestart: time.Minute,
	}}
}

// An OPEN is either refused with a NOTIFICATION, or gives a session that can work.
func FuzzOpen(f *testing.F) {
	if _, err := fuzzedPeer().negotiate(offer{hold: 9 * time.Second}, openBody); err != nil {
		f.Fatalf("the seed is refused: %v", err)
	}
	f.Add(openBody)
	f.Add(slices.Concat(openBody[:9], []byte{0}))
	f.Add(slices.Concat(openBody[:9], []byte{255, 255, 0, 31, bgp.BGP_OPT_CAPABILITY, 0}, openBody[11:]))
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := readMessage(bytes.NewReader(frame(bgp.BGP_MSG_OPEN, body...)), make([]byte, maxMessageSize))
		if err != nil {
			return
		}
		var refusal *protocolError
		switch n, err := fuzzedPeer().negotiate(offer{hold: 9 * time.Second}, m.body); {
		case errors.As(err, &refusal):
		case err != nil:
			t.Fatalf("the router would not be told of %v", err)
		case n.asn != 64501 || len(n.families) == 0 || n.hold > 9*time.Second || n.hold != 0 && n.keepalive < time.Second:
			t.Fatalf("accepted %+v", n)
		}
	})
}

// Any input from a router results in an error that is safe to log.
func FuzzEstablished(f *testing.F) {
	f.Add(slices.Concat(frame(bgp.BGP_MSG_KEEPALIVE), frame(bgp.BGP_MSG_UPDATE, 0, 0, 0, 0), frame(bgp.BGP_MSG_ROUTE_REFRESH, 0, 1, 0, 1)))
	f.Add(frame(bgp.BGP_MSG_NOTIFICATION, bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN, 3, 'a', '\n', 0x1b))
	f.Add(frame(bgp.BGP_MSG_NOTIFICATION))
	f.Add(frame(bgp.BGP_MSG_ROUTE_REFRESH, 0))
	f.Add(frame(bgp.BGP_MSG_OPEN, openBody...))
	f.Fuzz(func(t *testing.T, stream []byte) {
		p := fuzzedPeer()
		s := &session{p: p, agreed: negotiated{families: p.config.Families}}
		in, buffer := bytes.NewReader(stream), make([]byte, maxMessageSize)
		var err error
		for err == nil {
			var m message
			if m, err = readMessage(in, buffer); err == nil {
				err = s.handle(m)
			}
		}
		if errors.Is(err, io.EOF) && in.Len() > 0 || strings.ContainsFunc(err.Error(), unicode.IsControl) {
			t.Fatalf("ended with %q, and %d bytes unread", err, in.Len())
		}
	})
}
