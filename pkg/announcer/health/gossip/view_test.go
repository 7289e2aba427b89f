package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func names(members []plan.Member) string {
	var out []string
	for _, m := range members {
		out = append(out, m.Name)
	}
	return strings.Join(out, " ")
}

func exampleLinks() []plan.Link {
	return []plan.Link{
		{Name: "eth0", Index: 2, MAC: "02:00:00:00:00:01", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24")}},
		{Name: "eth1", Index: 3, MAC: "02:00:00:00:00:02"},
	}
}

// A member's published state reaches the other members.
func TestStandingTravels(t *testing.T) {
	c := newCluster(t)
	c.startAll("a", "b")
	s := State{
		Standing:    plan.Standing{Settling: true, Stale: true, NoAPI: true, NoSession: true, Booted: true, LostSessions: "ABCDE", Unfit: plan.DataPathDown},
		Established: true, Config: "0123456789ab",
	}
	c.live["a"].Publish(s)
	c.eventually(func() string {
		for name, r := range c.live {
			if m := r.Members.Members()[0]; m.Standing != s.Standing || m.Config != s.Config {
				return fmt.Sprintf("%s sees %+v", name, m)
			}
		}
		return ""
	})
	c.republish("a")
	if _, err := c.live["b"].list.Join([]string{netip.AddrPortFrom(c.contacts["a"], uint16(c.port)).String()}); err != nil {
		t.Fatal(err) // a new member may get the state from b, so b's memberlist needs it too
	}
	c.start(c.options("c"))
	c.converge()
	c.eventually(func() string {
		if !c.live["c"].View().Arrival.Preceded {
			return "c takes itself for a founder"
		}
		return ""
	})
	for _, name := range []string{"a", "b"} {
		if c.live[name].View().Arrival.Preceded {
			t.Errorf("%s is no founder", name)
		}
	}
}

func TestIsolationIsNoticed(t *testing.T) {
	c := newCluster(t)
	c.detection = "fast"
	changed := make(chan struct{}, 1)
	o := c.options("a")
	o.Notify = func() { signal(changed) }
	a := c.start(o)
	if a.Isolated() {
		t.Error("alone from the beginning is no isolation")
	}
	c.startAll("b", "c")
	c.eventually(func() string {
		if a.Isolated() {
			return "isolated among others"
		}
		return ""
	})
	cut := time.Now() // a member stops sending before kill returns
	c.kill("b")
	c.kill("c")
	for len(changed) > 0 {
		<-changed
	}
	c.eventually(func() string {
		if !a.Isolated() {
			return "not isolated"
		}
		return ""
	})
	if early := time.Since(cut); early < minIsolationTimeout/2 {
		t.Errorf("isolated already after %s", early)
	}
	c.converge()
	if !a.Isolated() {
		t.Error("not isolated any more since the others are given up")
	}
	for len(changed) > 0 {
		<-changed
	}
	c.start(c.options("b"))
	c.converge()
	c.eventually(func() string {
		if a.Isolated() {
			return "still isolated"
		}
		return ""
	})
}

// mirror is an Echo for which every host replies.
type mirror struct{ pinged []netip.Addr }

func (m *mirror) Request(to netip.Addr) { m.pinged = append(m.pinged, to) }

func (m *mirror) Replies() []netip.Addr {
	replies := m.pinged
	m.pinged = nil
	return replies
}

// With real sockets, the exit watch detects a crash long before gossip does, and a release ends the
// hold.
func TestCrashIsKnownAtOnceAndHeldUntilReleased(t *testing.T) {
	c := newCluster(t)
	c.detection = config.LAN
	c.addContacts("a", "b")
	for _, name := range []string{"a", "b"} {
		o := c.options(name)
		o.Hosts = &Hosts{
			Echo: &mirror{},
			StandIn: func() map[string]detector.HoldLimit {
				return map[string]detector.HoldLimit{"a": {Duration: time.Hour}, "b": {Duration: time.Hour}}
			},
		}
		c.start(o).Publish(State{Links: []plan.Link{{Name: "eth0"}}})
	}
	a, b := c.live["a"].Members, c.live["b"].Members
	until := func(what string, ok func() bool) {
		t.Helper()
		c.eventually(func() string { return map[bool]string{false: "no " + what}[ok()] })
	}
	away := func() bool { return slices.ContainsFunc(a.Members(), func(m plan.Member) bool { return m.Away }) }
	until("coverage and lifeline", func() bool {
		return b.View().Arrival.Covered && b.transport.limits.exitWatches.InUse(a.opts.Address) == 1
	})
	c.kill("b")
	if until("hold", away); !a.live("b") {
		t.Error("it took as long as gossip")
	}
	if until("loss", func() bool { return !a.live("b") }); !away() {
		t.Error("not held any more")
	}
	a.Release("b", detector.NotForwarding)
	until("release", func() bool { return len(a.Members()) == 1 })
}
