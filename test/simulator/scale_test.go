package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// Tests of large clusters check counts, which do not depend on the test machine's load.

// cost is the work of one node during a period, averaged over the nodes with a complete announcer.
type cost struct {
	traffic
	passes int
}

func (c cost) String() string {
	return fmt.Sprintf("%d packets, %d connections, %d echo requests and %d passes", c.packets, c.connections, c.echoRequests, c.passes)
}

// costOf calls do, and returns its mean cost for the announcers that run both before and after it.
func (s *scenario) costOf(do func()) cost {
	before := s.counters()
	do()
	var sum cost
	nodes := 0
	for a, after := range s.counters() {
		if began, ok := before[a]; ok {
			nodes++
			sum.packets += after.packets - began.packets
			sum.connections += after.connections - began.connections
			sum.echoRequests += after.echoRequests - began.echoRequests
			sum.passes += after.passes - began.passes
		}
	}
	return cost{traffic{sum.packets / nodes, sum.connections / nodes, sum.echoRequests / nodes}, sum.passes / nodes}
}

// counters returns the cost counters of all complete announcers that are running.
func (s *scenario) counters() map[*announcer]cost {
	all := map[*announcer]cost{}
	s.mu.Lock()
	for _, n := range s.nodes {
		if n.runs() {
			all[n.announcer] = cost{traffic: n.sent}
		}
	}
	s.mu.Unlock()
	for a, c := range all {
		c.passes = s.metric(a, "announcer_passes_total")
		all[a] = c
	}
	return all
}

// metric returns the sum of an announcer's series with a name.
func (c *cluster) metric(a *announcer, name string) (sum int) {
	c.t.Helper()
	found := false
	for line := range strings.Lines(c.metricsPage(a)) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			fields := strings.Fields(line)
			value, err := strconv.Atoi(fields[len(fields)-1])
			c.must(err)
			sum += value
			found = true
		}
	}
	if !found {
		c.t.Fatalf("%s has no metric %s", a.machine, name)
	}
	return sum
}

// metricsPage scrapes an announcer.
func (c *cluster) metricsPage(a *announcer) string {
	c.t.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: a.dialItself, DisableKeepAlives: true, DisableCompression: true}}
	response, err := client.Get(fmt.Sprintf("http://%s:7957/metrics", a.machine.address))
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	c.must(err)
	return string(page)
}

// costsAtMost logs a cost, and fails the test if a count is over its limit.
func (s *scenario) costsAtMost(what string, got, limit cost) {
	s.t.Helper()
	s.t.Logf("%s: %s per node", what, got)
	tooMuchTraffic := got.packets > limit.packets || got.connections > limit.connections || got.echoRequests > limit.echoRequests
	if tooMuchTraffic || got.passes > limit.passes {
		s.t.Errorf("%s: want at most %s", what, limit)
	}
}

// gossipRate sleeps for during, and returns the mean number of packets per second and node.
func (s *scenario) gossipRate(during time.Duration) float64 {
	sent := func() (sum int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, n := range s.nodes {
			sum += n.sent.packets
		}
		return sum
	}
	before := sent()
	time.Sleep(during)
	return float64(sent()-before) / during.Seconds() / float64(len(s.nodes))
}

// calmsDown waits until the gossip has spread all updates. Each second, a node then sends one probe
// and one reply, and pings up to three dead members.
func (s *scenario) calmsDown() {
	s.t.Helper()
	began := time.Now()
	for s.gossipRate(sec) > 5 {
		if time.Since(began) > 2*time.Minute {
			s.t.Fatal("the gossip is still busy after two minutes")
		}
	}
	s.t.Logf("calm after another %s", time.Since(began))
}

func sleeps(d time.Duration) func() { return func() { time.Sleep(d) } }

// strike injects a fault on all the given nodes at once, and returns a function that ends it.
func (s *scenario) strike(draw nodeFault, nodes ...*node) (end func()) {
	var faults []fault
	for _, n := range nodes {
		faults = append(faults, draw(s.cluster, n, nil))
	}
	s.change(func() {
		for _, f := range faults {
			f.begin()
		}
	})
	return func() {
		s.change(func() {
			for _, f := range faults {
				f.end()
			}
		})
	}
}

