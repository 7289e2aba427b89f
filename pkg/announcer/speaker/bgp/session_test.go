package bgp_test

import (
	"encoding/binary"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func prefixesIn(t *testing.T, body []byte) (announced, withdrawn []string) {
	t.Helper()
	m, err := wire.ParseBGPMessage(framed(wire.BGP_MSG_UPDATE, body...))
	if err != nil {
		t.Fatal(err)
	}
	u := m.Body.(*wire.BGPUpdate)
	for _, n := range u.NLRI {
		announced = append(announced, n.NLRI.String())
	}
	for _, n := range u.WithdrawnRoutes {
		withdrawn = append(withdrawn, n.NLRI.String())
	}
	return announced, withdrawn
}

// readUpdates reads UPDATEs until the session is idle, and applies them to the set of prefixes in
// known.
func (f *routerConn) readUpdates(known map[string]bool) {
	f.t.Helper()
	read := make(chan []byte, 1)
	for {
		go func() {
			if b, err := readWhole(f); err == nil {
				read <- b
			}
		}()
		synctest.Wait()
		select {
		case b := <-read:
			if b[18] != wire.BGP_MSG_UPDATE {
				continue
			}
			announced, withdrawn := prefixesIn(f.t, b[19:])
			for _, p := range withdrawn {
				delete(known, p)
			}
			for _, p := range announced {
				known[p] = true
			}
		default:
			return // the last reader goroutine stays blocked
		}
	}
}

func keys(m map[string]bool) []string {
	var out []string
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

var (
	refreshIPv4 = framed(wire.BGP_MSG_ROUTE_REFRESH, 0, wire.AFI_IP, 0, wire.SAFI_UNICAST)
	refreshIPv6 = framed(wire.BGP_MSG_ROUTE_REFRESH, 0, wire.AFI_IP6, 0, wire.SAFI_UNICAST)
)

// A ROUTE-REFRESH that coincides with the removal of a route must not suppress the withdrawal. The
// router would keep the route until the session ends.
func TestRouteRefreshHidesNoWithdrawal(t *testing.T) {
	for range 20 { // the order is random
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			two := peering("r1", "192.0.2.1", nil, "198.51.100.1/32", "198.51.100.2/32")
			s.Set([]plan.Peering{two})
			f := <-ends
			f.answer(usual(90))
			f.expect(wire.BGP_MSG_UPDATE) // and now End-of-RIB waits to be read
			synctest.Wait()
			f.write(refreshIPv4)
			one := two
			one.Routes = one.Routes[:1]
			s.Set([]plan.Peering{one})
			known := map[string]bool{"198.51.100.1/32": true, "198.51.100.2/32": true}
			f.readUpdates(known)
			if got := keys(known); !slices.Equal(got, []string{"198.51.100.1/32"}) {
				t.Errorf("the router has %v", got)
			}
		})
	}
}

func TestRouteRefreshForAnotherFamilyIsIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
		f := <-ends
		f.answer(usual(90))
		f.readUpdates(map[string]bool{})
		before := s.Sessions()[0].UpdatesSent
		f.write(refreshIPv6)
		synctest.Wait()
		if got := s.Sessions()[0]; got.UpdatesSent != before || got.State != bgp.Established {
			t.Errorf("%d UPDATEs more, state %s", got.UpdatesSent-before, got.State)
		}
	})
}

// A router's NOTIFICATION ends the session immediately and is reported, even while a write to that
// router blocks.
func TestNotificationIsReadWhileAWriteBlocks(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", func(p *config.Peer) { p.HoldTime, p.KeepaliveTime = time.Hour, time.Minute }, "198.51.100.1/32")})
		f := <-ends
		f.answer(usual(0))
		synctest.Wait() // the first UPDATE is being sent
		began := time.Now()
		f.write(framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_ADMINISTRATIVE_RESET))
		synctest.Wait()
		if got := s.Sessions()[0]; got.State != bgp.Idle || !strings.Contains(got.Why, "administrative reset") || time.Since(began) != 0 {
			t.Errorf("got %s because of %q after %s", got.State, got.Why, time.Since(began))
		}
	})
}

// The router reads slowly and sends nothing, so the hold timer expires before the last UPDATE.
func TestHoldTimeEndsASessionInTheMiddleOfManyUpdates(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := peering("r1", "192.0.2.1", nil)
		for i := range 100 {
			w.Routes = append(w.Routes, plan.Route{
				Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(i)}), 32), Communities: []config.Community{{Global: 65000, Local1: uint32(i)}},
			})
		}
		s.Set([]plan.Peering{w})
		f := <-ends
		f.answer(usual(3))
		read := 0
		for {
			time.Sleep(500 * time.Millisecond)
			b, err := readWhole(f)
			if err != nil || b[18] != wire.BGP_MSG_UPDATE {
				break
			}
			read++
		}
		if read < 4 || read > 6 {
			t.Errorf("%d UPDATEs within a hold time of 3 s, at two a second", read)
		}
	})
}

