package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestOptionsAreChecked(t *testing.T) {
	_, err := New(Options{})
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{"name", "address", "port", "label", "contacts"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not speak of %s", err, want)
		}
	}
	c := newCluster(t)
	o := c.options("a")
	o.Detection = "slow"
	if _, err := New(o); err == nil || !strings.Contains(err.Error(), `unknown detection "slow"`) {
		t.Errorf("unknown detection: %v", err)
	}
	for want, secrets := range map[string][][]byte{
		"key is empty":                         {[]byte("a"), {}},
		"there are 0 gossip keys, want 1 to 8": {},
		"there are 9 gossip keys, want 1 to 8": make([][]byte, 9),
	} {
		o := c.options("a")
		o.Keys = secrets
		if _, err := New(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestEachDetectionHasSettings(t *testing.T) {
	o := newCluster(t).options("a")
	for _, d := range []config.Detection{config.Rapid, config.Fast, config.VM, config.LAN, config.WAN} {
		o.Detection = d
		s, err := memberlistConfig(o)
		if err != nil {
			t.Errorf("%s: %v", d, err)
		}
		if s.ProbeTimeout >= s.ProbeInterval || s.GossipInterval > s.ProbeInterval {
			t.Errorf("%s: probe %s within %s, gossip every %s", d, s.ProbeTimeout, s.ProbeInterval, s.GossipInterval)
		}
	}
}

func TestPortInUseIsAnErrorThatNamesIt(t *testing.T) {
	c := newCluster(t)
	o := c.options("a")
	l, err := net.Listen("tcp", netip.AddrPortFrom(o.Address, uint16(o.Port)).String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := New(o); err == nil || !strings.Contains(err.Error(), l.Addr().String()) {
		t.Errorf("error is %v, want one that names %s", err, l.Addr())
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

func TestFiveMembersFindEachOther(t *testing.T) {
	noLeak(t)
	c := newCluster(t)
	c.addContacts("off1", "off2")
	c.startAll("a", "b", "c", "d", "e")
	for name, r := range c.live {
		if s := r.Stats(); len(r.Members.Members()) != 5 || s.Garbled != 0 || s.Rejected != 0 {
			t.Errorf("stats of %s are %+v", name, s)
		}
	}
	for _, name := range c.names() {
		c.leave(name)
	}
}

func TestFirstMetadataOfAProcessIsPassive(t *testing.T) {
	c := newCluster(t)
	var mu sync.Mutex
	var seen []string
	o := c.options("a")
	var a *running
	changed := make(chan struct{}, 1)
	o.Notify = func() { signal(changed) }
	a = c.start(o)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range changed {
			for _, m := range a.Members.Members() {
				mu.Lock()
				if s := fmt.Sprintf("%s passive=%v", m.Name, m.Passive); m.Name == "b" && (len(seen) == 0 || seen[len(seen)-1] != s) {
					seen = append(seen, s)
				}
				mu.Unlock()
			}
		}
	}()
	a.Publish(State{})
	c.start(c.options("b"))
	c.converge()
	awaitSeen := func(states int) {
		c.eventually(func() string {
			mu.Lock()
			defer mu.Unlock()
			if len(seen) < states {
				return fmt.Sprintf("saw %v", seen)
			}
			return ""
		})
	}
	awaitSeen(1) // the reader may run late, and would then miss the first state
	c.live["b"].Publish(State{})
	awaitSeen(2)

	c.kill("a")
	close(changed)
	<-done
	if got := strings.Join(seen, ", "); got != "b passive=true, b passive=false" {
		t.Errorf("saw %s", got)
	}
}

func TestDeathIsDetected(t *testing.T) {
	c := newCluster(t)
	c.detection = config.Fast
	c.startAll("a", "b", "c", "d", "e")
	for i := range 4 {
		victim := c.names()[i%5]
		c.kill(victim)
		c.converge()
		c.start(c.options(victim))
		c.converge()
	}
}

// Only a process that was a member before counts as returning.
func TestARestartIsNoReturn(t *testing.T) {
	c := newCluster(t)
	c.detection = config.WAN
	c.startAll("a", "b", "c")
	c.leave("b")
	c.converge()
	c.start(c.options("b"))
	c.converge()
	c.kill("c")
	c.start(c.options("c"))
	c.converge()
	for name, r := range c.live {
		if n := r.Returns(); n != 0 {
			t.Errorf("%s counts %d returns", name, n)
		}
	}
}

// memberlist loses updates that are queued at the same time, until the next push/pull, which is
// disabled here. If updates were published only once and had equal lengths, every second round
// would lose some for good. The test checks that all 380 updates arrive.
func TestSimultaneousUpdatesArriveEverywhere(t *testing.T) {
	c := newCluster(t)
	c.detection = config.WAN
	c.addContacts(numbered(20)...)
	for _, name := range numbered(20) {
		o := c.options(name)
		s, err := memberlistConfig(o)
		if err != nil {
			t.Fatal(err)
		}
		s.PushPullInterval = 0
		s.GossipInterval = 100 * time.Millisecond
		m, err := create(o, s)
		if err != nil {
			t.Fatal(err)
		}
		c.run(m)
	}
	c.converge()
	rounds := suite.Length(5, 100)
	for round := range rounds {
		passive := round%2 == 1
		for _, r := range c.live {
			r.Publish(State{Passive: passive})
		}
		eventuallyWithInterval(t, 50*time.Millisecond, func() string {
			for name, r := range c.live {
				for _, m := range r.Members.Members() {
					if m.Passive != passive {
						return fmt.Sprintf("round %d: %s sees %s with passive=%v", round, name, m.Name, m.Passive)
					}
				}
			}
			return ""
		})
	}
}

// The members start simultaneously, as after a power failure, and compete for CPU in one process.
// scripts/test runs this without the race detector, under which their timers need a quarter of a core.
func TestFiftyMembersFindEachOther(t *testing.T) {
	c := newCluster(t)
	c.detection = config.WAN
	c.startAll(numbered(50)...)
}

func TestDrainingIsKnownAtOnce(t *testing.T) {
	noLeak(t)
	c := newCluster(t)
	c.detection = config.WAN
	c.startAll(numbered(6)...)
	for _, r := range c.live {
		r.Publish(State{})
	}
	drained := func(name string, want bool) func() string {
		return func() string {
			for at, r := range c.live {
				for _, m := range r.Members.Members() {
					if m.Name == name && (m.Passive || m.Draining != want) {
						return fmt.Sprintf("%s sees %+v", at, m)
					}
				}
			}
			return ""
		}
	}
	for _, name := range c.names()[:4] {
		c.eventually(drained(name, false))
		// An announcer drains after Run has returned.
		c.live[name].cancel()
		<-c.live[name].done
		c.live[name].Publish(State{Draining: true})
		c.eventually(drained(name, true))
	}
	for _, name := range c.names() {
		c.leave(name)
	}
}

func TestLeaveIsSeenAsLeaveAtOnce(t *testing.T) {
	noLeak(t)
	c := newCluster(t)
	c.detection = config.WAN
	var log wire.Log
	o := c.options("a")
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	c.start(o)
	c.startAll("b", "c", "d", "e")
	for _, name := range []string{"b", "c", "d", "e"} {
		done := make(chan struct{})
		r := c.live[name]
		delete(c.live, name)
		go func() {
			defer close(done)
			ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
			defer cancel()
			if err := r.Leave(ctx); err != nil {
				t.Errorf("leave: %v", err)
			}
		}()
		c.converge()
		<-done
		r.cancel()
		<-r.done
	}
	c.eventually(func() string {
		text := log.String()
		if strings.Contains(text, "member lost") || strings.Count(text, "member left") != 4 {
			return text
		}
		return ""
	})
	c.leave("a")
}

func TestLeaveTwiceWithoutRun(t *testing.T) {
	noLeak(t)
	c := newCluster(t)
	m, err := New(c.options("a"))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := m.Leave(context.Background()); err != nil {
			t.Error(err)
		}
	}
	m.Publish(State{Draining: true})
	if err := m.Run(context.Background()); err != nil {
		t.Errorf("run after leave: %v", err)
	}
	again, err := New(c.options("a"))
	if err != nil {
		t.Fatalf("the port is still taken: %v", err)
	}
	if err := again.Leave(context.Background()); err != nil {
		t.Error(err)
	}
}

func TestLeaveEndsWithItsContext(t *testing.T) {
	noLeak(t)
	c := newCluster(t)
	c.startAll("a", "b")
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	b := c.live["b"]
	delete(c.live, "b")
	b.cancel()
	<-b.done
	if err := b.Leave(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("leave: %v, want that it was cancelled", err)
	}
	c.converge()
	c.leave("a")
}

func TestLinksReachEverybody(t *testing.T) {
	c := newCluster(t)
	c.startAll("a", "b", "c")
	links := exampleLinks()
	sees := func(of string, want []plan.Link) func() string {
		return func() string {
			for name, r := range c.live {
				for _, m := range r.Members.Members() {
					if m.Name != of {
						continue
					}
					if d := cmp.Diff(want, m.Links, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})); d != "" {
						return name + " sees of " + of + ":\n" + d
					}
				}
			}
			return ""
		}
	}
	c.eventually(sees("a", nil))
	c.live["a"].Publish(State{Links: links})
	c.eventually(sees("a", links))

	links = append([]plan.Link(nil), links...)
	links[0].Up = false
	c.live["a"].Publish(State{Links: links})
	c.eventually(sees("a", links))

	// More interfaces than fit in one packet.
	var many []plan.Link
	for i := range 60 {
		many = append(many, plan.Link{Name: fmt.Sprintf("eth%d", i), Index: i + 1, MAC: "02:00:00:00:00:01", Prefixes: links[0].Prefixes})
	}
	c.live["b"].Publish(State{Links: many})
	c.eventually(sees("b", many))

	c.start(c.options("d"))
	c.converge()
	c.eventually(sees("a", links))
	c.eventually(sees("b", many))

	c.kill("a")
	c.start(c.options("a"))
	c.eventually(sees("a", nil)) // the new process has published nothing yet
	c.live["a"].Publish(State{Links: exampleLinks()})
	c.eventually(sees("a", exampleLinks()))
}

// Neither the direct message nor a push/pull arrives. Only the gossiped metadata reveals the
// change.
func TestLostLinksAreRequested(t *testing.T) {
	c := newCluster(t)
	c.startAll("a", "b")
	a, b := c.live["a"], c.live["b"]
	a.mu.Lock()
	a.detector.Step(time.Now(), detector.Published{State: State{Links: exampleLinks()}})
	a.detector.Step(time.Now(), detector.Flush{}) // its messages are lost
	a.mu.Unlock()
	c.republish("a")
	c.eventually(func() string {
		if m := b.View().Members[0]; len(m.Links) != 2 {
			return fmt.Sprintf("b sees %+v", m)
		}
		return ""
	})
}

func TestStrangersAreRefused(t *testing.T) {
	for _, c := range []struct {
		what   string
		change func(*Options)
	}{
		{"another key", func(o *Options) { o.Keys = [][]byte{[]byte("another secret")} }},
		{"no key", func(o *Options) { o.Keys = nil }},
		{"another cluster", func(o *Options) { o.Label = "another" }},
	} {
		t.Run(c.what, func(t *testing.T) {
			cluster := newCluster(t)
			cluster.startAll("a", "b")
			o := cluster.options("stranger")
			c.change(&o)
			stranger := cluster.start(o)
			a := cluster.live["a"]
			for _, to := range []string{"a", "b"} {
				address := netip.AddrPortFrom(cluster.contacts[to], uint16(o.Port)).String()
				if _, err := stranger.list.Join([]string{address}); err == nil {
					t.Errorf("%s lets the stranger in", to)
				}
			}
			cluster.eventually(func() string {
				if n := a.Stats().Rejected; n < 2 {
					return fmt.Sprintf("%d rejections, want those of a ping and of a connection", n)
				}
				return ""
			})
			if a.live("stranger") || cluster.live["b"].live("stranger") {
				t.Error("the stranger is a member")
			}
			if got := names(stranger.Members.Members()); got != "stranger" {
				t.Errorf("the stranger sees %s", got)
			}
		})
	}
}

func TestClearTextWorksWhereWanted(t *testing.T) {
	c := newCluster(t)
	for _, name := range []string{"a", "b"} {
		o := c.options(name)
		o.Keys = nil
		c.start(o)
	}
	c.converge()
}

// The foreign member has our key and label, but no valid metadata.
func TestForeignSpeakersOfTheProtocolAreNoMembers(t *testing.T) {
	c := newCluster(t)
	c.startAll("a", "b")
	o := c.options("foreign")
	s, err := memberlistConfig(o)
	if err != nil {
		t.Fatal(err)
	}
	s.BindAddr, s.LogOutput = o.Address.String(), &wire.Log{}
	keys, err := newKeys(o.Keys)
	if err != nil {
		t.Fatal(err)
	}
	s.Keyring = keys.ring
	foreign, err := memberlist.Create(s)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := foreign.Shutdown(); err != nil {
			t.Error(err)
		}
	}()
	if _, err := foreign.Join([]string{netip.AddrPortFrom(c.contacts["a"], uint16(o.Port)).String()}); err != nil {
		t.Fatal(err)
	}
	c.eventually(func() string {
		if c.live["a"].Stats().Garbled == 0 {
			return "nothing garbled is counted"
		}
		return ""
	})
	if got := names(c.live["a"].Members.Members()); got != "a b" {
		t.Errorf("members are %s", got)
	}
}

