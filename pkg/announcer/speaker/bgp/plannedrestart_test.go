package bgp_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// restartOffer contains the graceful restart settings of an OPEN.
type restartOffer struct {
	seconds   uint16
	restarted bool
	longLived bool // with a stale time of 0, and the forwarding state kept
}

// accept brings a session up as a router that supports graceful restart, and reads up to
// End-of-RIB. It returns the restart settings that the speaker offered.
func (f *routerConn) accept() (got restartOffer) {
	f.t.Helper()
	open, err := wire.ParseBGPMessage(framed(wire.BGP_MSG_OPEN, f.expect(wire.BGP_MSG_OPEN)...))
	if err != nil {
		f.t.Fatal(err)
	}
	for _, c := range open.Body.(*wire.BGPOpen).OptParams[0].(*wire.OptionParameterCapability).Capability {
		switch c := c.(type) {
		case *wire.CapGracefulRestart:
			got.seconds = c.Time
			got.restarted = c.Flags&0x08 != 0
		case *wire.CapLongLivedGracefulRestart:
			got.longLived = true
			if want := wire.NewCapLongLivedGracefulRestartTuple(wire.RF_IPv4_UC, true, 0); len(c.Tuples) != 1 || *c.Tuples[0] != *want {
				f.t.Errorf("long-lived graceful restart is offered as %+v", c.Tuples)
			}
		}
	}
	f.write(graceful())
	f.expect(wire.BGP_MSG_KEEPALIVE)
	f.write(framed(wire.BGP_MSG_KEEPALIVE))
	if announced, _ := prefixesIn(f.t, f.expect(wire.BGP_MSG_UPDATE)); len(announced) == 0 {
		f.t.Error("the session begins without routes")
	}
	if body := f.expect(wire.BGP_MSG_UPDATE); len(body) != 4 {
		f.t.Errorf("got %x, want End-of-RIB", body)
	}
	return got
}

// expectSilentClose returns how long it takes until the connection ends. No message may come
// before.
func (f *routerConn) expectSilentClose() time.Duration {
	f.t.Helper()
	began := time.Now()
	if rest, err := io.ReadAll(f); len(rest) > 0 || err != nil {
		f.t.Errorf("got %x and %v, want a close without a message", rest, err)
	}
	return time.Since(began)
}

// refuseFor hangs up on each connection for a while, and returns the first one after that.
func refuseFor(d time.Duration, ends <-chan *routerConn) *routerConn {
	for began := time.Now(); ; {
		f := <-ends
		if time.Since(began) >= d {
			return f
		}
		_ = f.Close()
	}
}

// onStayingNode runs a test like inBubble, but with a node that keeps forwarding after the
// announcer stops. The Secret can be read only once: after that the API server hangs.
func onStayingNode(t *testing.T, test func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn)) {
	synctest.Test(t, func(t *testing.T) {
		var read atomic.Bool
		dial, ends := dialPipes(t)
		s := bgp.New(bgp.Options{
			Node: "n1", Dial: dial, Log: slog.New(slog.DiscardHandler),
			NodeStays: func(context.Context) bool { return true },
			Password: func(ctx context.Context, _ string) (string, error) {
				if read.Swap(true) {
					<-ctx.Done()
					return "", errors.New("the API server is away")
				}
				return "secret", nil
			},
		})
		defer s.Close()
		test(t, s, ends)
	})
}

// leave calls s.Leave in the background. The returned channel delivers how long it took.
func leave(t *testing.T, s *bgp.Speaker) <-chan time.Duration {
	took := make(chan time.Duration, 1)
	go func() {
		began := time.Now()
		s.Leave(t.Context())
		took <- time.Since(began)
	}()
	return took
}

func TestPlannedRestartReopensWithTheLongTime(t *testing.T) {
	for _, pause := range []time.Duration{0, 5 * time.Second} {
		onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, "passwordSecret: tor, holdTime: 90s"))
			first := <-ends
			if got, want := first.accept(), (restartOffer{8, true, true}); got != want {
				t.Errorf("at rest the offer is %+v, want %+v", got, want)
			}
			time.Sleep(15 * time.Second)
			took := leave(t, s)
			first.expectSilentClose()
			second := refuseFor(pause, ends)
			if got, want := second.accept(), (restartOffer{30, true, true}); got != want {
				t.Errorf("for the restart the offer is %+v, want %+v", got, want)
			}
			if age := second.expectSilentClose(); age != time.Second {
				t.Errorf("the router had %s to process the routes", age)
			}
			if d := <-took; d > pause+1250*time.Millisecond || len(ends) > 0 {
				t.Errorf("with a pause of %s the stop took %s, and %d more connections", pause, d, len(ends))
			}
		})
	}
}

