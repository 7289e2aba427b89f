package simulator

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// faultScenario repeats a known fault of test/promises.
type faultScenario struct {
	layout layout
	plot   func(*cluster) episode

	// symptoms identify the fault's findings if the checker does not recognize the fault itself.
	symptoms []checker.Symptom

	// bound checks that the fault is no worse than the list says. It may be nil.
	bound func(*testing.T, *checker.Run)
}

// TestKnownFaults requires each scenario to reproduce its fault at least once in twenty runs, so
// that a fixed fault cannot stay on the list. Any other finding fails the test as usual.
func TestKnownFaults(t *testing.T) {
	suite.Slow(t, "depends on chance")
	const runs = 20
	for _, name := range slices.Sorted(maps.Keys(faultScenarios)) {
		t.Run(name, func(t *testing.T) {
			for run := range uint64(runs) {
				if faultScenarios[name].rejected(t, promises.Known(name), run) {
					return
				}
			}
			t.Errorf("the checker did not find the fault in %d runs. If it is fixed, remove it from test/promises, and turn the scenario into a regression test", runs)
		})
	}
}

// rejected runs the scenario once, and reports whether the checker found its fault.
func (s faultScenario) rejected(t *testing.T, known promises.Fault, seed uint64) (found bool) {
	s.layout.seed = seed
	run := recorded(t, s.layout, s.plot, func(r *recorder) {
		var others []checker.Finding
		for _, f := range r.check().Findings {
			switch {
			case f.Known != "":
				found = found || f.Known == known.Name
			case !slices.Contains(s.symptoms, f.Symptom) || r.run.Bug(f) != "":
				others = append(others, f)
			case !found:
				found = true
				known.Seen(r.t, errors.New(f.String()))
			}
		}
		r.fail(others)
	})
	if s.bound != nil {
		s.bound(t, run)
	}
	return found
}

