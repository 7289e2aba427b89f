package bgp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// lose brings a session up, keeps it until any previous announcer's routes would have expired, and
// then drops the connection. It returns the peering.
func lose(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) plan.Peering {
	t.Helper()
	w := peering("r1", "192.0.2.1", keptFor(2*time.Minute), "198.51.100.1/32")
	w.Peer.ConnectTime = 30 * time.Second
	loseFrom(s, ends, w, graceful())
	return w
}

func loseFrom(s *bgp.Speaker, ends <-chan *routerConn, w plan.Peering, open []byte) {
	s.Set([]plan.Peering{w})
	f := <-ends
	f.answer(open)
	go io.Copy(io.Discard, f)
	for range 60 {
		time.Sleep(3 * time.Second)
		f.write(framed(wire.BGP_MSG_KEEPALIVE))
	}
	f.Close()
	synctest.Wait()
}

// attempts closes each new connection until none arrives for an hour. It returns the time from the
// call to the last connection.
func attempts(ends <-chan *routerConn) time.Duration {
	began, last := time.Now(), time.Duration(0)
	for {
		select {
		case f := <-ends:
			last = time.Since(began)
			f.Close()
		case <-time.After(time.Hour):
			return last
		}
	}
}

// A router starts the restart timer when it notices the failure. If a cable was cut, that is up to
// one hold time after this node does.
func TestLeaveIsRetriedForHoldTimePlusRestartTime(t *testing.T) {
	const restart = 30 * time.Second
	longHoldTime := func(p *config.Peer) { p.GracefulRestart, p.HoldTime = restart, 90*time.Second }
	check := func(t *testing.T, last, hold time.Duration) {
		t.Helper()
		if want := hold + restart; last > want || last < want-2*time.Second {
			t.Errorf("the last attempt was after %s, want up to %s", last, want)
		}
	}
	for name, c := range map[string]struct {
		offered uint8
		hold    time.Duration
	}{
		"the router's hold time": {30, 30 * time.Second},
		"ours":                   {180, 90 * time.Second},
		"none":                   {0, 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				loseFrom(s, ends, peering("r1", "192.0.2.1", longHoldTime, "198.51.100.1/32"), gracefulWith(c.offered))
				s.Set(nil)
				check(t, attempts(ends), c.hold)
			})
		})
	}
	t.Run("of an announcer before", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			w := peering("r1", "192.0.2.1", longHoldTime, "198.51.100.1/32")
			w.Leaving = plan.Draining
			s.Set([]plan.Peering{w})
			check(t, attempts(ends), 90*time.Second)
		})
	})
}

// If a peer is removed while its session is down, the router retains the routes until they are
// withdrawn.
func TestPeerRemovedWhileDownGetsItsRoutesWithdrawn(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		lose(t, s, ends)
		s.Set(nil)
		f := <-ends
		synctest.Wait()
		if all := s.Sessions(); len(all) != 1 || !strings.HasPrefix(all[0].Why, "removed, but the router may still hold our routes") {
			t.Errorf("meanwhile it is %+v", all)
		}
		f.answer(graceful())
		f.expectGracefulShutdown(wire.BGP_ERROR_SUB_PEER_DECONFIGURED)
		time.Sleep(time.Hour)
		if all := s.Sessions(); len(all) != 0 || len(ends) != 0 {
			t.Errorf("after it there is %+v, and %d attempts", all, len(ends))
		}
	})
}

func TestRemovedPeerIsForgottenAfterTheRestartTime(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		lose(t, s, ends)
		s.Set(nil)
		time.Sleep(4 * time.Minute) // restart time, hold time, and one attempt that times out
		before := len(ends)
		time.Sleep(time.Hour)
		if all := s.Sessions(); len(all) != 0 || len(ends) != before || before == 0 {
			t.Errorf("%d attempts, %d later, and %+v", before, len(ends)-before, all)
		}
	})
	t.Run("at once without graceful restart", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil, "198.51.100.1/32")})
			<-ends
			s.Set(nil)
			time.Sleep(time.Hour)
			if all := s.Sessions(); len(all) != 0 || len(ends) != 0 {
				t.Errorf("%d attempts later, and %+v", len(ends), all)
			}
		})
	})
}

// The session with the new settings starts immediately, and replaces the retained routes.
func TestChangedSettingsOfADownSessionApplyAtOnce(t *testing.T) {
	for name, edit := range map[string]func(*plan.Peering){
		"settings": func(w *plan.Peering) { w.Peer.HoldTime = 30 * time.Second },
		"and name": func(w *plan.Peering) { w.Peer.Name, w.Peer.Multihop = "r2", 2 },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				w := lose(t, s, ends)
				edit(&w)
				began := time.Now()
				s.Set([]plan.Peering{w})
				f := <-ends
				f.answer(graceful())
				known := map[string]bool{}
				f.readUpdates(known)
				if all := s.Sessions(); !known["198.51.100.1/32"] || len(all) != 1 || all[0].State != bgp.Established || time.Since(began) != 0 || len(ends) != 0 {
					t.Errorf("after %s there is %+v", time.Since(began), all)
				}
			})
		})
	}
}