func TestPlannedRestartGivesUpWithTheShortTime(t *testing.T) {
	for name, router := range map[string]func(*routerConn){"hangs up": func(f *routerConn) { _ = f.Close() }, "is mute": func(*routerConn) {}} {
		onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
			s.Set(configuredPeering(t, "connectTime: 30s"))
			(<-ends).accept()
			time.Sleep(time.Second)
			took := leave(t, s)
			for {
				select {
				case f := <-ends:
					router(f)
				case d := <-took:
					if d < 8*time.Second || d > 8250*time.Millisecond {
						t.Errorf("with a router that %s the stop took %s", name, d)
					}
					return
				}
			}
		})
	}
}

func TestWrittenRestartTimeIsTheOnlyOne(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, "gracefulRestart: 20s"))
		f := <-ends
		if got, want := f.accept(), (restartOffer{seconds: 20, restarted: true}); got != want {
			t.Errorf("the offer is %+v, want %+v", got, want)
		}
		took := leave(t, s)
		f.expectSilentClose()
		<-took
		if len(ends) > 0 {
			t.Error("it has connected again")
		}
	})
}

func TestEditClosesAsForARestartOnlyIfTheRouterSeesTheSameNeighbour(t *testing.T) {
	source := func(a string) func(*config.Peer) {
		return func(p *config.Peer) { p.SourceAddress = netip.MustParseAddr(a) }
	}
	for _, tt := range []struct {
		name  string
		edit  func(*config.Peer)
		keeps bool
	}{
		{"password", func(p *config.Peer) { p.PasswordSecret = "tor" }, true},
		{"any external AS", func(p *config.Peer) { p.ASN, p.Kind = 0, config.External }, true},
		{"the source in use", source("192.0.2.11"), true},
		{"another source", source("192.0.2.12"), false},
		{"another AS", func(p *config.Peer) { p.ASN = 64502 }, false},
		{"internal", func(p *config.Peer) { p.ASN, p.Kind = 0, config.Internal }, false},
		{"another local AS", func(p *config.Peer) { p.LocalASN = 64499 }, false},
		{"another port", func(p *config.Peer) { p.Port = 1179 }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				w := configuredPeering(t, "")
				s.Set(w)
				f := <-ends
				f.accept()
				tt.edit(&w[0].Peer)
				s.Set(w)
				if !tt.keeps {
					f.expect(wire.BGP_MSG_UPDATE) // graceful shutdown
					f.expect(wire.BGP_MSG_UPDATE) // withdrawn
					f.expectNotification(wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_OTHER_CONFIGURATION_CHANGE)
					return
				}
				if age := f.expectSilentClose(); age != time.Second {
					t.Errorf("the router had %s to process the routes", age)
				}
				began := time.Now()
				refuseFor(5*time.Second, ends).accept()
				if took := time.Since(began); took > 5250*time.Millisecond {
					t.Errorf("after a pause of 5 s the session is back after %s", took)
				}
			})
		})
	}
}

// A router may keep the stale routes of a family that the next session lacks.
func TestEditWithdrawsUnwantedRoutesBeforeItCloses(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, ""))
		f := <-ends
		f.accept()
		time.Sleep(2 * time.Second) // a younger session stays up, and sends the change anyway
		w := configuredPeering(t, "families: [IPv6]")
		w[0].Routes = nil
		s.Set(w)
		if _, withdrawn := prefixesIn(t, f.expect(wire.BGP_MSG_UPDATE)); !slices.Equal(withdrawn, []string{"198.51.100.1/32"}) {
			t.Errorf("withdrawn: %v", withdrawn)
		}
		f.expectSilentClose()
	})
}

