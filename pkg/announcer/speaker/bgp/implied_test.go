package bgp_test

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// noImpliedTimes are the keys of a peer that turn all implied times off.
const noImpliedTimes = "holdTime: 90s, connectTime: 30s, disableGracefulRestart: true"

func configWithPeer(t *testing.T, keys string) config.Config {
	t.Helper()
	c, err := config.Load([]byte(`apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [198.51.100.0/24]}]
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  bfdProfiles: [{name: slow, receiveInterval: 1s, transmitInterval: 1s}]
  peers: [{address: 192.0.2.1, asn: 64501, ` + keys + `}]`))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// configuredPeering returns a peering loaded from a configuration in which the peer has only the
// given optional keys. It has a route to 198.51.100.1.
func configuredPeering(t *testing.T, keys string) []plan.Peering {
	t.Helper()
	w := peering("r1", "192.0.2.1", nil, "198.51.100.1/32")
	w.Peer = configWithPeer(t, keys).BGP.Peers[0]
	return []plan.Peering{w}
}

// expectHoldTime reads an OPEN, and checks that it offers a hold time of want seconds.
func (f *routerConn) expectHoldTime(want uint16) {
	f.t.Helper()
	if got := binary.BigEndian.Uint16(f.expect(wire.BGP_MSG_OPEN)[3:]); got != want {
		f.t.Errorf("the OPEN offers a hold time of %d s, want %d", got, want)
	}
}

// establish brings a session up with the given OPEN, and then discards all messages in the
// background.
func (f *routerConn) establish(open []byte) {
	f.t.Helper()
	f.answer(open)
	go func() { _, _ = io.Copy(io.Discard, f) }()
	synctest.Wait()
}

func wantTimers(t *testing.T, s *bgp.Speaker, want bgp.Timers) {
	t.Helper()
	if got := s.Sessions()[0].Timers; got == nil || *got != want {
		t.Errorf("agreed on %+v, want %+v", got, want)
	}
}

func TestImpliedHoldTimeDoesNotShortenTheRoutersSilence(t *testing.T) {
	for _, tt := range []struct {
		keys    string
		routers uint8
		want    time.Duration
	}{{"", 180, 90 * time.Second}, {"", 30, 30 * time.Second}, {"holdTime: 9s", 180, 9 * time.Second}} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, tt.keys))
			(<-ends).establish(usual(tt.routers))
			time.Sleep(tt.want - time.Millisecond)
			wantTimers(t, s, bgp.Timers{Hold: 9 * time.Second, Keepalive: 3 * time.Second})
			time.Sleep(2 * time.Millisecond)
			if got := s.Sessions()[0]; got.State != bgp.Idle {
				t.Errorf("%+v: the session is %s", tt, got.State)
			}
		})
	}
}

func TestRefusedHoldTimeIsReplacedOnlyIfImplied(t *testing.T) {
	for keys, offers := range map[string][]uint16{"": {9, 90, 90}, "holdTime: 9s": {9, 9}} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, keys))
			var last uint16
			for _, offer := range offers {
				began := time.Now()
				f := <-ends
				if paused := time.Since(began) > 0; paused != (offer == last) {
					t.Errorf("%q: %d s follow %d s after %s", keys, offer, last, time.Since(began))
				}
				f.expectHoldTime(offer)
				f.write(framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_OPEN_MESSAGE_ERROR, wire.BGP_ERROR_SUB_UNACCEPTABLE_HOLD_TIME))
				last = offer
			}
		})
	}
}

func TestPauseBetweenAttemptsGrowsOnlyAfterRejections(t *testing.T) {
	hangsUp := func(f *routerConn) { _ = f.Close() }
	rejects := func(f *routerConn) {
		f.write(framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_CONNECTION_REJECTED))
	}
	for _, tt := range []struct {
		keys   string
		router func(*routerConn)
		want   time.Duration
	}{{"", hangsUp, 2 * time.Second}, {"", rejects, 30 * time.Second}, {"connectTime: 30s", hangsUp, 30 * time.Second}} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, tt.keys))
			var pause time.Duration
			for range 10 {
				began := time.Now()
				f := <-ends
				pause = time.Since(began)
				f.expect(wire.BGP_MSG_OPEN)
				tt.router(f)
			}
			if pause > tt.want || pause < tt.want*3/4 {
				t.Errorf("%q: the pause has grown to %s, want %s", tt.keys, pause, tt.want)
			}
		})
	}
}