// The router would mistake any bytes after a truncated message for the rest of that message.
func TestNothingFollowsAMessageThatWasCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
		f := <-ends
		f.answer(usual(90))
		if _, err := io.ReadFull(f, make([]byte, 5)); err != nil { // part of an UPDATE
			t.Fatal(err)
		}
		f.write(make([]byte, 19)) // an invalid header
		synctest.Wait()
		if rest, err := io.ReadAll(f); len(rest) != 0 || err != nil {
			t.Errorf("got %x, %v", rest, err)
		}
	})
}

func TestCloseDoesNotWaitForARouterThatReadsNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
		f := <-ends
		f.answer(usual(90))
		synctest.Wait()
		began := time.Now()
		s.Close()
		if took := time.Since(began); took != 0 {
			t.Errorf("took %s", took)
		}
	})
}

// Only a complete message restarts the hold timer. Single bytes do not.
func TestMessagesThatComeByteByByte(t *testing.T) {
	update := framed(wire.BGP_MSG_UPDATE, 0, 0, 0, 0)
	for pause, up := range map[time.Duration]bool{100 * time.Millisecond: true, time.Second: false} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
			f := <-ends
			f.answer(usual(9))
			go io.Copy(io.Discard, f)
			for _, b := range slices.Repeat(update, 20) {
				time.Sleep(pause)
				if _, err := f.Write([]byte{b}); err != nil {
					break
				}
			}
			synctest.Wait()
			got := s.Sessions()[0]
			if up && (got.State != bgp.Established || got.UpdatesReceived != 20) || !up && !strings.Contains(got.Why, "no message from the router for 9s") {
				t.Errorf("a byte each %s: %s because of %q, %d UPDATEs", pause, got.State, got.Why, got.UpdatesReceived)
			}
		})
	}
}

// RFC 4271, section 6.1, and RFC 6608.
func TestMalformedMessagesGetTheRightNotification(t *testing.T) {
	length := func(b []byte, n uint16) []byte {
		binary.BigEndian.PutUint16(b[16:], n)
		return b
	}
	for name, test := range map[string]struct {
		message       []byte
		code, subcode uint8
		data          []byte
	}{
		"no marker":          {make([]byte, 19), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_CONNECTION_NOT_SYNCHRONIZED, nil},
		"too short":          {length(framed(wire.BGP_MSG_KEEPALIVE), 18), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, []byte{0, 18}},
		"too long":           {length(framed(wire.BGP_MSG_UPDATE), 4097), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, []byte{16, 1}},
		"a longer KEEPALIVE": {length(framed(wire.BGP_MSG_KEEPALIVE), 20), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, []byte{0, 20}},
		"a short UPDATE":     {length(framed(wire.BGP_MSG_UPDATE), 22), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, []byte{0, 22}},
		"a short refresh":    {length(framed(wire.BGP_MSG_ROUTE_REFRESH), 22), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, []byte{0, 22}},
		"an unknown type":    {framed(77), wire.BGP_ERROR_MESSAGE_HEADER_ERROR, wire.BGP_ERROR_SUB_BAD_MESSAGE_TYPE, []byte{77}},
		"a second OPEN":      {opening(90), wire.BGP_ERROR_FSM_ERROR, wire.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_ESTABLISHED_STATE, []byte{wire.BGP_MSG_OPEN}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
				f := <-ends
				f.answer(usual(90))
				f.expect(wire.BGP_MSG_UPDATE) // End-of-RIB
				f.write(test.message)
				f.expectNotification(test.code, test.subcode, test.data...)
			})
		})
	}
}

func TestUnexpectedMessagesGetTheRightNotification(t *testing.T) {
	t.Run("instead of OPEN", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
			f := <-ends
			f.expect(wire.BGP_MSG_OPEN)
			f.write(framed(wire.BGP_MSG_KEEPALIVE))
			f.expectNotification(wire.BGP_ERROR_FSM_ERROR, wire.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_OPENSENT_STATE, wire.BGP_MSG_KEEPALIVE)
		})
	})
	t.Run("instead of KEEPALIVE", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
			f := <-ends
			f.expect(wire.BGP_MSG_OPEN)
			f.write(opening(90))
			f.expect(wire.BGP_MSG_KEEPALIVE)
			f.write(framed(wire.BGP_MSG_UPDATE, 0, 0, 0, 0))
			f.expectNotification(wire.BGP_ERROR_FSM_ERROR, wire.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_OPENCONFIRM_STATE, wire.BGP_MSG_UPDATE)
		})
	})
}

// RFC 4271, section 10: the nodes of a cluster should not all send at once.
func TestKeepalivesAreJittered(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", func(p *config.Peer) { p.HoldTime, p.KeepaliveTime = time.Hour, 20*time.Minute })})
		f := <-ends
		f.answer(usual(90)) // so they come every 30 s at most
		f.expect(wire.BGP_MSG_UPDATE)
		seen := map[time.Duration]bool{}
		for last := time.Now(); len(seen) < 20; last = time.Now() {
			f.write(framed(wire.BGP_MSG_KEEPALIVE))
			f.expect(wire.BGP_MSG_KEEPALIVE)
			pause := time.Since(last)
			if pause < 22*time.Second || pause > 30*time.Second || seen[pause] {
				t.Fatalf("a pause of %s after those of %v", pause, seen)
			}
			seen[pause] = true
		}
	})
}

