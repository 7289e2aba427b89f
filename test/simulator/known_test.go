package simulator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/judge"
)

// The stories of the known faults. When one is mended, remove its exemption from package judge
// and its entry from test/promises, and let its story call keepsPromises.

const sec = time.Second

// keepsPromises plays an episode on a cluster at rest with six Services, and judges the run.
func keepsPromises(t *testing.T, l layout, plot func(*cluster) episode) (run *judge.Run) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(newCluster(t, l, 6))
		r.play(plot(r.cluster))
		r.finish()
		r.verdict()
		run = &r.run
	})
	return run
}

// stillFails is keepsPromises for an episode that must need the exemption of a known fault.
// The general one for overlapping faults does not count as a way around it.
func stillFails(t *testing.T, name string, l layout, plot func(*cluster) episode) {
	var broken error
	if findings := judge.Judge(keepsPromises(t, l, plot), name, "faults-overlap").Findings; len(findings) > 0 {
		broken = errors.New(findings[0].String())
	}
	promises.Known(name).MustStillFail(t, broken)
}

// ownerOfLocal returns the owner of the address whose Service has the policy Local.
func (c *cluster) ownerOfLocal() *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodeOf(c.clients[0].cache[c.addresses[len(c.addresses)-1]])
}

// w2 becomes the home of one of w1's addresses, and never reads that.
func TestDrainTowardsANodeWithoutAPIServer(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: []span{{cutAPI(c, c.nodes[1], nil), 0, 45 * sec}, {drain(c, c.nodes[0], nil), 2 * sec, 45 * sec}}}
	})
}

func TestPodLeavesAnOwnerWithoutAPIServer(t *testing.T) {
	stillFails(t, "missed-change", layout{workers: 3}, func(c *cluster) episode {
		local := c.services[len(c.services)-1]
		set := func(nodes []*node) func() { return func() { local.endpoints = nodes; c.putEndpoints(local) } }
		moves := fault{name: "the pod moves to w3", kind: judge.MoveEndpoints, hits: c.nodes, begin: set(c.nodes[2:]), end: set(local.endpoints)}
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

func TestAnnouncersRestartWhileOnePortIsInTheWrongVLAN(t *testing.T) {
	stillFails(t, "restart-forgets-link", layout{workers: 3, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{
			{crash(c, c.nodes[1], nil), 0, sec}, {crash(c, c.nodes[2], nil), 0, sec}, {serviceLinkDeaf(c, c.nodes[0], nil), 0, 30 * sec},
		}}
	})
}

// The node that loses the link also owns the address of the Service with the policy Local.
func TestManagementLinkDies(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true, ipv6: true}, func(c *cluster) episode {
		return episode{spans: []span{{managementLinkDown(c, c.ownerOfLocal(), nil), 0, 20 * sec}}}
	})
}

// Both nodes are minorities, so w2 takes no address that w1 answers for.
func TestOneOfTwoLosesItsManagementLink(t *testing.T) {
	stillFails(t, "management-link-of-two", layout{workers: 2, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{{managementLinkDown(c, c.nodes[0], nil), 0, 70 * sec}}}
	})
}

// The Services with the policy Cluster still answer through the node, which must not keep its hold.
func TestOwnerOfALocalAddressShutsDown(t *testing.T) {
	keepsPromises(t, layout{workers: 2}, func(c *cluster) episode {
		return episode{spans: c.reboot(c.ownerOfLocal(), nil, 0, 5*sec)}
	})
}

// The first client has learnt w2's MAC for all addresses, and no announcer is left that knows.
func TestPartitionHealsWhileOneSideHasNoAnnouncer(t *testing.T) {
	stillFails(t, "cache-outlives-partition", layout{workers: 2}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition(c.nodes[:1], false), 0, 15 * sec}, {crash(c, c.nodes[1], nil), 10 * sec, 40 * sec}}}
	})
}

// The second client is cut off with one node of six.
func TestLoneNodeFindsTheOthersDeadOneByOne(t *testing.T) {
	stillFails(t, "gossip-is-slower", layout{workers: 6}, func(c *cluster) episode {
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
	stillFails(t, "second-fault-ends-hold", layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: []span{{blockEcho(c, c.nodes[1], nil), 0, 20 * sec}, {crash(c, c.nodes[2], nil), 10 * sec, 20 * sec}}}
	})
}
