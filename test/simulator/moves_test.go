package simulator

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

const (
	// agreeTimeout is the time that a scenario allows for detecting a change and handing over.
	agreeTimeout = 4 * time.Second

	// leaveTimeout is how long a scenario waits for late moves after settling.
	leaveTimeout = 10 * time.Second
)

// scenario is a cluster at rest, and the moves that its client sees.
type scenario struct {
	*cluster
	moves map[netip.Addr]int
}

// runScenario runs a test on a cluster with six Services. The last has the policy Local.
func runScenario(t *testing.T, l layout, test func(*scenario)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scenario{newCluster(t, l, 6), map[netip.Addr]int{}}
		time.Sleep(s.config.Membership.Settle + leaveTimeout)
		s.owners()
		s.change(func() { s.clients[0].moved = func(a netip.Addr, _, _ *machine) { s.moves[a]++ } })
		if test(s); t.Failed() {
			t.Log(s.timeline.text(shownEntries))
		}
	})
}

// owners probes all addresses, and returns the machine in the client's cache for each.
func (s *scenario) owners() map[netip.Addr]*machine {
	s.change(func() { s.clients[0].ask(s.network, s.addresses) })
	time.Sleep(10 * time.Millisecond)
	owners := map[netip.Addr]*machine{}
	s.change(func() {
		for _, a := range s.addresses {
			if owners[a] = s.clients[0].cache[a]; len(s.clients[0].answers[a]) != 1 {
				s.t.Errorf("%v answer for %s", s.clients[0].answers[a], a)
			}
		}
	})
	return owners
}

// movesOnce calls do, and checks that the addresses of the nodes in from move exactly once, and
// that no other address moves.
func (s *scenario) movesOnce(do func(), from ...*node) {
	s.t.Helper()
	before := s.owners()
	s.change(func() { clear(s.moves) })
	do()
	s.owners()
	s.change(func() {
		for a, owner := range before {
			want := 0
			if slices.Contains(from, s.nodeOf(owner)) {
				want = 1
			}
			if s.moves[a] != want {
				s.t.Errorf("%s of %s moved %d times, want %d", a, owner, s.moves[a], want)
			}
		}
	})
}

// during returns a function that injects faults for the duration d, and then waits until the nodes
// have settled.
func (s *scenario) during(d time.Duration, faults ...fault) func() {
	return func() {
		for _, f := range faults {
			s.change(f.begin)
		}
		time.Sleep(d)
		for _, f := range faults {
			s.change(f.end)
			time.Sleep(2 * time.Second)
		}
		if len(faults[0].hits) > 0 {
			time.Sleep(s.config.Membership.Settle + leaveTimeout)
		}
	}
}

func TestQuickRebootMovesAddressesOnce(t *testing.T) {
	for _, workers := range []int{2, 3} {
		runScenario(t, layout{workers: workers}, func(s *scenario) {
			s.movesOnce(s.during(10*time.Second, powerOff(s.cluster, s.nodes[0], nil)), s.nodes[0])
		})
	}
}

func TestReplacedPodMovesItsAddressOnce(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		local := s.services[len(s.services)-1]
		all, owner := local.endpoints, s.nodeOf(s.owners()[local.address])
		set := func(nodes []*node) func() { return func() { local.endpoints = nodes; s.putEndpoints(local) } }
		others := slices.DeleteFunc(slices.Clone(all), func(n *node) bool { return n == owner })
		s.during(2*time.Second, fault{hits: all, begin: set(others), end: set(all)})()
		s.change(func() {
			if want := map[netip.Addr]int{local.address: 1}; !maps.Equal(s.moves, want) {
				t.Errorf("moves are %v, want %v", s.moves, want)
			}
		})
	})
}

