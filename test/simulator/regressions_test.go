package simulator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// These episodes once broke a promise. The checker evaluates them like random episodes.

const sec = time.Second

// keepsPromises runs an episode on a settled cluster with six Services. Any finding other than a
// known fault fails the test.
func keepsPromises(t *testing.T, l layout, plot func(*cluster) episode) *checker.Run {
	return recorded(t, l, plot, func(r *recorder) { r.verdict() })
}

// recorded is like keepsPromises, but leaves checking the run to atEnd.
func recorded(t *testing.T, l layout, plot func(*cluster) episode, atEnd func(*recorder)) (run *checker.Run) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(newCluster(t, l, 6))
		r.play(plot(r.cluster))
		r.finish()
		atEnd(r)
		run = &r.run
	})
	return run
}

// ownerOfLocal returns the owner of the address whose Service has the policy Local.
func (c *cluster) ownerOfLocal() *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodeOf(c.clients[0].cache[c.addresses[len(c.addresses)-1]])
}

// nodesOfLocal returns the owner of the Service with policy Local, and the other node with a pod of
// that Service.
func (c *cluster) nodesOfLocal() (owner, other *node) {
	if c.ownerOfLocal() == c.nodes[0] {
		return c.nodes[0], c.nodes[1]
	}
	return c.nodes[1], c.nodes[0]
}

// w2 becomes the home of one of w1's addresses, and never reads that.
func TestDrainTowardsANodeWithoutAPIServer(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: []span{{cutAPI(c, c.nodes[1], nil), 0, 45 * sec}, {drain(c, c.nodes[0], nil), 2 * sec, 45 * sec}}}
	})
}

func TestPodLeavesAnOwnerWithoutAPIServer(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		moves := c.endpointsOn(c.nodes[2:])
		return episode{spans: []span{{cutAPI(c, c.ownerOfLocal(), nil), 0, 20 * sec}, {moves, 2 * sec, 25 * sec}}}
	})
}

// After the heal, w1 and w2 each have all addresses, and neither announces them.
func TestHealBetweenOwnersThatCannotGossip(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		w1, w2, w3 := c.nodes[0], c.nodes[1], c.nodes[2]
		return episode{spans: []span{
			{c.partition([]*node{w2}, false), 0, 15 * sec}, {powerOff(c, w3, nil), sec, 60 * sec}, {c.cutTowards(w1, w2), 10 * sec, 60 * sec},
		}}
	})
}

func TestSwitchReboots(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{[]span{{switchOff(c, nil), 0, 5 * sec}}, 10 * sec}
	})
}

func TestSwitchRebootsWithOnePortInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true, hash: true}, func(c *cluster) episode {
		return episode{spans: []span{{switchOff(c, nil), 0, 10 * sec}, {serviceLinkDeaf(c, c.ownerOfLocal(), nil), 5 * sec, 45 * sec}}}
	})
}

func TestAnnouncerRestartsWhileOnePortIsInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{{crash(c, c.nodes[1], nil), 0, sec}, {serviceLinkDeaf(c, c.nodes[0], nil), 0, 30 * sec}}}
	})
}

// The node that loses the link also owns the address of the Service with the policy Local.
func TestManagementLinkDies(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true, ipv6: true}, func(c *cluster) episode {
		return episode{spans: []span{{managementLinkDown(c, c.ownerOfLocal(), nil), 0, 20 * sec}}}
	})
}

// Neither node is a majority, and w1 keeps announcing. It must notify w2 that its own management
// interface is down.
func TestOneOfTwoLosesItsManagementLink(t *testing.T) {
	for name, hosts := range map[string]hostModel{"KeepsAddresses": {}, "Networkd": {networkd, slowDHCP}} {
		t.Run(name, func(t *testing.T) {
			keepsPromises(t, layout{workers: 2, secondLink: true, hosts: hosts}, func(c *cluster) episode {
				return episode{spans: []span{{managementLinkDown(c, c.nodes[0], nil), 0, 70 * sec}}}
			})
		})
	}
}