// strikeFor returns a function that injects a fault for the duration long, and then sleeps for
// after.
func (s *scenario) strikeFor(draw nodeFault, long, after time.Duration, nodes ...*node) func() {
	return func() {
		end := s.strike(draw, nodes...)
		time.Sleep(long)
		end()
		time.Sleep(after)
	}
}

// every returns every nth node. It leaves out the first two, which have the pods.
func (s *scenario) every(n int) (nodes []*node) {
	for i := 2; i < len(s.nodes); i += n {
		nodes = append(nodes, s.nodes[i])
	}
	return nodes
}

// anOwner returns a node from among that owns an address and has no pod.
func (s *scenario) anOwner(among []*node) *node {
	s.t.Helper()
	owners := slices.Collect(maps.Values(s.owners()))
	i := slices.IndexFunc(among, func(n *node) bool { return slices.Contains(owners, n.machine) && n.number > 2 })
	if i < 0 {
		s.t.Fatalf("none of %v is an owner", among)
	}
	return among[i]
}

// failsOver cuts the power of some nodes, and returns how long their addresses take to move.
func (s *scenario) failsOver(nodes ...*node) time.Duration {
	s.strike(powerOff, nodes...)
	return s.untilNoAddressIsOn(nodes...)
}

// untilNoAddressIsOn returns how long it takes until the client's cache maps no address to any of
// the nodes.
func (s *scenario) untilNoAddressIsOn(nodes ...*node) time.Duration {
	return until(s.t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return !slices.ContainsFunc(s.addresses, func(a netip.Addr) bool {
			return slices.Contains(nodes, s.nodeOf(s.clients[0].cache[a]))
		})
	})
}

// reportDead checks that all running gossipers report, with certainty, exactly the nodes that are
// off, and that all complete announcers count the remaining nodes as members.
func (s *scenario) reportDead() {
	s.t.Helper()
	var off []string
	var gossipers []*gossip.Members
	s.mu.Lock()
	for _, n := range s.nodes {
		if n.off {
			off = append(off, n.name)
		} else if n.role == gossiper {
			gossipers = append(gossipers, n.announcer.members)
		}
	}
	s.mu.Unlock()
	slices.Sort(off)
	wrong := 0
	for _, g := range gossipers {
		view := g.View()
		if view.InDoubt || view.Isolated || !slices.Equal(slices.Sorted(maps.Keys(g.Dead())), off) {
			wrong++
		}
	}
	for a := range s.counters() {
		if s.metric(a, "announcer_members") != len(s.nodes)-len(off) {
			wrong++
		}
	}
	if wrong > 0 {
		s.t.Errorf("%d survivors are in doubt, or wrong about the %d dead", wrong, len(off))
	}
}

func TestOverloadEndsByItself(t *testing.T) {
	needLongTimeout(t)
	runScenario(t, layout{workers: 50, noSettling: true}, func(s *scenario) {
		s.movesOnce(func() {
			s.limitCPUs(3)
			atRest := s.gossipRate(5 * sec)
			s.strikeFor(stall, 3*sec, 0, s.nodes[:25]...)()
			var rates []float64
			for range 12 {
				rates = append(rates, s.gossipRate(5*sec))
			}
			t.Logf("packets per node and second: %.1f at rest, and %.1f after the stall", atRest, rates)
			if last := rates[len(rates)-1]; last > atRest*1.1 {
				t.Errorf("%.1f packets per node and second a minute after the stall, and %.1f at rest", last, atRest)
			}
			// The client of movesOnce waits 10 ms for an answer. With 3 % of a core, one connection
			// takes 33 ms.
			if backlog := s.liftCPULimits(); backlog > sec {
				t.Errorf("a node is %s behind with its work a minute after the stall", backlog)
			}
		})
	})
}

func TestLargeCluster(t *testing.T) {
	needLongTimeout(t)
	goesThroughFaults(t, layout{workers: 12, gossipers: 28})
}

// CCM_MEMBERS sets another size, and CCM_ANNOUNCERS how many of the members are whole announcers.
func TestFiveHundredMembers(t *testing.T) {
	suite.SoakOnly(t, "takes a quarter of an hour and 7 GB")
	members, membersErr := strconv.Atoi(cmp.Or(os.Getenv("CCM_MEMBERS"), "500"))
	whole, wholeErr := strconv.Atoi(cmp.Or(os.Getenv("CCM_ANNOUNCERS"), "20"))
	if err := errors.Join(membersErr, wholeErr); err != nil {
		t.Fatalf("CCM_MEMBERS or CCM_ANNOUNCERS: %v", err)
	}
	if members < 40 || whole < 12 || whole > members {
		t.Fatalf("%d of %d members are to be whole announcers, want at least 12 of at least 40", whole, members)
	}
	goesThroughFaults(t, layout{workers: whole, gossipers: members - whole})
}

