package simulator

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// keepsRoutePromises runs an episode on a cluster from newRoutedCluster, while the nodes at the given
// indices are drained. Any finding other than a known fault fails the test.
func keepsRoutePromises(t *testing.T, l layout, drained []int, plot func(*cluster) episode) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedCluster(t, l)
		r.whileDrained(drained, func() {
			r.play(plot(r.cluster))
			r.watchUntilWell()
		})
		r.finish()
		r.verdict()
	})
}

// TestEachFaultWithBGP lets each fault that a seed can draw hit w1, for longer than a Node stays Ready.
func TestEachFaultWithBGP(t *testing.T) {
	needLongTimeout(t)
	eachFaultWithBGP(t, layout{protocols: onlyBGP, workers: 3, secondLink: true, gateway: true})
}

func TestEachFaultWithBGPAndDrainOnCordon(t *testing.T) {
	suite.Slow(t, "repeats TestEachFaultWithBGP")
	eachFaultWithBGP(t, layout{protocols: onlyBGP, workers: 3, secondLink: true, gateway: true, drainOnCordon: true})
}

func eachFaultWithBGP(t *testing.T, l layout) {
	faults := l.routedFaults()
	// The fixed generator would only ever remove the pods of one Service.
	faults.ofCluster = slices.DeleteFunc(faults.ofCluster, func(f choice[clusterFault]) bool { return f.name == "moveEndpoints" })
	faults.ofCluster = append(faults.ofCluster, choice[clusterFault]{name: "noPods", draw: noPods})
	faults.ofNodes = append(faults.ofNodes, choice[nodeFault]{name: "movePods", draw: movePods})
	for _, variant := range drainVariants {
		alone := func(name string, draw clusterFault) {
			t.Run(name+variant.suffix, func(t *testing.T) {
				keepsRoutePromises(t, l, variant.drained, func(c *cluster) episode {
					return episode{[]span{{draw(c, rand.New(rand.NewPCG(1, 0))), 0, 70 * sec}}, 5 * sec}
				})
			})
		}
		for _, f := range faults.ofNodes {
			drains := f.name == "drain" || f.name == "cordon" && l.drainOnCordon
			if !drains || !slices.Contains(variant.drained, 0) {
				alone(f.name, func(c *cluster, r *rand.Rand) fault { return f.draw(c, c.nodes[0], r) })
			}
		}
		for _, f := range faults.ofCluster {
			alone(f.name, f.draw)
		}
	}
}

// The times are FRR's row of the table of routers in speaker/bgp/README.md: for how long w1's route is
// missing, or stale.
func TestRouterBehavesLikeFRR(t *testing.T) {
	const tolerance = 2 * time.Second
	for name, test := range map[string]struct {
		fault  nodeFault
		lasts  time.Duration
		column string // of bgpColumns
		want   time.Duration
	}{
		"rollout":   {restart, 20 * sec, "L-w1", 0},
		"crash":     {crash, 3 * sec, "L-w1", 0},
		"stall":     {stall, 12 * sec, "L-w1", 5200 * ms},
		"power cut": {powerOff, 20 * sec, "L", 8100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			column := slices.IndexFunc(bgpColumns, func(c bgpColumn) bool { return c.name == test.column })
			f := singleFault{spans: func(c *cluster, n *node) []span { return []span{{test.fault(c, n, nil), 0, test.lasts}} }}
			got := measureRoutes(t, routedLayout, f, nil)[column].Outage
			t.Logf("%s, and %s with FRR", got, test.want)
			if (got-test.want).Abs() > tolerance || test.want == 0 && got != 0 {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestDrainedNodeWhoseSessionReturnsBeforeItsGossip(t *testing.T) {
	keepsRoutePromises(t, routedLayout, []int{0}, func(c *cluster) episode {
		return episode{spans: []span{{unplug(c, c.nodes[0], nil), 0, 12 * sec}, {blockGossip(c, c.nodes[0], nil), 0, 20 * sec}}}
	})
}

// TestCordonedNodeWithdrawsWhenItsAnnouncerStops covers a cordon that does not drain the node.
func TestCordonedNodeWithdrawsWhenItsAnnouncerStops(t *testing.T) {
	keepsRoutePromises(t, routedLayout, nil, func(c *cluster) episode {
		return episode{spans: []span{{cordon(c, c.nodes[0], nil), 0, 40 * sec}, {restart(c, c.nodes[0], nil), 5 * sec, 30 * sec}}}
	})
}

// One of two nodes is no majority, so it reports the loss only once the other Node is not Ready.
func TestAnnouncedTurnsFalseWhenOneOfTwoNodesDies(t *testing.T) {
	run := recorded(t, layout{protocols: onlyBGP, workers: 2, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{c.endpointsOn(c.nodes[:1]), 0, 130 * sec}, {powerOff(c, c.nodes[0], nil), 50 * sec, 120 * sec}}}
	}, func(r *recorder) { r.verdict() })
	at := run.Faults[1].From + nodeMonitorGrace + 5*sec
	if run.Samples[at/checker.SampleInterval].Addresses[len(run.Addresses)-1].Announced {
		t.Errorf("Announced is still True at %s", at)
	}
}

func TestRolloutWithBGP(t *testing.T) {
	for _, variant := range drainVariants {
		t.Run("rollout"+variant.suffix, func(t *testing.T) {
			keepsRoutePromises(t, routedLayout, variant.drained, func(c *cluster) (e episode) {
				for i, n := range c.nodes {
					begins := time.Duration(i) * 15 * sec
					e.spans = append(e.spans, span{restart(c, n, nil), begins, begins + 12*sec})
				}
				return e
			})
		})
	}
}

// The drained node keeps a host route, and must not attract the Cluster Service's traffic by the
// aggregate, even while it cannot see who else advertises that.
func TestDrainedNodeLeavesTheAggregateToOthers(t *testing.T) {
	l := routedLayout
	l.aggregate = true
	keepsRoutePromises(t, l, []int{0}, func(c *cluster) episode {
		return episode{spans: []span{{blockGossip(c, c.nodes[0], nil), 0, faultDuration}}}
	})
}