func TestBlockedWriteEndsTheSessionAfterTheHoldTime(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
		f := <-ends
		f.answer(usual(90)) // ours is 9 s
		began := time.Now()
		for {
			time.Sleep(time.Second)
			if _, err := f.Write(framed(wire.BGP_MSG_KEEPALIVE)); err != nil {
				break
			}
		}
		synctest.Wait()
		if why, took := s.Sessions()[0].Why, time.Since(began); !strings.Contains(why, "has stopped reading") || took < 9*time.Second || took > 11*time.Second {
			t.Errorf("given up after %s because of %q", took, why)
		}
	})
}

// RFC 9003. The router's text ends up in logs and terminals, so it must be escaped.
func TestShutdownCommunicationIsShown(t *testing.T) {
	for payload, want := range map[string]string{
		"\x05until":       `administrative shutdown, with the message "until"`,
		"\x06five\n\x1b":  `administrative shutdown, with the message "five\n\x1b"`,
		"\x00":            "administrative shutdown",
		"\x09cut off":     "administrative shutdown",
		"":                "administrative shutdown",
		"\x05until later": `administrative shutdown, with the message "until"`,
	} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
			f := <-ends
			f.answer(usual(90))
			f.write(framed(wire.BGP_MSG_NOTIFICATION, append([]byte{wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN}, payload...)...))
			synctest.Wait()
			if why := s.Sessions()[0].Why; !strings.HasSuffix(why, want) {
				t.Errorf("%q became %q", payload, why)
			}
		})
	}
}

// A router that has just started must respond to many nodes, and would never catch up if they kept
// reconnecting.
func TestRouterThatIsSlowToOpenIsWaitedFor(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
		f := <-ends
		f.expect(wire.BGP_MSG_OPEN)
		time.Sleep(9 * time.Second)
		if why := s.Sessions()[0].Why; why != "" {
			t.Errorf("why: %q", why)
		}
		time.Sleep(2 * time.Second)
		if got := s.Sessions()[0]; got.State != bgp.Opening || !strings.Contains(got.Why, "does not answer") {
			t.Errorf("got %s because of %q", got.State, got.Why)
		}
		time.Sleep(45 * time.Second)
		f.write(usual(90))
		f.expect(wire.BGP_MSG_KEEPALIVE)
		f.write(framed(wire.BGP_MSG_KEEPALIVE))
		f.expect(wire.BGP_MSG_UPDATE)
		if got := s.Sessions()[0]; got.State != bgp.Established || got.Why != "" || len(ends) != 0 {
			t.Errorf("got %s because of %q, and %d more attempts", got.State, got.Why, len(ends))
		}
	})
}

// The backoff grows until a session stays up, regardless of how long each attempt takes.
func TestBackoffGrowsUntilASessionLasts(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", func(p *config.Peer) { p.ConnectTime = 30 * time.Second })})
		attempt := func(least, most time.Duration) *routerConn {
			began := time.Now()
			f := <-ends
			if took := time.Since(began); took < least || took > most {
				t.Errorf("the next attempt came after %s, want %s to %s", took, least, most)
			}
			return f
		}
		mute := func(f *routerConn) {
			f.expect(wire.BGP_MSG_OPEN)
			f.expectNotification(wire.BGP_ERROR_HOLD_TIMER_EXPIRED, 0)
		}
		mute(attempt(0, 0))
		mute(attempt(750*time.Millisecond, time.Second))
		mute(attempt(1500*time.Millisecond, 2*time.Second))
		for range 3 {
			(<-ends).Close() // 4, 8 and 16 s
		}
		f := attempt(22*time.Second, 30*time.Second)
		f.answer(usual(90))
		f.Close() // it came up, and did not last
		f = attempt(22*time.Second, 30*time.Second)
		f.answer(usual(90))
		go io.Copy(io.Discard, f)
		for range 11 {
			time.Sleep(3 * time.Second)
			f.write(framed(wire.BGP_MSG_KEEPALIVE))
		}
		f.Close()
		attempt(750*time.Millisecond, time.Second)
	})
}

// The announcer stops while the session comes up. In either order, the connection closes and no
// goroutine leaks, which synctest would detect.
func TestShutdownWhileASessionComesUp(t *testing.T) {
	for i := range 60 {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
			f := <-ends
			f.expect(wire.BGP_MSG_OPEN)
			f.write(usual(90))
			f.expect(wire.BGP_MSG_KEEPALIVE)
			end := []func(){func() { s.Leave(t.Context()) }, func() { s.Set(nil) }, s.Close}[i%3]
			go end()
			f.Write(framed(wire.BGP_MSG_KEEPALIVE)) // the connection may already be closed
			io.Copy(io.Discard, f)
			s.Leave(t.Context())
			if len(ends) != 0 {
				t.Error("it has connected again")
			}
		})
	}
}