func TestNetworkUnavailableMovesAddressesOnlyIfItLasts(t *testing.T) {
	for _, hash := range []bool{false, true} {
		runScenario(t, layout{workers: 3, hash: hash}, func(s *scenario) {
			var all []fault
			for _, n := range s.nodes {
				f := noNetwork(s.cluster, n, nil)
				all = append(all, fault{begin: f.begin, end: f.end}) // no node settles after it
				s.movesOnce(s.during(20*time.Second, all[len(all)-1]))
			}
			s.movesOnce(s.during(20*time.Second, all...))
			s.movesOnce(func() { s.change(all[0].begin); time.Sleep(62 * time.Second) }, s.nodes[0])
		})
	}
}

// As with kured. The Service with the policy Local has pods on the first two nodes only.
func TestCordonsInTurnKeepTheOthersEven(t *testing.T) {
	runScenario(t, layout{workers: 3, drainOnCordon: true}, func(s *scenario) {
		for _, n := range s.nodes {
			f := cordon(s.cluster, n, nil)
			s.movesOnce(func() { s.change(f.begin); time.Sleep(2 * time.Second) }, n)
			shares := map[*machine]int{}
			for _, owner := range s.owners() {
				shares[owner]++
			}
			if got := slices.Sorted(maps.Values(shares)); !slices.Equal(got, []int{3, 3}) {
				t.Errorf("with %s cordoned the others own %v", n, got)
			}
			s.movesOnce(s.during(20*time.Second, powerOff(s.cluster, n, nil)))
			s.movesOnce(func() { s.change(f.end); time.Sleep(2 * time.Second) })
		}
	})
}

// The only two nodes with endpoints come back, and one of them finishes settling first.
func TestSettlingOwnerKeepsItsAddress(t *testing.T) {
	runScenario(t, layout{workers: 5}, func(s *scenario) {
		local := s.services[len(s.services)-1]
		first, second := s.nodes[0], s.nodes[1]
		if s.owners()[local.address] == first.machine {
			first, second = second, first
		}
		set := func(nodes ...*node) { s.change(func() { local.endpoints = nodes; s.putEndpoints(local) }) }
		for _, n := range []*node{first, second} {
			off := powerOff(s.cluster, n, nil)
			set(second)
			s.change(off.begin)
			time.Sleep(5 * time.Second)
			s.change(off.end)
			time.Sleep(10 * time.Second)
		}
		s.movesOnce(func() { set(first, second); time.Sleep(time.Minute) })
	})
}

// The homes have changed while the node was cut off, and its watches recover last.
func TestNodeThatRejoinsWithoutAPIServerTakesNothing(t *testing.T) {
	for _, workers := range []int{2, 3} {
		runScenario(t, layout{workers: workers}, func(s *scenario) {
			far := s.nodes[0]
			cut, blind := s.partition([]*node{far}, true), cutAPI(s.cluster, far, nil)
			s.change(func() { cut.begin(); blind.begin() })
			time.Sleep(nodeMonitorGrace + 10*time.Second)
			before := s.owners()
			s.change(cut.end)
			time.Sleep(agreeTimeout)
			if after := s.owners(); !maps.Equal(after, before) {
				t.Errorf("of %d nodes %v were the owners, and %v are now", workers, before, after)
			}
			s.movesOnce(s.during(time.Minute, blind))
		})
	}
}

func TestStaleNodeStaysBehindWhenAnotherDies(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		s.movesOnce(func() { s.change(cutAPI(s.cluster, s.nodes[0], nil).begin); time.Sleep(time.Minute) }, s.nodes[0])
		s.movesOnce(func() { s.change(powerOff(s.cluster, s.nodes[2], nil).begin); time.Sleep(10 * time.Second) }, s.nodes[2])
	})
}

// The survivor took the addresses while cut off from the client, and afterwards meets only
// restarted announcers.
func TestClientLearnsTheOwnerWhenItsSideOfAPartitionReboots(t *testing.T) {
	runScenario(t, layout{workers: 2}, func(s *scenario) {
		cut, off := s.partition(s.nodes[1:], false), powerOff(s.cluster, s.nodes[0], nil)
		for _, step := range []func(){cut.begin, off.begin, cut.end, off.end} {
			s.change(step)
			time.Sleep(agreeTimeout)
		}
		for a, owner := range s.owners() {
			if owner != s.nodes[1].machine {
				t.Errorf("the client has %s for %s", owner, a)
			}
		}
	})
}