// An upgrade may change the configuration and replace the pod at once.
func TestPlannedRestartJustAfterAnEditGetsTheLongTime(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, ""))
		f := <-ends
		f.accept()
		s.Set(configuredPeering(t, "holdTime: 12s"))
		f.expectSilentClose()
		_ = (<-ends).Close()
		synctest.Wait()
		took := leave(t, s)
		f = refuseFor(time.Second, ends)
		if got := f.accept(); got.seconds != 30 {
			t.Errorf("the offer is %+v", got)
		}
		f.expectSilentClose()
		<-took
	})
}

func TestDrainJustAfterAnEditWithdrawsTheKeptRoutes(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, ""))
		f := <-ends
		f.accept()
		w := configuredPeering(t, "holdTime: 12s")
		s.Set(w)
		f.expectSilentClose()
		w[0].Leaving = plan.Draining
		s.Set(w)
		f = refuseFor(time.Second, ends)
		f.answer(graceful())
		f.expect(wire.BGP_MSG_UPDATE) // End-of-RIB
		f.expectNotification(wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN)
	})
}

// halfCloser is a pipe that signals when the session calls CloseWrite.
type halfCloser struct {
	net.Conn
	closed chan<- struct{}
}

func (h halfCloser) CloseWrite() error {
	h.closed <- struct{}{}
	return nil
}

// A router refuses a connection while it still has the previous one.
func TestPlannedRestartReopensOnlyAfterTheRouterHasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial, ends := dialPipes(t)
		closed := make(chan struct{}, 2)
		s := bgp.New(bgp.Options{
			Node: "n1", Log: slog.New(slog.DiscardHandler), NodeStays: func(context.Context) bool { return true },
			Dial: func(ctx context.Context, target bgp.Target) (bgp.Transport, error) {
				via, err := dial(ctx, target)
				via.Conn = halfCloser{via.Conn, closed}
				return via, err
			},
		})
		defer s.Close()
		s.Set(configuredPeering(t, ""))
		first := <-ends
		first.accept()
		time.Sleep(time.Second)
		leave(t, s)
		time.Sleep(500 * time.Millisecond)
		if len(closed) != 1 || len(ends) > 0 {
			t.Fatalf("%d half-closes and %d new connections, want 1 and 0", len(closed), len(ends))
		}
		_ = first.Close()
		synctest.Wait()
		if len(ends) != 1 {
			t.Fatal("it has not connected again")
		}
		if got := (<-ends).accept(); got.seconds != 30 {
			t.Errorf("the offer is %+v", got)
		}
	})
}

func TestEditThatAddsAPasswordNeverConnectsWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial, ends := dialPipes(t)
		passwords := make(chan string, 2)
		s := bgp.New(bgp.Options{
			Node: "n1", Log: slog.New(slog.DiscardHandler),
			Password: func(context.Context, string) (string, error) { return "secret", nil },
			Dial: func(ctx context.Context, target bgp.Target) (bgp.Transport, error) {
				passwords <- target.Password
				return dial(ctx, target)
			},
		})
		defer s.Close()
		s.Set(configuredPeering(t, ""))
		(<-ends).accept()
		s.Set(configuredPeering(t, "passwordSecret: tor"))
		if before, after := <-passwords, <-passwords; before != "" || after != "secret" {
			t.Errorf("the passwords are %q and %q", before, after)
		}
	})
}

// An explicitly configured restart time can be longer than the pod's grace period.
func TestPlannedRestartJustAfterAnEditGivesUpAfterTenSeconds(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, "gracefulRestart: 120s"))
		(<-ends).accept()
		s.Set(configuredPeering(t, "gracefulRestart: 120s, holdTime: 12s"))
		_ = (<-ends).Close()
		synctest.Wait()
		if took := <-leave(t, s); took > 10*time.Second {
			t.Errorf("the stop took %s", took)
		}
	})
}

func TestWrittenRestartTimeNeedsARouterThatKeepsRoutes(t *testing.T) {
	onStayingNode(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set(configuredPeering(t, "gracefulRestart: 20s"))
		f := <-ends
		f.answer(usual(90))
		f.expect(wire.BGP_MSG_UPDATE)
		f.expect(wire.BGP_MSG_UPDATE) // End-of-RIB
		leave(t, s)
		f.expect(wire.BGP_MSG_UPDATE) // graceful shutdown
		f.expect(wire.BGP_MSG_UPDATE) // withdrawn
		f.expectNotification(wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN)
	})
}