func TestKnownFaultsHaveScenarios(t *testing.T) {
	var want []string
	for _, f := range promises.Faults() {
		if f.Test == promises.ScenarioTest {
			want = append(want, f.Name)
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(faultScenarios)); !slices.Equal(got, want) {
		t.Errorf("there are scenarios for %v, and test/promises wants them for %v", got, want)
	}
}

// faultScenarios are by the name of their fault.
var faultScenarios = map[string]faultScenario{
	"drained-node-does-not-cover": {
		layout: routedLayout,
		plot: func(c *cluster) episode {
			return episode{spans: []span{{drain(c, c.nodes[0], nil), 0, 50 * sec}, {crash(c, c.nodes[1], nil), 15 * sec, 40 * sec}}}
		},
	},

	"cordoned-node-advertises-again": {
		layout: layout{protocols: onlyBGP, workers: 3, gateway: true, drainOnCordon: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{cordon(c, c.nodes[0], nil), 0, 50 * sec}, {restart(c, c.nodes[1], nil), 15 * sec, 25 * sec}}}
		},
	},

	"cordoned-node-ignores-sessions": {
		layout: layout{protocols: onlyBGP, workers: 3, secondLink: true, gateway: true, drainOnCordon: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{cordon(c, c.nodes[0], nil), 0, 70 * sec}, {serviceLinkDeaf(c, c.nodes[1], nil), 15 * sec, 55 * sec}}}
		},
	},

	// The condition is written 10 s after the drain has begun.
	"change-meets-condition-write": {
		layout: routedLayout,
		plot: func(c *cluster) episode {
			return episode{spans: []span{{drain(c, c.nodes[0], nil), 0, 10*sec + ms}}}
		},
	},

	"drained-node-connects-first": {
		layout: routedLayout,
		plot: func(c *cluster) episode {
			return episode{spans: []span{{drain(c, c.nodes[0], nil), 0, 70 * sec}, {routerRestart(c, nil), 15 * sec, 55 * sec}}}
		},
	},

	"routes-miss-a-change": {
		layout: routedLayout,
		plot: func(c *cluster) episode {
			return episode{spans: []span{{cutAPI(c, c.nodes[0], nil), 0, 25 * sec}, {c.endpointsOn(c.nodes[1:]), 2 * sec, 50 * sec}}}
		},
	},

	"route-of-missing-announcer": {
		layout: routedLayout,
		plot: func(c *cluster) episode {
			return episode{spans: []span{{c.endpointsOn(c.nodes[:1]), 0, 80 * sec}, {blockGossip(c, c.nodes[0], nil), 15 * sec, 70 * sec}}}
		},
	},

	"route-without-management-link": {
		layout: layout{protocols: onlyBGP, workers: 3, secondLink: true, gateway: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{managementLinkDown(c, c.nodes[0], nil), 0, 30 * sec}}}
		},
	},

	"forwarding-off-beside-drained-nodes": {
		layout: layout{protocols: layer2AndBGP, workers: 2, gateway: true, drainOnCordon: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{cordon(c, c.nodes[0], nil), 0, 60 * sec}, {forwardingOff(c, c.nodes[1], nil), 15 * sec, 45 * sec}}}
		},
	},

	"link-unheard-without-witnesses": {
		layout: layout{workers: 2, secondLink: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{serviceLinkDeaf(c, c.nodes[0], nil), 0, 30 * sec}}}
		},
	},

	"not-forwarding-without-witnesses": {
		layout: layout{workers: 2},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{dropForwarded(c, c.nodes[0], nil), 0, 30 * sec}}}
		},
	},

	// w3's new announcer cannot read the cluster, and w1 is the only other node on its side.
	"arp-inspection-without-witness": {
		layout: layout{workers: 4, hash: true, gateway: true, inspection: true},
		plot: func(c *cluster) episode {
			far := []*node{c.nodes[0], c.nodes[2]}
			return episode{[]span{{c.partition(far, true), 0, 21 * sec}, {crash(c, c.nodes[2], nil), 400 * ms, 1600 * ms}}, 25 * sec}
		},
		bound: func(t *testing.T, run *checker.Run) {
			answeredAfter(t, run, run.Faults[0].Until+21*sec) // it tries the API server again within 20 s
		},
	},

	"tie-without-announcers": {
		layout: layout{workers: 2, controlPlanes: 3, bystanders: 3, majority: true},
		plot: func(c *cluster) episode {
			return episode{[]span{{powerOff(c, c.nodes[1], nil), 0, 70 * sec}}, 5 * sec}
		},
		bound: func(t *testing.T, run *checker.Run) {
			answeredAfter(t, run, run.Faults[0].From+55*sec) // its Node is NotReady by then
		},
	},

	"smaller-side-counts-anew": {
		layout: layout{workers: 3, majority: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{c.partition(c.nodes[1:], true), 0, 70 * sec}}}
		},
	},

	"short-dead-uplink": {
		layout: layout{workers: 3, gateway: true},
		plot: func(c *cluster) episode {
			return episode{[]span{{c.partition(c.nodes[1:], true), 0, 5 * sec}}, 5 * sec}
		},
	},

	// The Service gets its pods back, and its home does not read that.
	"missed-change": {
		layout: layout{workers: 3},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{c.endpointsOn(nil), 0, 4 * sec}, {cutAPI(c, c.ownerOfLocal(), nil), 2 * sec, 25 * sec}}}
		},
	},

	// The only pod moves to a node without an API server.
	"nobody-has-read-it": {
		layout: layout{workers: 3},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{cutAPI(c, c.nodes[2], nil), 0, 25 * sec}, {c.endpointsOn(c.nodes[2:]), 2 * sec, 30 * sec}}}
		},
	},

	// The second client is cut off with one node of six.
	"gossip-without-echo": {
		layout: layout{workers: 6},
		plot: func(c *cluster) episode {
			noPing := c.firewall(c.nodes[0], "and all others drop ping", checker.BlockEcho, func(_, _ *machine, p protocol) bool { return p == icmp })
			return episode{spans: []span{{noPing, 0, 30 * sec}, {c.partition(c.nodes[:1], false), 15 * sec, 25 * sec}}}
		},
	},

	// The loss takes w1's echo replies just as w3 is cut off, so two of four machines seem silent.
	"loss-and-cut": {
		layout: layout{workers: 4, gateway: true, losing: 0.05},
		plot: func(c *cluster) episode {
			cut, loss := c.partition(c.nodes[2:3], false), blockEcho(c, c.nodes[0], nil)
			beginCut := cut.begin
			cut.begin = func() {
				beginCut()
				loss.begin()
				time.AfterFunc(200*ms, func() { c.change(loss.end) })
			}
			return episode{spans: []span{{cut, 0, 5 * sec}}}
		},
		symptoms: []checker.Symptom{checker.Unreachable},
		bound:    func(t *testing.T, run *checker.Run) { answeredAfter(t, run, run.Faults[0].From+2*sec) },
	},

	// w1 cannot distinguish a pause from a firewall, so it does not confirm the failure, and w2
	// never finds out that it was considered dead.
	"pause-without-witness": {
		layout: layout{workers: 3},
		plot: func(c *cluster) episode {
			return episode{[]span{{blockEcho(c, c.nodes[0], nil), 0, 40 * sec}, {pause(c, c.nodes[1], nil), 11 * sec, 24 * sec}}, 5 * sec}
		},
		symptoms: []checker.Symptom{checker.Moved},
		bound: func(t *testing.T, run *checker.Run) {
			paused := run.Faults[1]
			movesOnceAtMost(t, run, paused.Until)
			movesOnceAtMost(t, movesSince(run, paused.Until), time.Hour)
			answeredAfter(t, run, paused.From+5*sec)
			answeredAfter(t, run, paused.Until+sec)
		},
	},

	// w4 and w5 lose contact with three of five nodes, so they declare none dead. w1 has lost only
	// two.
	"late-death-notice": {
		layout: layout{workers: 5},
		plot: func(c *cluster) episode {
			return episode{[]span{{c.partition(c.nodes[1:3], false), 0, 1500 * ms}, {pause(c, c.nodes[0], nil), 560 * ms, 20 * sec}}, 5 * sec}
		},
		bound: func(t *testing.T, run *checker.Run) {
			woken := run.Faults[1].Until
			for at := woken; at < woken+4*sec; at += checker.SampleInterval {
				answeredAfter(t, run, at)
			}
			movesOnceAtMost(t, movesSince(run, woken), time.Hour)
		},
	},

	// w1 and w2 gossip through w3. Their cut heals before they have both missed w3.
	"relay-stalls": {
		layout: layout{workers: 3},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{c.cutTowards(c.nodes[1], c.nodes[0]), 0, 13600 * ms}, {stall(c, c.nodes[2], nil), 12 * sec, 20 * sec}}}
		},
		bound: func(t *testing.T, run *checker.Run) {
			answeredAfter(t, run, run.Faults[1].From+3*sec+checker.SampleInterval)
		},
	},

	// The first client has cached w2's MAC for all addresses, and no running announcer has a record
	// of that.
	"clients-were-cut-off": {
		layout: layout{workers: 2},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{c.partition(c.nodes[:1], false), 0, 15 * sec}, {crash(c, c.nodes[1], nil), 10 * sec, 40 * sec}}}
		},
	},

	// w3 reaches no kubelet, and gives up w1's machine. Only w1's announcer could make it forget that.
	"stand-in-ends-early": {
		layout: layout{workers: 3, preferred: 2, secondLink: true, onlyUDP: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{{managementLinkDown(c, c.nodes[2], nil), 0, 25 * sec}, {crash(c, c.nodes[0], nil), 20 * sec, 50 * sec}}}
		},
		bound: func(t *testing.T, run *checker.Run) {
			away := run.Faults[1]
			for at := run.Faults[0].Until; at < away.Until; at += checker.SampleInterval {
				answeredAfter(t, run, at)
			}
			movesOnceAtMost(t, movesSince(run, away.From), time.Hour)
		},
	},

	// Each node takes all addresses during the partition.
	"strangers": {
		layout: layout{workers: 2, bareLinks: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{
				{c.partition(c.nodes[:1], false), 0, 20 * sec}, {blockGossip(c, c.nodes[0], nil), 0, 60 * sec},
				{crash(c, c.nodes[0], nil), 2 * sec, 4 * sec}, {crash(c, c.nodes[1], nil), 2 * sec, 4 * sec},
			}}
		},
	},

	"link-never-heard": {
		layout: layout{workers: 3, secondLink: true},
		plot: func(c *cluster) episode {
			return episode{spans: []span{
				{crash(c, c.nodes[1], nil), 0, sec}, {crash(c, c.nodes[2], nil), 0, sec}, {serviceLinkDeaf(c, c.nodes[0], nil), 0, 50 * sec},
			}}
		},
		bound: func(t *testing.T, run *checker.Run) { answeredAfter(t, run, run.Faults[2].Until+sec) },
	},

	// w3 takes an address from w1 and cannot become its home. So w1 keeps none when w2 has settled.
	"successor-without-api-server": {
		layout: layout{workers: 3},
		plot: func(c *cluster) episode {
			return episode{[]span{
				{powerOff(c, c.nodes[1], nil), 0, 5 * sec},
				{c.partition(c.nodes[:1], false), 14 * sec, 14320 * ms}, {cutAPI(c, c.nodes[2], nil), 14270 * ms, 42 * sec},
			}, 5 * sec}
		},
		symptoms: []checker.Symptom{checker.Moved},
		bound: func(t *testing.T, run *checker.Run) {
			calm := run.Faults[1].Until + 5*sec
			for at := calm; at < run.Faults[2].Until; at += checker.SampleInterval {
				answeredAfter(t, run, at)
			}
			movesOnceAtMost(t, movesSince(run, calm), time.Hour)
		},
	},

	// Each side still counts the graceful leave of a node that has returned on the other side.
	"two-majorities": {
		layout: layout{workers: 6, majority: true, noStandIns: true},
		plot: func(c *cluster) episode {
			return episode{[]span{
				{restart(c, c.nodes[0], nil), 0, 6 * sec}, {restart(c, c.nodes[5], nil), 0, 6 * sec},
				{c.partition(c.nodes[3:], false), 5 * sec, 30 * sec},
			}, 10 * sec}
		},
		symptoms: []checker.Symptom{checker.BothSides},
		bound: func(t *testing.T, run *checker.Run) {
			at := run.Faults[2].Until + 2*sec
			for i, address := range run.Samples[at/checker.SampleInterval].Addresses {
				if answers := address.Views[0].Answers; answers.Len() != 1 {
					t.Errorf("%d nodes answer for %s at %s", answers.Len(), run.Addresses[i], at)
				}
			}
		},
	},

	// w2 gives two addresses back to w1 just before the switch goes off, and waits for w1 afterwards.
	"three-faults": {
		layout: layout{workers: 2, bystanders: 2, bareLinks: true},
		plot: func(c *cluster) episode {
			w1 := c.nodes[0]
			return episode{spans: []span{
				{c.partition([]*node{w1}, false), 0, 37500 * ms}, {switchOff(c, nil), 38200 * ms, 43200 * ms}, {crash(c, w1, nil), 41300 * ms, 47 * sec},
			}}
		},
	},
}

// movesSince returns a copy of a run without the moves before a time.
func movesSince(run *checker.Run, at time.Duration) *checker.Run {
	later := *run
	later.Moves = slices.DeleteFunc(slices.Clone(run.Moves), func(m checker.Move) bool { return m.At < at })
	return &later
}