func TestNodeThatRejoinsReadsTheAPIServerAtOnce(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		cut := s.partition(s.nodes[:1], true)
		s.change(cut.begin)
		time.Sleep(time.Minute)
		s.change(cut.end)
		time.Sleep(1500 * ms) // members look for each other once a second
		s.change(func() {
			if s.nodes[0].announcer.behind() {
				t.Error("it still waits for its next attempt")
			}
		})
	})
}

// Its last watch would otherwise recover so late that the node has become stale.
func TestWatchesRecoverTogether(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		n, cut := s.nodes[0], cutAPI(s.cluster, s.nodes[0], nil)
		s.change(cut.begin)
		time.Sleep(time.Minute)
		s.change(func() { s.putNode(n); s.putService(s.services[0]); s.putEndpoints(s.services[0]); cut.end() })
		caughtUp := func(resources ...string) (count int) {
			s.change(func() {
				for _, r := range resources {
					if n.announcer.seen[r] == len(s.api.history[r]) {
						count++
					}
				}
			})
			return count
		}
		changed := []string{"nodes", "services", "endpointslices"}
		until(t, func() bool { return caughtUp(changed...) > 0 })
		if time.Sleep(time.Second); caughtUp(changed...) != len(changed) {
			t.Error("a second after the first watch, another one is still away")
		}
	})
}

// The node's settling time expires while it still has the outdated homes.
func TestNodeWithoutAPIServerGoesOnSettling(t *testing.T) {
	runScenario(t, layout{workers: 3, noStandIns: true}, func(s *scenario) {
		blind, restarts := s.nodes[2], s.nodes[1]
		off := powerOff(s.cluster, blind, nil)
		s.change(off.begin)
		time.Sleep(10 * time.Second)
		s.change(off.end)
		time.Sleep(10 * time.Second)
		s.change(cutAPI(s.cluster, blind, nil).begin)
		s.movesOnce(s.during(5*time.Second, powerOff(s.cluster, restarts, nil)), restarts)
	})
}

func TestFoundersKeepTheirAddressesWhenTheyMeetAnEstablishedNodeLate(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		blocked := blockGossip(s.cluster, s.nodes[2], nil)
		first, second := powerOff(s.cluster, s.nodes[0], nil), powerOff(s.cluster, s.nodes[1], nil)
		s.change(func() { blocked.begin(); first.begin(); second.begin() })
		time.Sleep(100 * ms)
		s.change(func() { first.end(); second.end() })
		time.Sleep(15 * time.Second)
		s.movesOnce(func() { s.change(blocked.end); time.Sleep(agreeTimeout) })
	})
}

// The other node has rebooted and taken all addresses. Its new process cannot notify the owner that
// it was declared dead.
func TestClientLearnsTheOwnerWhenItsStallEnds(t *testing.T) {
	runScenario(t, layout{workers: 2}, func(s *scenario) {
		stalled, off := stall(s.cluster, s.nodes[0], nil), powerOff(s.cluster, s.nodes[1], nil)
		for _, step := range []func(){stalled.begin, off.begin, off.end, stalled.end} {
			for range 10 * time.Second / checker.SampleInterval { // the requests fill the stalled socket
				s.change(func() { s.clients[0].ask(s.network, s.addresses) })
				time.Sleep(checker.SampleInterval)
			}
			s.change(step)
		}
		time.Sleep(agreeTimeout)
		s.change(func() {
			for a, owner := range s.clients[0].cache {
				if owner != s.nodes[0].machine {
					s.t.Errorf("the client has %s for %s", owner, a)
				}
			}
		})
	})
}