// The Services with policy Cluster still respond through the node, but its stand-in must stop
// anyway.
func TestOwnerOfALocalAddressShutsDown(t *testing.T) {
	keepsPromises(t, layout{workers: 2}, func(c *cluster) episode {
		return episode{spans: c.reboot(c.ownerOfLocal(), nil, 0, 5*sec)}
	})
}

// The first client has cached w2's MAC for all addresses, and no running announcer has a record of
// that.
func TestPartitionHealsWhileOneSideHasNoAnnouncer(t *testing.T) {
	keepsPromises(t, layout{workers: 2}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition(c.nodes[:1], false), 0, 15 * sec}, {crash(c, c.nodes[1], nil), 10 * sec, 40 * sec}}}
	})
}

// The second client is cut off with one node of six.
func TestLoneNodeFindsAllOthersGoneAtOnce(t *testing.T) {
	keepsPromises(t, layout{workers: 6}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition(c.nodes[:1], false), 0, 8 * sec}}}
	})
}

// The node has all addresses, and learns only after the heal that they have moved.
func TestCutOffNodeRejoins(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[:1], false), 0, 15 * sec}}, 5 * sec}
	})
}

// w1 could stand in for w3.
func TestAnnouncerCrashesWhileEchoIsBlockedElsewhere(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: []span{{blockEcho(c, c.nodes[1], nil), 0, 20 * sec}, {crash(c, c.nodes[2], nil), 10 * sec, 20 * sec}}}
	})
}

// staysPut fails if an address has moved since the first fault began.
func staysPut(t *testing.T, run *checker.Run) {
	t.Helper()
	for _, m := range run.Moves {
		if m.At >= run.Faults[0].From {
			t.Errorf("%s moves at %s", run.Addresses[m.Address], m.At)
		}
	}
}

// Both nodes report that they are unplugged, so neither may conclude anything. Their ports return 4
// s apart.
func TestManagementSwitchOfTwoNodesReboots(t *testing.T) {
	staysPut(t, keepsPromises(t, layout{workers: 2, secondLink: true}, func(c *cluster) episode {
		return episode{[]span{{managementLinkDown(c, c.nodes[0], nil), 0, 20 * sec}, {managementLinkDown(c, c.nodes[1], nil), 0, 24 * sec}}, 10 * sec}
	}))
}

// Two of the three machines that a node watches are lost, and it must not blame itself.
func TestTwoOfFiveNodesAreCutOff(t *testing.T) {
	keepsPromises(t, layout{workers: 5}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition([]*node{c.nodes[0], c.nodes[3]}, false), 0, 5 * sec}}}
	})
}

// The smaller side has just taken all addresses, and has rounds of announcements to come.
func TestPartitionHealsWhileTheMinorityAnnounces(t *testing.T) {
	for _, ipv6 := range []bool{false, true} {
		keepsPromises(t, layout{workers: 3, ipv6: ipv6}, func(c *cluster) (e episode) {
			for i := range 6 {
				from := time.Duration(i) * 15 * sec
				e.spans = append(e.spans, span{c.partition(c.nodes[2:], false), from, from + 1650*time.Millisecond + time.Duration(i)*370*time.Millisecond})
			}
			return e
		})
	}
}

// The gratuitous ARP scheduled 35 s after the interface came up is overdue when the node resumes.
// Without an API server, the node does not receive the new homes.
func TestMachineWakesAfterItsAddressesHaveMoved(t *testing.T) {
	for _, long := range []time.Duration{2470 * time.Millisecond, 2520 * time.Millisecond, 2560 * time.Millisecond} {
		keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
			return episode{[]span{{apiOutage(c, nil), 0, 5 * sec}, {pause(c, c.nodes[0], nil), 0, long}}, 5 * sec}
		})
	}
}

// w2 has declared w3 dead, and sleeps through its return.
func TestMachineWakesWithAnOutdatedDeathNotice(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, hash: true}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[2:], false), 0, 20 * sec}, {pause(c, c.nodes[1], nil), 10 * sec, 70 * sec}}, 5 * sec}
	})
	for _, m := range run.Moves {
		if m.At >= run.Faults[1].Until && m.From == checker.Node(2) {
			t.Errorf("w3 loses %s at %s", run.Addresses[m.Address], m.At)
		}
	}
}

