package simulator

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/daemon"
	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// TestPassesPerUpdate counts the passes that the updates of other members cause in three whole
// daemons. It also logs their CPU time:
//
//	CCM_SOAK=once go test -v ./test/simulator -run PassesPerUpdate
func TestPassesPerUpdate(t *testing.T) {
	sizes := []int{50}
	if suite.All() {
		sizes = append(sizes, 200, 1000, 5000)
	}
	for _, size := range sizes {
		t.Run(fmt.Sprintf("%d members", size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { passesPerUpdate(newCrowdedCluster(t, size)) })
		})
	}
}

func passesPerUpdate(c *crowdedCluster) {
	// A daemon makes a pass of its own 30 s after the last one. So the cases without a pass
	// follow one that has some, and are over sooner.
	const updates, interval = 16, 500 * time.Millisecond
	for _, update := range []struct {
		name   string
		edit   func(*crowdMember) // nil: nothing is sent
		passes int
	}{
		{"a member changes its rank", func(m *crowdMember) { m.state.Settling = true }, 1},
		{"a member announces other addresses", func(m *crowdMember) { m.state.Digest += 2 }, 1},
		{"nothing happens", nil, 0},
		{"a member repeats itself", func(*crowdMember) {}, 0},
		{"a member becomes established", func(m *crowdMember) { m.state.Established = true }, 0},
	} {
		passes := c.total("announcer_passes_total")
		used := cputime.Of(func() {
			for _, m := range c.crowd[:updates] {
				if update.edit != nil {
					update.edit(m)
					c.send(m, m.alive())
				}
				time.Sleep(interval)
			}
		})
		used /= time.Duration(updates * len(c.daemons))
		c.t.Logf("%s: %s of CPU per daemon in %s", update.name, used.Round(10*time.Microsecond), interval)
		passes = c.total("announcer_passes_total") - passes
		if want := update.passes * updates * len(c.daemons); passes != want {
			c.t.Errorf("%s: %d passes, want %d", update.name, passes, want)
		}
	}
}

// crowdedCluster is three whole daemons and a crowd.
type crowdedCluster struct {
	*cluster
	crowd   []*crowdMember
	daemons []*announcer
	links   []*crowdLink // one for each daemon
}

// newCrowdedCluster returns a cluster of size members that has come to rest.
func newCrowdedCluster(t *testing.T, size int) *crowdedCluster {
	const daemons, services = 3, 10
	c := &crowdedCluster{cluster: newCluster(t, layout{}, 0)}
	c.change(func() {
		c.workers = daemons
		c.addNodes("w", worker, daemons)
		c.install(services)
		for _, n := range c.nodes {
			n.wanted = false
		}
	})
	for _, n := range c.nodes {
		c.startDaemon(n)
	}
	// A daemon runs one pass when a full state exchange first shows that the others would stand in
	// for it. In the crowd that would happen at a random time, so the daemons join each other
	// first. They therefore use the gossip timers of a small cluster.
	time.Sleep(20 * time.Second)
	c.change(func() {
		for number := range size - daemons {
			m := newCrowdMember(number+1, c.config.Hash)
			c.crowd = append(c.crowd, m)
			c.putNode(&node{machine: &machine{name: m.Name, address: m.Address.Addr()}})
		}
	})
	time.Sleep(10 * time.Millisecond)
	for i, m := range c.crowd {
		for _, message := range m.introduction() {
			c.send(m, message)
		}
		if i%100 == 99 {
			time.Sleep(10 * time.Millisecond) // so that no queue overflows
		}
	}
	// The daemons settle, and pass the news of every member on.
	time.Sleep(time.Minute + time.Duration(size)*50*time.Millisecond)
	if members := c.total("announcer_members"); members != daemons*size {
		t.Fatalf("the daemons have %d members together, want %d each", members, size)
	}
	return c
}

// startDaemon starts an announcer that reaches the crowd.
func (c *crowdedCluster) startDaemon(n *node) {
	a := &announcer{}
	c.change(func() { a.apiClient = &apiClient{process: c.spawn(n.machine), api: c.api, seen: map[string]int{}} })
	host := c.host(a)
	c.daemons = append(c.daemons, a)
	c.links = append(c.links, connectCrowd(&host))
	options := daemon.Options{
		Node: n.name, Namespace: "kube-system", InsecureMembership: true, FRRDir: filepath.Join(c.dir, "no-frr"),
		Log: slog.New(slog.DiscardHandler),
	}
	c.tasks.Go(func() { c.must(daemon.Run(c.t.Context(), options, host)) })
}

// send gives every daemon a message of a member.
func (c *crowdedCluster) send(from *crowdMember, message []byte) {
	for _, l := range c.links {
		l.deliver(from.Address, message)
	}
}

// total returns the sum of a metric over the daemons.
func (c *crowdedCluster) total(metric string) int {
	sum := 0
	for _, a := range c.daemons {
		sum += c.metric(a, metric)
	}
	return sum
}
