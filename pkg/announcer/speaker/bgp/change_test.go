package bgp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A router that accepts a connection and then sends nothing must not block other sessions or Set.
func TestMuteRouterDelaysNothing(t *testing.T) {
	t.Parallel()
	mute := newRouter(t, func(r *router) { r.mute = true })
	r := newRouter(t, nil)
	s := newSpeaker(t, onLoopback)
	silent := mute.to(nil, "198.51.100.1/32")
	silent.Peer.Name = "mute"
	s.Set([]plan.Peering{silent, r.to(nil, "198.51.100.1/32")})
	r.waitTable(1)
	var took []time.Duration
	for i := range 10 {
		began := time.Now()
		s.Set([]plan.Peering{silent, r.to(nil, []string{"198.51.100.1/32", "198.51.100.2/32"}[:1+(i+1)%2]...)})
		took = append(took, time.Since(began))
	}
	if least := slices.Min(took); least > 100*time.Millisecond { // best of ten, because the host may be busy
		t.Errorf("Set takes %s", least)
	}
	began := time.Now()
	s.Set([]plan.Peering{silent, r.to(nil, "198.51.100.1/32", "198.51.100.2/32")})
	r.waitTable(2)
	t.Logf("Set took %s, and the router knew after %s", took, time.Since(began))
	if got := s.Sessions()[0]; got.Peer != "mute" || got.State == bgp.Established {
		t.Errorf("the mute router has a session: %+v", got)
	}
	eventually(t, func() error {
		for _, session := range s.Sessions() {
			if session.Peer == "mute" && strings.Contains(session.Why, "accepted the connection but does not answer") {
				return nil
			}
		}
		return fmt.Errorf("got %+v", s.Sessions())
	})
}

// The bound is 50 ms. The test accepts twice that in any one of a few rounds, because the host may
// be busy.
func TestMuteRouterDelaysNoChangeOfAnother(t *testing.T) {
	mute := newRouter(t, func(r *router) { r.mute = true })
	silent := mute.to(nil, "198.51.100.1/32")
	silent.Peer.Name = "mute"
	usual := func(beside ...plan.Peering) time.Duration {
		r := newRouter(t, nil)
		s := newSpeaker(t, onLoopback)
		var took []time.Duration
		for i := range 21 {
			prefixes := []string{"198.51.100.1/32", "198.51.100.2/32"}[:1+i%2]
			began := time.Now()
			s.Set(append([]plan.Peering{r.to(nil, prefixes...)}, beside...))
			r.waitTable(len(prefixes))
			if i > 0 { // the session had to come up first
				took = append(took, time.Since(began))
			}
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	for range 5 {
		alone, beside := usual(), usual(silent)
		t.Logf("a change takes %s alone, and %s beside a mute router", alone, beside)
		if beside-alone <= 100*time.Millisecond {
			return
		}
	}
	t.Error("a mute router delays others, see the figures above")
}

func TestChangingOnePeerLeavesOthersAlone(t *testing.T) {
	one, two := newRouter(t, nil), newRouter(t, nil)
	s := newSpeaker(t, onLoopback)
	set := func(edit func(*config.Peer)) {
		second := two.to(edit, "198.51.100.1/32")
		second.Peer.Name, second.Pause = "r2", 0
		s.Set([]plan.Peering{one.to(nil, "198.51.100.1/32"), second})
	}
	set(nil)
	one.waitTable(1)
	two.waitTable(1)
	set(func(p *config.Peer) { p.ConnectTime = time.Minute })
	time.Sleep(200 * time.Millisecond)
	if one.endings() != 0 || two.endings() != 0 {
		t.Error("a session was reset for what only the next attempt needs")
	}
	set(func(p *config.Peer) { p.HoldTime = 30 * time.Second })
	eventually(t, func() error {
		if two.endings() != 1 || len(two.table()) != 1 {
			return fmt.Errorf("%d endings, %v", two.endings(), two.table())
		}
		return nil
	})
	eventually(t, func() error {
		for _, session := range s.Sessions() {
			if session.State != bgp.Established {
				return fmt.Errorf("got %+v", session)
			}
		}
		return nil
	})
	known := s.Sessions()
	changed := two.to(func(p *config.Peer) { p.HoldTime = 30 * time.Second }, "198.51.100.1/32")
	changed.Peer.Name, changed.Pause = "r2", 0
	changed.Routes[0].Communities = []config.Community{{Global: 65000, Local1: 1}}
	s.Set([]plan.Peering{one.to(nil, "198.51.100.1/32"), changed})
	eventually(t, func() error {
		if got := two.table()["198.51.100.1/32"].communities; got != "65000:1 " {
			return fmt.Errorf("its communities are %q", got)
		}
		return nil
	})
	for i, session := range s.Sessions() {
		if session.TimesEstablished != known[i].TimesEstablished {
			t.Errorf("other communities have reset the session with %s", session.Peer)
		}
	}
	set(func(p *config.Peer) { p.HoldTime, p.PasswordSecret = 30*time.Second, "bgp" })
	eventually(t, func() error {
		if n := two.endings(); n != 2 {
			return fmt.Errorf("%d endings, want one more for the password", n)
		}
		return nil
	})
	if got := s.Sessions()[0]; one.endings() != 0 || got.TimesEstablished != 1 || got.UpdatesSent != known[0].UpdatesSent {
		t.Errorf("the other session was reset, or told something: %+v, before %+v", got, known[0])
	}
}