// goesThroughFaults takes a cluster through a stall, a rollout, a partition, a node failure and a
// rack failure. The cost limits are per node, and grow at most linearly with the number of members.
func goesThroughFaults(t *testing.T, l layout) {
	l.noSettling = true // that saves a minute
	runScenario(t, l, func(s *scenario) {
		members := len(s.nodes)
		limit := cost{traffic{packets: 400 + 8*members, connections: 40 + members/2, echoRequests: 1100 + 10*members}, 50 + members}

		s.calmsDown()
		s.costsAtMost("at rest", s.costOf(sleeps(10*sec)), cost{traffic{packets: 22, connections: 2, echoRequests: 610}, 2})

		s.movesOnce(func() {
			s.costsAtMost("half stall for 3 s", s.costOf(s.strikeFor(stall, 3*sec, 12*sec, s.every(2)...)), limit)
			s.calmsDown()
		})

		s.movesOnce(func() {
			s.costsAtMost("a tenth is replaced", s.costOf(s.strikeFor(restart, 2*sec, 13*sec, s.every(10)...)), limit)
			s.calmsDown()
		})

		// The first client is with the majority. An address may come back with its owner.
		far, before := s.every(5), s.owners()
		s.change(func() { clear(s.moves) })
		cut := func(c *cluster, _ *node, _ *rand.Rand) fault { return c.partition(far, false) }
		s.costsAtMost("a fifth is cut off for 5 s", s.costOf(s.strikeFor(cut, 5*sec, 10*sec, nil)), limit)
		s.calmsDown()
		s.reportDead()
		for address, owner := range s.owners() {
			wasCutOff := slices.Contains(far, s.nodeOf(before[address]))
			if moves := s.moves[address]; moves > 2 || moves > 0 && !wasCutOff {
				t.Errorf("%s moved %d times, from %s to %s", address, moves, before[address], owner)
			}
		}

		owner := s.anOwner(s.nodes)
		s.dies("one node dies", limit, owner)

		rack := []*node{s.anOwner(s.nodes)}
		rack = append(rack, s.nodes[members-members*16/100+1:]...)
		s.dies("a rack dies", limit, rack...)
		time.Sleep(15 * sec) // gossip is calm while it suspects the last of the dead, for up to 22 s
		s.calmsDown()
		s.reportDead()

		// Each second, a node also tries to connect to one of the dead.
		s.costsAtMost("in the end", s.costOf(sleeps(10*sec)), cost{traffic{packets: 55, connections: 12, echoRequests: 610}, 2})
	})
}

// dies powers nodes off permanently. Only their addresses may move, and all members must detect the
// failure within a second.
func (s *scenario) dies(what string, limit cost, nodes ...*node) {
	s.t.Helper()
	s.movesOnce(func() {
		s.costsAtMost(what, s.costOf(func() {
			took := s.failsOver(nodes...)
			s.t.Logf("%s: failover in %s", what, took)
			if took > promises.SlowestFailover.Figure {
				s.t.Errorf("%s: want a failover within %s", what, promises.SlowestFailover.Figure)
			}
			time.Sleep(sec - took)
			s.reportDead()
			time.Sleep(14 * sec)
		}), limit)
	}, nodes...)
}

