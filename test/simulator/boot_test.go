package simulator

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// These scenarios test a node whose pod network comes up after its announcer. They use the Services of
// bgpColumns in both modes. The first has the policy Cluster and a pod on each node, like a DaemonSet, so
// a node's own probe succeeds at once.

const (
	latePodNetwork = 12 * sec
	defaultSettle  = 30 * sec
)

// bootLayout returns a cluster of three workers with a late pod network.
func bootLayout(p protocols) layout {
	return layout{protocols: p, workers: 3, gateway: true, podNetworkDelay: latePodNetwork}
}

// playBoots runs an episode on a cluster from newRoutedCluster, and waits until all nodes have settled.
// Any finding other than a known fault fails the test.
func playBoots(t *testing.T, l layout, plot func(*cluster) []span) (run *checker.Run) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedCluster(t, l)
		r.play(episode{plot(r.cluster), defaultSettle + 5*sec})
		r.finish()
		r.verdict()
		run = &r.run
	})
	return run
}

// attractedTooEarly returns for how long a node without a pod network got traffic for a Service with the
// policy Cluster.
func attractedTooEarly(run *checker.Run) (d time.Duration) {
	for i := range run.Samples {
		s := &run.Samples[i]
		fails := func(a checker.Address) bool {
			return !a.Local && s.NoPodNetwork.Meets(a.Route.NextHops|a.Views[0].Answers)
		}
		if slices.ContainsFunc(s.Addresses[:], fails) {
			d += checker.SampleInterval
		}
	}
	return d
}

// routeReturns returns how long after the end of the run's last fault all of nodes were next hops of
// the address.
func routeReturns(t *testing.T, run *checker.Run, address int, nodes checker.Set) time.Duration {
	t.Helper()
	from := int(run.Faults[len(run.Faults)-1].Until / checker.SampleInterval)
	i := slices.IndexFunc(run.Samples[from:], func(s checker.Sample) bool { return s.Addresses[address].Route.NextHops&nodes == nodes })
	if i < 0 {
		t.Fatalf("the routes to %s do not return", run.Addresses[address])
	}
	return time.Duration(i) * checker.SampleInterval
}

// rebootsInTurn reboots two nodes. The second is drained pause after the first has booted.
func rebootsInTurn(prepare nodeFault, pause time.Duration) func(*cluster) []span {
	return func(c *cluster) []span {
		first := c.reboot(c.nodes[0], prepare, 0, 20*sec)
		return append(first, c.reboot(c.nodes[1], prepare, first[0].until+pause, 20*sec)...)
	}
}

func TestBootedNodeAttractsNoTrafficBeforeItsPodNetwork(t *testing.T) {
	each := func(draw nodeFault) func(*cluster) []span {
		return func(c *cluster) []span { return []span{{draw(c, c.nodes[0], nil), 0, faultDuration}} }
	}
	for mode, p := range map[string]protocols{"layer2": onlyLayer2, "bgp": onlyBGP} {
		for name, plot := range map[string]func(*cluster) []span{
			"power cut":       each(powerOff),
			"new Node":        each(reinstall),
			"reboots in turn": rebootsInTurn(drain, defaultSettle+2*sec), // as the plugin's drain waits
		} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				if d := attractedTooEarly(playBoots(t, bootLayout(p), plot)); d > 0 {
					t.Errorf("requests failed for %s", d)
				}
			})
		}
	}
}

func TestBootedNodeDelaysOnlyTheRoutesThatOthersHave(t *testing.T) {
	run := playBoots(t, bootLayout(onlyBGP), func(c *cluster) []span { return []span{{powerOff(c, c.nodes[0], nil), 0, faultDuration}} })
	for i, want := range map[int]time.Duration{0: defaultSettle, 1: defaultSettle, 3: 0} {
		if got := routeReturns(t, run, i, checker.Node(0)); got < want || got > want+2*sec {
			t.Errorf("the route for %s returns after %s, want %s", bgpColumns[i].name, got, want)
		}
	}
}