// A Node returns with a new address, which the other members only find in the Node list.
func TestAnAddressMayChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.detection = config.Fast
	c.startAll("a", "b", "c")
	c.kill("c")
	c.mu.Lock()
	c.contacts["c"] = netip.MustParseAddr("127.0.77.200")
	c.mu.Unlock()
	c.start(c.options("c"))
	c.eventually(func() string {
		for _, name := range []string{"a", "b"} {
			if read(c.live[name].Members, func(t *detector.Detector, _ time.Time) string { return t.NameAt(c.contacts["c"]) }) == "c" {
				return ""
			}
		}
		return "c is not at its new address"
	})
	c.converge()
}

func TestContactsThatAreNotKnownChangeNothing(t *testing.T) {
	c := newCluster(t)
	c.startAll("a", "b")
	var log wire.Log
	o := c.options("c")
	contacts, known := o.Contacts, make(chan struct{})
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	o.Contacts = func() (map[string]netip.Addr, error) {
		select {
		case <-known:
			return contacts()
		default:
			return nil, errors.New("nodes have not synced")
		}
	}
	c.start(o)
	time.Sleep(joinInterval + joinInterval/2)
	close(known)
	c.converge()
	if n := strings.Count(log.String(), "other nodes are not known"); n != 1 {
		t.Errorf("logged %d times that other nodes are not known, want once:\n%s", n, log.String())
	}
}
