package bgp_test

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

const oldAddress, newAddress = "192.0.2.1", "192.0.2.2"

// movedTo returns the peering with another router address.
func movedTo(address string, w plan.Peering) []plan.Peering {
	w.Peer.Address = netip.MustParseAddr(address)
	return []plan.Peering{w}
}

// withTwoAddresses is like inBubble, but separates the connections to oldAddress and newAddress.
func withTwoAddresses(t *testing.T, test func(t *testing.T, s *bgp.Speaker, toOld, toNew <-chan *routerConn)) {
	synctest.Test(t, func(t *testing.T) {
		dialOld, toOld := dialPipes(t)
		dialNew, toNew := dialPipes(t)
		s := newSpeaker(t, func(ctx context.Context, to bgp.Target) (bgp.Transport, error) {
			if to.Address.String() == oldAddress {
				return dialOld(ctx, to)
			}
			return dialNew(ctx, to)
		})
		defer s.Close()
		test(t, s, toOld, toNew)
	})
}

// wantOnlySession checks that the speaker has one session, which is the first with address.
func wantOnlySession(t *testing.T, s *bgp.Speaker, address string) {
	t.Helper()
	all := s.Sessions()
	if len(all) != 1 || all[0].Address.String() != address || all[0].State != bgp.Established || all[0].TimesEstablished != 1 {
		t.Errorf("got %+v, want only the first session with %s", all, address)
	}
}

// otherRouterID returns an OPEN that differs from graceful's only in the router ID.
func otherRouterID() []byte {
	open := graceful()
	open[27]++
	return open
}

func TestRemovedPeerDoesNotReconnectToTheRouterOfAnotherPeer(t *testing.T) {
	for name, tt := range map[string]struct {
		delay time.Duration
		open  []byte
	}{
		"fast router":                        {0, graceful()},
		"busy router":                        {4 * time.Second, graceful()},
		"the new address is the router's ID": {0, otherRouterID()},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoAddresses(t, func(t *testing.T, s *bgp.Speaker, toOld, toNew <-chan *routerConn) {
				w := configuredPeering(t, "")
				s.Set(w)
				first := <-toOld
				first.establish(graceful())
				w[0].Peer.Name = "renamed"
				s.Set(movedTo(newAddress, w[0]))
				second := <-toNew
				first.Close() // the router takes the new connection for a restart
				time.Sleep(tt.delay)
				second.establish(tt.open)
				time.Sleep(10 * time.Second)
				wantOnlySession(t, s, newAddress)
				if len(toOld) > 0 {
					t.Error("the removed peer has reconnected")
				}
			})
		})
	}
}

// The user has added the router's second address beside the first, and undoes that.
func TestRemovingOneOfTwoAddressesLeavesTheOtherSessionAlone(t *testing.T) {
	withTwoAddresses(t, func(t *testing.T, s *bgp.Speaker, toOld, toNew <-chan *routerConn) {
		w := configuredPeering(t, "")
		s.Set(slices.Concat(w, movedTo(newAddress, configuredPeering(t, "name: second")[0])))
		evicted := <-toNew
		evicted.establish(graceful())
		time.Sleep(6 * time.Second)
		evicted.Close()
		(<-toOld).establish(graceful())
		s.Set(w)
		time.Sleep(10 * time.Second)
		wantOnlySession(t, s, oldAddress)
		if len(toNew) > 0 {
			t.Error("the removed peer has reconnected")
		}
	})
}

func TestRemovedPeerWithdrawsStaleRoutesBesideAnotherRouter(t *testing.T) {
	for name, tt := range map[string]struct {
		router func(*routerConn)
		within time.Duration
	}{
		"another router ID": {func(f *routerConn) { f.establish(otherRouterID()) }, time.Second},
		"no response":       {func(*routerConn) {}, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoAddresses(t, func(t *testing.T, s *bgp.Speaker, toOld, toNew <-chan *routerConn) {
				w := lose(t, s, toOld)
				time.Sleep(time.Millisecond)
				s.Set(movedTo(newAddress, w))
				tt.router(<-toNew)
				select {
				case f := <-toOld:
					f.answer(graceful())
					f.expectGracefulShutdown(wire.BGP_ERROR_SUB_PEER_DECONFIGURED)
				case <-time.After(tt.within):
					t.Error("the removed peer has not reconnected")
				}
			})
		})
	}
}

func TestPeerMovesToAnotherAddressOfARealRouter(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name       string
		router     func(*host)
		keys       string
		keepsRoute bool
	}{
		{"FRR", frrWith(""), "", true},
		{"FRR", frrWith(""), "gracefulRestart: 120s", true},
		{"FRR", frrWith(""), "disableGracefulRestart: true", false},
		{"BIRD", birdWith(""), "", true},
		{"BIRD", birdWith(""), "gracefulRestart: 120s", true},
		{"BIRD", birdWith(""), "disableGracefulRestart: true", false},
	} {
		t.Run(tt.name+"/"+tt.keys, func(t *testing.T) {
			n := newRoutedNode(t, tt.router, tt.keys)
			n.router.Address("br0", newAddress+"/24")
			n.want[0].Pause = configWithPeer(t, "").BGP.LeavePause
			n.speaker.Set(n.want)
			time.Sleep(time.Second)                                    // until the router has processed the End-of-RIB
			for _, address := range []string{newAddress, oldAddress} { // the edit, and its undo
				move := func() {
					began := time.Now()
					n.speaker.Set(movedTo(address, n.want[0]))
					waitState(t, n.speaker, bgp.Established, "")
					t.Logf("the session with %s was up after %s", address, time.Since(began))
					time.Sleep(n.want[0].Pause + time.Second)
				}
				if tt.keepsRoute {
					n.router.keepsRoutes(move)
				} else {
					move()
				}
				n.waitRouted(true)
				wantOnlySession(t, n.speaker, address)
			}
		})
	}
}