func TestBootedNodeAdvertisesWhenTheOtherNodeDies(t *testing.T) {
	run := playBoots(t, bootLayout(onlyBGP), func(c *cluster) []span {
		return []span{{powerOff(c, c.nodes[0], nil), 0, 20 * sec}, {powerOff(c, c.nodes[1], nil), 25 * sec, 60 * sec}}
	})
	const podsOnBoth = 2
	then := run.Samples[(run.Faults[1].From+2*sec)/checker.SampleInterval]
	if !then.Addresses[podsOnBoth].Route.NextHops.Meets(checker.Node(0)) {
		t.Error("it still waits 2 s after the power cut")
	}
}

func TestSiteThatBootsTogetherDoesNotWait(t *testing.T) {
	run := playBoots(t, bootLayout(onlyBGP), func(c *cluster) (spans []span) {
		for i, n := range c.nodes {
			spans = append(spans, span{powerOff(c, n, nil), 0, faultDuration + time.Duration(i)*4*sec})
		}
		return spans
	})
	if got := routeReturns(t, run, 0, run.Workers); got > 2*sec {
		t.Errorf("all routes are back %s after the last boot", got)
	}
	if _, changes := run.RouteCost(0, run.Faults[0].Until); changes != len(run.Nodes) {
		t.Errorf("the next hops changed %d times", changes)
	}
}

func TestRestartDuringTheWaitDoesNotEndIt(t *testing.T) {
	for name, stop := range map[string]nodeFault{"restart": restart, "crash": crash} {
		t.Run(name, func(t *testing.T) {
			run := playBoots(t, bootLayout(onlyBGP), func(c *cluster) []span {
				return []span{{reinstall(c, c.nodes[0], nil), 0, 20 * sec}, {stop(c, c.nodes[0], nil), 22 * sec, 25 * sec}}
			})
			if d := attractedTooEarly(run); d > 0 {
				t.Errorf("requests failed for %s", d)
			}
		})
	}
}

// upgrade returns a restart after which the state file has no boot ID, as earlier releases wrote it.
func upgrade(c *cluster, n *node) fault {
	f := restart(c, n, nil)
	return n.fault("is upgraded", f.kind, f.begin, func() {
		var keys map[string]json.RawMessage
		c.must(json.Unmarshal(n.record, &keys))
		delete(keys, "boot")
		var err error
		n.record, err = json.Marshal(keys)
		c.must(err)
		f.end()
	})
}

// The node has booted once before. The second restart follows an announcer that may have resumed.
func TestRestartAfterABootChangesNoRoute(t *testing.T) {
	for name, variant := range map[string]struct{ noStandIns, noPings bool }{"default": {}, "no stand-ins": {noStandIns: true}, "no pings": {noPings: true}} {
		t.Run(name, func(t *testing.T) {
			l := bootLayout(onlyBGP)
			l.noStandIns = variant.noStandIns
			const restartsBegin = 60 * sec
			run := playBoots(t, l, func(c *cluster) []span {
				n := c.nodes[0]
				spans := []span{{powerOff(c, n, nil), 0, 20 * sec}}
				for i, f := range []fault{restart(c, n, nil), upgrade(c, n), crash(c, n, nil)} {
					begins := restartsBegin + time.Duration(i)*15*sec
					spans = append(spans, span{f, begins, begins + 5*sec})
				}
				if variant.noPings {
					spans = append(spans, span{blockEcho(c, n, nil), 21 * sec, restartsBegin + 45*sec})
				}
				return spans
			})
			for i, column := range bgpColumns {
				if outage, changes := run.RouteCost(i, run.Faults[0].From+restartsBegin-sec); outage > 0 || changes > 0 {
					t.Errorf("%s: an outage of %s, and %d changes", column.name, outage, changes)
				}
			}
		})
	}
}