func TestNodesFinishSettlingTogether(t *testing.T) {
	run := keepsPromises(t, layout{workers: 5, hash: true}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[:2], false), 0, 8 * sec}}, 35 * sec}
	})
	moves := map[int]int{}
	for _, m := range run.Moves {
		if m.At > run.Faults[0].Until+5*sec {
			if moves[m.Address]++; moves[m.Address] > 1 {
				t.Errorf("%s moves again at %s", run.Addresses[m.Address], m.At)
			}
		}
	}
}

// The Service gets its pods back, and its home does not read that. One of two nodes never becomes
// Stale.
func TestHomeWithoutAPIServerIsPassedOver(t *testing.T) {
	keepsPromises(t, layout{workers: 2}, func(c *cluster) episode {
		scaled := c.endpointsOn(nil)
		return episode{spans: []span{{scaled, 0, 4 * sec}, {cutAPI(c, c.ownerOfLocal(), nil), 2 * sec, 45 * sec}}}
	})
}

// The ping of a Node without an announcer takes 3 s with this preset, and no join may wait for it.
func TestAnnouncerRestartsBesideNodesThatHaveNone(t *testing.T) {
	for _, away := range []time.Duration{8 * sec, 9 * sec, 10 * sec, 11 * sec} {
		staysPut(t, keepsPromises(t, layout{workers: 2, bystanders: 2, detection: config.WAN}, func(c *cluster) episode {
			return episode{[]span{{crash(c, c.nodes[0], nil), 0, away}}, 10 * sec}
		}))
	}
}

// w2 has received the leave messages of both others, but not the news of their return.
func TestLastAnnouncerIsCutOffWhileTheOthersRestart(t *testing.T) {
	keepsPromises(t, layout{workers: 3, noStandIns: true}, func(c *cluster) episode {
		return episode{spans: []span{
			{restart(c, c.nodes[0], nil), 0, 8 * sec}, {restart(c, c.nodes[2], nil), 0, 8 * sec}, {blockIP(c, c.nodes[1], nil), 4 * sec, 50 * sec},
		}}
	})
}

// No other node has w1's link names, so none can stand in. Its addresses must not come back at once.
func TestAnnouncerWithoutAStandInRestarts(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, bareLinks: true}, func(c *cluster) episode {
		return episode{[]span{{crash(c, c.nodes[0], nil), 0, 1900 * time.Millisecond}}, 10 * sec}
	})
	if i := slices.IndexFunc(run.Moves, func(m checker.Move) bool { return m.At > run.Faults[0].Until }); i >= 0 {
		t.Errorf("an address moves after the restart: %+v", run.Moves[i])
	}
}

// In w2's outdated view, it still has a pod when the former owner dies. In fact w3 has the only
// pod.
func TestNodeWithoutAPIServerAnnouncesByItsOldView(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, hash: true}, func(c *cluster) episode {
		owner, blind := c.nodesOfLocal()
		moves := c.endpointsOn(c.nodes[2:3])
		moves.end = func() {} // for good
		return episode{spans: []span{{cutAPI(c, blind, nil), 0, 60 * sec}, {moves, sec, 60 * sec}, {powerOff(c, owner, nil), 6 * sec, 60 * sec}}}
	})
	if seen := run.Samples[(run.Faults[0].From+25*sec)/checker.SampleInterval].Addresses[len(run.Addresses)-1].Views[0]; seen.Answers != checker.Node(2) {
		t.Errorf("after 25 s the answers are %b, want w3 alone", seen.Answers)
	}
}

// The stand-in stops before slow gossip has confirmed that the announcer is down.
func TestKubernetesIsKilledAmongFortyNodes(t *testing.T) {
	for _, onlyUDP := range []bool{false, true} {
		keepsPromises(t, layout{workers: 4, bystanders: slowGossipNodes - 4, onlyUDP: onlyUDP}, func(c *cluster) episode {
			return episode{[]span{{killKubernetes(c, c.ownerOfLocal(), nil), 0, 20 * sec}}, 5 * sec}
		})
	}
}