// The first announcers of a cluster that has grown have the quick gossip.
func TestMembersWithDifferentTimesMoveNoAddress(t *testing.T) {
	needLongTimeout(t)
	for name, l := range map[string]layout{"a few quick": {workers: 4}, "most quick": {workers: 4, gossipers: 28}} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, l, func(s *scenario) {
				quick := s.nodes[:l.workers]
				s.change(func() {
					s.addNodes("new", worker, 4)
					s.addNodes("newg", gossiper, 28-l.gossipers)
					for _, n := range s.nodes[l.workers+l.gossipers:] {
						s.putNode(n)
					}
				})
				slow := s.nodes[l.workers+l.gossipers:][:4]
				time.Sleep(s.config.Membership.Settle + leaveTimeout)
				if old, young := s.metric(quick[0].announcer, restartRequired), s.metric(slow[0].announcer, restartRequired); old != 1 || young != 0 {
					t.Errorf("%s is %d with the quick gossip, and %d with the slow one", restartRequired, old, young)
				}

				// One of each kind is an owner.
				first := s.anOwner(quick)
				heirs := slices.DeleteFunc(slices.Clone(quick[2:]), func(n *node) bool { return n == first })
				s.strikeFor(drain, 5*sec, 5*sec, heirs...)()
				second := s.anOwner(slow)

				for _, hit := range [][]*node{{first}, {second}, s.every(2)} {
					s.movesOnce(s.strikeFor(stall, 3*sec, 10*sec, hit...))
				}
				s.movesOnce(s.strikeFor(crash, 15*sec, 5*sec, second))
				s.movesOnce(func() {
					s.failsOver(second)
					time.Sleep(20 * sec)
				}, second)
				s.movesOnce(s.strikeFor(restart, 2*sec, 10*sec, first))
			})
		})
	}
}

const restartRequired = "announcer_restart_required"

// The machine is back before the slow gossip has dropped it, and still has to learn of its death.
func TestPausedNodeOfALargeClusterSettles(t *testing.T) {
	for _, long := range []time.Duration{sec, 4 * sec} {
		runScenario(t, layout{workers: 4, bystanders: config.SmallCluster}, func(s *scenario) {
			owner := s.anOwner(s.nodes)
			s.movesOnce(s.strikeFor(pause, long, 15*sec, owner), owner)
		})
	}
}

// Hellos wait for as long as gossip needs to find a stalled announcer, which answers none.
func TestLostVLANIsFoundLaterInALargeCluster(t *testing.T) {
	for nodes, want := range map[int]time.Duration{config.SmallCluster: 6 * sec, config.SmallCluster + 1: 13 * sec} {
		runScenario(t, layout{workers: 5, bystanders: nodes - 5, secondLink: true, noSettling: true}, func(s *scenario) {
			owner := s.anOwner(s.nodes)
			s.strike(serviceLinkDeaf, owner)
			took := s.untilNoAddressIsOn(owner)
			s.t.Logf("among %d Nodes: %s", nodes, took)
			if took > want || took < want-3*sec {
				s.t.Errorf("want %s to %s", want-3*sec, want)
			}
		})
	}
}

// Gossip finds the announcer only in the longest stall.
func TestStalledAnnouncerOfALargeClusterKeepsItsAddresses(t *testing.T) {
	runScenario(t, layout{workers: 5, bystanders: config.SmallCluster}, func(s *scenario) {
		owner := s.anOwner(s.nodes)
		for _, long := range []time.Duration{3 * sec, 5 * sec, 20 * sec} {
			s.movesOnce(s.strikeFor(stall, long, 10*sec, owner))
		}
	})
}

// TestFailoverTimeByClusterSize checks the times for large clusters in the manual.
func TestFailoverTimeByClusterSize(t *testing.T) {
	needLongTimeout(t)
	const small = config.SmallCluster
	// memberlist probes in random order, so up to one failover in ten takes 2 s longer than the
	// median. With fewer samples, the median would often be such an outlier.
	const failovers = 9
	for _, test := range []struct {
		name          string
		layout        layout
		noPing        bool
		median, worst time.Duration
	}{
		{"32 Nodes without ping", layout{workers: 4, bystanders: small - 4}, true, 1500 * ms, 2500 * ms},
		{"33 Nodes without ping", layout{workers: 4, bystanders: small - 3}, true, 8 * sec, 15 * sec},
		{"40 members without ping", layout{workers: 4, gossipers: 36}, true, 10 * sec, 16 * sec},
		{"33 Nodes", layout{workers: 4, bystanders: small - 3}, false, 300 * ms, 500 * ms},
		{"two announcers among 33 Nodes", layout{workers: 2, bystanders: small - 1}, false, 1300 * ms, 1500 * ms},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.layout.noSettling = true
				c := newCluster(t, test.layout, 2)
				noPing := filter(func(_, _ *machine, p protocol) bool { return test.noPing && p == icmp })
				c.change(func() { c.filters[&noPing] = true })
				time.Sleep(5 * time.Second)
				var times []time.Duration
				for range failovers {
					c.sleepUpTo(time.Second)
					times = append(times, c.failOver(powerOff))
				}
				within(t, test.median, test.worst, times)
			})
		})
	}
}