// A draining node must also withdraw the routes that it advertised with earlier settings.
func TestChangedSettingsInheritStaleRoutes(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := lose(t, s, ends)
		w.Peer.GracefulRestart, w.Leaving = 0, plan.Draining
		s.Set([]plan.Peering{w})
		f := <-ends
		f.answer(usual(90))
		f.expectGracefulShutdown(wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN)
	})
}

func TestShutdownDuringADrainWithdrawsStaleRoutes(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := lose(t, s, ends)
		w.Leaving = plan.Draining
		s.Set([]plan.Peering{w})
		left := make(chan struct{})
		go func() { defer close(left); s.Leave(t.Context()) }()
		synctest.Wait()
		f := <-ends
		f.answer(graceful())
		f.expectGracefulShutdown(wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN)
		<-left
	})
	t.Run("and of no others", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			lose(t, s, ends)
			began := time.Now()
			s.Leave(t.Context()) // the next announcer confirms them
			if took := time.Since(began); took != 0 || len(ends) != 0 {
				t.Errorf("the end took %s and %d attempts", took, len(ends))
			}
		})
	})
}

// A second connection would make the router drop the other Speaker's session.
func TestRoutersOfOtherSpeakersAreYielded(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := lose(t, s, ends)
		s.Set(nil)
		synctest.Wait()
		before := len(ends)
		s.Yield([]plan.Peering{w})
		time.Sleep(time.Hour)
		if all := s.Sessions(); len(all) != 0 || len(ends) != before || before > 1 {
			t.Errorf("%d attempts later, and %+v", len(ends)-before, all)
		}
	})
}

func TestNewNameResetsNoSession(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := peering("r1", "192.0.2.1", nil, "198.51.100.1/32")
		s.Set([]plan.Peering{w})
		(<-ends).establish(usual(90))
		w.Peer.Name = "r2"
		s.Set([]plan.Peering{w})
		time.Sleep(5 * time.Second)
		if all := s.Sessions(); len(all) != 1 || all[0].Peer != "r2" || all[0].State != bgp.Established || all[0].UpdatesSent != 2 || len(ends) > 0 {
			t.Errorf("%d new connections, and %+v", len(ends), all)
		}
	})
}

// A router refuses a second connection, so there is one session at a time.
func TestEditedPeerLeavesFirstWithoutGracefulRestart(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		w := peering("r1", "192.0.2.1", nil, "198.51.100.1/32")
		s.Set([]plan.Peering{w})
		f := <-ends
		f.answer(usual(90))
		f.expect(wire.BGP_MSG_UPDATE)
		f.expect(wire.BGP_MSG_UPDATE)
		w.Peer.HoldTime = 30 * time.Second
		s.Set([]plan.Peering{w})
		f.expect(wire.BGP_MSG_UPDATE) // graceful shutdown
		synctest.Wait()
		if len(ends) != 0 {
			t.Error("there is another connection while the session takes leave")
		}
		f.expect(wire.BGP_MSG_UPDATE) // withdrawn
		f.expectNotification(wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_OTHER_CONFIGURATION_CHANGE)
		<-ends
	})
}

// FRR retains the routes of a lost session. The graceful shutdown removes them long before the
// restart time is over.
func TestRemovedPeerLeavesNoStaleRoutesInFRR(t *testing.T) {
	l := newLAN(t, 1)
	router := newFRR(l.router, openRouter)
	var away atomic.Bool
	var via atomic.Pointer[bgp.Transport]
	s := newSpeaker(t, func(ctx context.Context, target bgp.Target) (bgp.Transport, error) {
		if away.Load() {
			return bgp.Transport{}, errors.New("the network is away")
		}
		conn, err := l.nodes[0].dial(ctx, target)
		via.Store(&conn)
		return conn, err
	})
	s.Set([]plan.Peering{peering("r1", "192.0.2.1", keptFor(time.Hour), "198.51.100.1/32")})
	router.waitPrefixes("198.51.100.1/32")
	away.Store(true)
	via.Load().Close()
	eventually(t, func() error {
		if got := router.table("ipv4")["198.51.100.1/32"]; len(got) != 1 || !got[0].Stale {
			return fmt.Errorf("not stale: %+v", got)
		}
		return nil
	})
	s.Set(nil)
	time.Sleep(time.Second)
	if got := router.table("ipv4")["198.51.100.1/32"]; len(got) != 1 || !got[0].Stale {
		t.Errorf("nobody has told it, and it has %+v", got)
	}
	away.Store(false)
	router.waitPrefixes()
}