func TestRouterThatHangsUpAtOnceGetsARemedy(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		wantRemedy := func(f *routerConn, want bool) {
			_ = f.Close()
			synctest.Wait()
			why := s.Sessions()[0].Why
			if !strings.HasPrefix(why, "the router closed the connection") || strings.Contains(why, "its neighbours") != want {
				t.Errorf("the session is down because %s", why)
			}
		}
		s.Set(configuredPeering(t, ""))
		f := <-ends
		f.expect(wire.BGP_MSG_OPEN)
		wantRemedy(f, true)
		f = <-ends
		f.expect(wire.BGP_MSG_OPEN)
		f.write(usual(90))
		f.expect(wire.BGP_MSG_KEEPALIVE)
		wantRemedy(f, false)
		f = <-ends
		f.establish(usual(90))
		wantRemedy(f, false)
	})
}

func TestRedialsSpareTheAPIServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials, reads atomic.Int32
		s := bgp.New(bgp.Options{
			Node: "n1", Log: slog.New(slog.DiscardHandler),
			Password: func(context.Context, string) (string, error) {
				reads.Add(1)
				return "secret", nil
			},
			Dial: func(_ context.Context, to bgp.Target) (bgp.Transport, error) {
				if to.Password == "secret" {
					dials.Add(1)
				}
				return bgp.Transport{}, syscall.ECONNREFUSED
			},
		})
		defer s.Close()
		s.Set(configuredPeering(t, "passwordSecret: tor"))
		time.Sleep(time.Minute)
		if dials.Load() < 30 || reads.Load() < 5 || reads.Load() > 7 {
			t.Errorf("%d attempts and %d reads of the Secret in a minute", dials.Load(), reads.Load())
		}
	})
}

func TestAnnouncerThatStartsOnADrainedNodeAdvertisesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := configuredPeering(t, "")
		w[0].Leaving = plan.Draining
		s.Set(w)
		f := <-ends
		f.answer(graceful())
		if body := f.expect(wire.BGP_MSG_UPDATE); len(body) != 4 {
			t.Errorf("got %x, want End-of-RIB", body)
		}
		f.expectNotification(wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN)
	})
}

func TestAnnouncerThatStartsOnAnExcludedNodeDoesNotConnect(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := configuredPeering(t, "")
		w[0].Leaving = plan.ExcludeLabel
		s.Set(w)
		time.Sleep(time.Minute)
		if len(ends) > 0 {
			t.Errorf("%d attempts", len(ends))
		}
	})
}

func TestPeerThatWasAddedByMistakeGoesAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(nil)
		s.Set(configuredPeering(t, ""))
		_ = (<-ends).Close()
		s.Set(nil)
		synctest.Wait()
		if got := s.Sessions(); len(got) > 0 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestImpliedTimesResetASessionOnlyIfTheirKeysChange(t *testing.T) {
	slowerDetection := configuredPeering(t, "")
	slowerDetection[0].Peer.Implied.HoldTime = 0
	for _, tt := range []struct {
		next   []plan.Peering
		resets int
	}{
		{slowerDetection, 0},
		{configuredPeering(t, "connectTime: 30s"), 0},
		{configuredPeering(t, "holdTime: 90s"), 1},
		{configuredPeering(t, "disableGracefulRestart: true"), 1},
	} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, ""))
			(<-ends).establish(graceful())
			s.Set(tt.next)
			time.Sleep(10 * time.Second)
			if len(ends) != tt.resets {
				t.Errorf("%d new connections for %+v", len(ends), tt.next[0].Peer)
			}
		})
	}
}

func TestSessionsWithoutImpliedTimes(t *testing.T) {
	controlPlane := plan.FixedPeerings(configWithPeer(t, ""), []netip.Addr{netip.MustParseAddr("198.51.100.1")})
	for _, w := range [][]plan.Peering{controlPlane, configuredPeering(t, noImpliedTimes)} {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(w)
			(<-ends).establish(graceful())
			wantTimers(t, s, bgp.Timers{Hold: 90 * time.Second, Keepalive: 30 * time.Second})
		})
	}
}
