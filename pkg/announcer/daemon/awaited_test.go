package daemon

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/source"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// coldStart is n1's view of a cluster in which n2 and n3 are Ready and have no announcer yet.
type coldStart struct {
	mu        sync.Mutex
	state     plan.Snapshot
	announced source.Announced
	isNew     bool
	dead      string // the address of a machine without a kubelet
	lost      int    // how many of the next SYNs to n2 are lost
}

func (c *coldStart) Snapshot() (plan.Snapshot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, nil
}

func (c *coldStart) dial(_ context.Context, _, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if address == c.dead+":10250" {
		return nil, syscall.ECONNREFUSED
	}
	if address == "192.0.2.2:10250" && c.lost > 0 {
		c.lost--
		return nil, context.DeadlineExceeded
	}
	ours, theirs := net.Pipe()
	return ours, theirs.Close()
}

func (c *coldStart) meets(node string, passive bool) {
	c.state.Members = append(slices.Clip(c.state.Members), plan.Member{Name: node, Passive: passive})
}

func TestWhoIsAwaited(t *testing.T) {
	const both = "n2 mac2, n3 mac3"
	byN2 := source.Announced{Status: "True", Message: "announcing 192.0.2.100 from n2, eth0"}
	nothing := func(*coldStart) {}
	for name, c := range map[string]struct {
		before, after func(*coldStart) // the first snapshot
		at            time.Duration
		want          string
	}{
		"the first of all":       {nothing, nothing, awaitFirst - time.Second, both},
		"the wait is over":       {nothing, nothing, awaitFirst + time.Second, ""},
		"one has arrived":        {nothing, func(c *coldStart) { c.meets("n2", false) }, time.Second, "n3 mac3"},
		"one has not synced":     {nothing, func(c *coldStart) { c.meets("n2", true) }, time.Second, both},
		"a machine dies":         {nothing, func(c *coldStart) { c.dead = "192.0.2.2" }, 2 * time.Second, "n2, n3 mac3"},
		"two SYNs are lost":      {nothing, func(c *coldStart) { c.lost = 2 }, 3 * time.Second, both},
		"a machine is silent":    {nothing, func(c *coldStart) { c.lost = 3 }, 3 * time.Second, "n2, n3 mac3"},
		"a Node is not Ready":    {func(c *coldStart) { c.state.Nodes[1].Ready = false }, nothing, time.Second, "n3 mac3"},
		"a Node expects none":    {func(c *coldStart) { c.state.Nodes[1].Deleting = true }, nothing, time.Second, "n3 mac3"},
		"stand-ins are off":      {func(c *coldStart) { c.state.Config.Membership.StandIn = 0 }, nothing, time.Second, "n2, n3"},
		"behind a router":        {func(c *coldStart) { c.state.Links[0].Prefixes = nil }, nothing, time.Second, "n2, n3"},
		"only one has addresses": {func(c *coldStart) { c.announced = byN2 }, nothing, time.Second, "n2 mac2"},
		"a restart among others": {func(c *coldStart) { c.isNew = false; c.meets("n2", false) }, nothing, 4 * time.Second, "n3 mac3"},
		"which waits less long":  {func(c *coldStart) { c.isNew = false; c.meets("n2", false) }, nothing, 6 * time.Second, ""},
		"a restart alone":        {func(c *coldStart) { c.isNew = false }, nothing, 2 * time.Second, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := newColdStart()
				c.before(start)
				from := start.run(t)
				if s, err := from.Snapshot(); err == nil {
					t.Errorf("it may decide before it has asked the machines: %+v", s.Awaited)
				}
				synctest.Wait()
				start.mu.Lock()
				c.after(start)
				start.mu.Unlock()
				time.Sleep(c.at)
				s, err := from.Snapshot()
				if got := describeAwaited(s); err != nil || got != c.want {
					t.Errorf("got %q, %v; want %q", got, err, c.want)
				}
			})
		})
	}
}

func newColdStart() *coldStart {
	c := &coldStart{isNew: true, state: plan.Snapshot{
		Node: "n1", Members: []plan.Member{{Name: "n1"}}, Services: []plan.Service{{Allocated: true}},
		Nodes: []plan.Node{{Name: "n1", Ready: true}, {Name: "n2", Ready: true}, {Name: "n3", Ready: true}},
		Links: []plan.Link{{Name: "eth0", Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}},
	}}
	c.state.Config.Membership.StandIn, c.state.Config.Advertisements = time.Minute, []config.Advertisement{{}}
	return c
}

// run returns the Source under test, which works until the test ends.
func (c *coldStart) run(t *testing.T) *awaiting {
	kubelet := func(node string) netip.AddrPort { return netip.MustParseAddrPort("192.0.2." + node[1:] + ":10250") }
	a := &awaiting{
		kubelet: kubelet, announced: func(string) source.Announced { return c.announced }, isNew: c.isNew, kick: func() {},
		host: Host{Dial: c.dial, Neighbours: func() (map[netip.Addr][]string, error) {
			return map[netip.Addr][]string{kubelet("n2").Addr(): {"mac2"}, kubelet("n3").Addr(): {"mac3"}}, nil
		}},
	}
	_, task := newSource(Options{}, c, a)
	done := make(chan error)
	go func() { done <- task(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return a
}

func describeAwaited(s plan.Snapshot) string {
	var parts []string
	for _, m := range s.Awaited {
		text := m.Name
		for _, l := range m.Links {
			text += fmt.Sprint(" ", l.MAC)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

func TestAwaitedMachineNeedNotSettle(t *testing.T) {
	for _, c := range []struct {
		home, status string
		isNew, want  bool
	}{{"n1", "", true, true}, {"n2", "", true, false}, {"n1", "True", true, false}, {"n1", "", false, false}} {
		synctest.Test(t, func(t *testing.T) {
			start := newColdStart()
			start.state.Nodes, start.state.Services[0].Homes = nil, config.Homes{{Node: c.home}}
			start.announced.Status, start.isNew = c.status, c.isNew
			if s, err := start.run(t).Snapshot(); err != nil || s.Arrival.Resumed != c.want {
				t.Errorf("%+v: %+v, %v", c, s.Arrival, err)
			}
		})
	}
}
