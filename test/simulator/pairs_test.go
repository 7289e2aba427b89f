package simulator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// In these episodes, a fault coincides with another fault or with its aftermath.

// The partition heals just as the minority sends an announcement, after its probes.
func TestHealMeetsAnAnnouncement(t *testing.T) {
	for _, ipv6 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecorder(newCluster(t, layout{workers: 3, ipv6: ipv6}, 6))
			cut := r.partition(r.nodes[2:], false)
			var healed time.Duration
			heal := func(from, to *machine, frame []byte) bool {
				if _, _, announces := offer(frame); healed == 0 && announces && !unicast(frame) && from == r.nodes[2].machine && to == nil {
					healed = r.now()
					cut.end()
					r.transmit(0, clientLAN, frame, r.arrival())
				}
				return false
			}
			begin := cut.begin
			cut.begin = func() { begin(); time.AfterFunc(3*sec, func() { r.change(func() { r.wiring.drops = heal }) }) }
			r.play(episode{[]span{{cut, 0, 15 * sec}}, 5 * sec})
			r.finish()
			r.run.Faults[0].Until = healed
			if r.verdict().Uses[checker.Use{Exemption: "heal-meets-announcement", Symptom: checker.Moved}].Times == 0 {
				t.Error("no announcement has met the heal")
			}
		})
	}
}

// w2's death notice cannot reach w3 until the cut ends, and the others have never given w3 up.
func TestDeathNoticeOfOneMemberArrivesLate(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, secondLink: true}, func(c *cluster) episode {
		w2, w3 := c.nodes[1], c.nodes[2]
		deaf := c.receivesNoIP(w3)
		return episode{[]span{{deaf, 0, 985 * ms}, {c.cutTowards(w2, w3), 20 * ms, 50 * sec}}, 5 * sec}
	})
	if last := run.Moves[len(run.Moves)-1]; last.At >= run.Faults[1].Until && last.From == checker.Node(2) {
		t.Errorf("w3 loses %s at %s", run.Addresses[last.Address], last.At)
	}
}

// w1's link is recovering, and is still the only one that clients reach.
func TestLinkReturnsWhileTheOtherIsInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 2, controlPlanes: 3, hash: true, gateway: true, bareLinks: true}, func(c *cluster) episode {
		return episode{spans: []span{{serviceLinkDeaf(c, c.nodes[1], nil), 0, 30 * sec}, {unplug(c, c.nodes[0], nil), 12 * sec, 13 * sec}}}
	})
}

// w1 is reachable again, but for less than 30 s. Only w1 and w2 have pods of the last Service.
func TestWrongVLANMovesToTheNextPort(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{serviceLinkDeaf(c, c.nodes[0], nil), 0, 10 * sec}, {serviceLinkDeaf(c, c.nodes[1], nil), 21 * sec, 50 * sec}}}
	})
}

// Only w1 and w2 have pods of the last Service, and w1 is back first.
func TestNodeBootsWhileTheOwnersLinkRecovers(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{[]span{{powerOff(c, c.nodes[1], nil), 0, 32 * sec}, {unplug(c, c.nodes[0], nil), 15 * sec, 29 * sec}}, 5 * sec}
	})
}

// w1 takes w2's addresses while its frames reach no client, and no peer is left to report that.
func TestLinkIsLostWhileTheOtherIsInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 2, bareLinks: true}, func(c *cluster) episode {
		return episode{spans: []span{{serviceLinkDeaf(c, c.nodes[0], nil), 0, 35 * sec}, {serviceLinkDown(c, c.nodes[1], nil), 7 * sec, 70 * sec}}}
	})
}

// w1 alone could not determine whose interface is faulty.
func TestProbingPeerBootsWhileOnePortIsInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 3, bystanders: 2, secondLink: true, hash: true}, func(c *cluster) episode {
		return episode{spans: append(c.reboot(c.nodes[2], drain, 770*ms, 59910*ms), span{serviceLinkDeaf(c, c.nodes[1], nil), 26750 * ms, 80 * sec})}
	})
}

// The controller chooses new homes before it has read who took the addresses.
func TestNodeIsDrainedJustAfterItFailed(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition(c.nodes[2:], false), 0, 10 * sec}, {drain(c, c.nodes[2], nil), 470 * ms, 20 * sec}}}
	})
}

// The taint ends after w2 has reported the home as unsuitable, and before the controller has read
// that.
func TestHomeRecoversJustBeforeItIsReplaced(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{[]span{{taint(c, c.nodes[0], nil), 900 * ms, 1470 * ms}}, 5 * sec}
	})
	movesOnceAtMost(t, run, time.Hour)
}

// Two short outages of echo requests look like a firewall's rate limit.
func TestNodeDiesSoonAfterItsEchoHasFlapped(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		w2 := c.nodes[1]
		return episode{spans: []span{{blockEcho(c, w2, nil), 0, sec}, {blockEcho(c, w2, nil), 3 * sec, 4 * sec}, {powerOff(c, w2, nil), 20 * sec, 25 * sec}}}
	})
}

// w1 receives no packets, and withdraws. w2 has the only other pod of the last Service, and ranks
// low.
func TestOwnerLosesItsQuorumBesideAnUnfitNode(t *testing.T) {
	run := keepsPromises(t, layout{workers: 6, majority: true}, func(c *cluster) episode {
		w1 := c.nodes[0]
		deaf := c.receivesNoIP(w1)
		return episode{spans: []span{{proxyUnhealthy(c, c.nodes[1], nil), 0, 25 * sec}, {deaf, 40 * sec, 50 * sec}}}
	})
	if seen := run.Samples[(run.Faults[1].From+1500*ms)/checker.SampleInterval].Addresses[len(run.Addresses)-1].Views[0]; seen.Answers != checker.Node(1) {
		t.Errorf("after 1.5 s the answers are %b, want w2 alone", seen.Answers)
	}
}

// w1 would be the stand-in, but its replies do not reach clients.
func TestAnnouncerStallsWhileItsStandInIsInTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{serviceLinkDeaf(c, c.nodes[0], nil), 0, 32 * sec}, {stall(c, c.nodes[1], nil), 2300 * ms, 13300 * ms}}}
	})
}

// Only w1 and w2 have pods of the last Service. w1 has become its home when w2's carrier is back.
func TestLinkReturnsAfterItsSuccessorsHasGoneToo(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, secondLink: true}, func(c *cluster) episode {
		first, second := c.nodesOfLocal()
		return episode{spans: []span{{serviceLinkDown(c, first, nil), 0, 5 * sec}, {serviceLinkDown(c, second, nil), 3 * sec, 17 * sec}}}
	})
	if seen := run.Samples[(run.Faults[0].Until+sec)/checker.SampleInterval].Addresses[len(run.Addresses)-1].Views[0]; seen.Answers != run.Faults[0].Hits {
		t.Errorf("a second after the carrier is back the answers are %b, want %b", seen.Answers, run.Faults[0].Hits)
	}
}

// w4 gives up on w3 during a short partition and takes its address. Afterwards, w2 still treats w3
// as an owner whose announcer is down.
func TestKubernetesDiesDuringAShortPartition(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, majority: true, hash: true, gateway: true, inspection: true}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition([]*node{c.nodes[3], c.nodes[0]}, false), 0, 1145 * ms}, {killKubernetes(c, c.nodes[2], nil), 112 * ms, 12 * sec}}}
	})
	movesOnceAtMost(t, run, run.Faults[1].Until)
}

// w2 hands w1's address on to w3 just as w1 is back, and has not learnt of the failover.
func TestPartitionHealsDuringAHandOver(t *testing.T) {
	keepsPromises(t, layout{workers: 3, bystanders: 2, ipv6: true, gateway: true, drainOnCordon: true, detection: config.VM}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[:1], true), 0, 2338 * ms}, {cordon(c, c.nodes[1], nil), 1587 * ms, 10 * sec}}, 5 * sec}
	})
}

// w1 takes w2's addresses while its frames reach no client, and has no peer left to reveal that.
func TestLastNodeReturnsFromTheWrongVLAN(t *testing.T) {
	keepsPromises(t, layout{workers: 2, secondLink: true}, func(c *cluster) episode {
		return episode{spans: append(c.reboot(c.nodes[1], nil, 0, 90*sec), span{serviceLinkDeaf(c, c.nodes[0], nil), sec, 45 * sec})}
	})
}

// w4 misses w2's ping replies before it detects that it receives nothing at all. The others still
// stand in for w2.
func TestNodeGoesDeafDuringAHold(t *testing.T) {
	keepsPromises(t, layout{workers: 4, detection: config.Rapid}, func(c *cluster) episode {
		return episode{spans: []span{{crash(c, c.nodes[1], nil), 0, 15 * sec}, {c.receivesNoIP(c.nodes[3]), 4 * sec, 10 * sec}}}
	})
}

// w1's interface works again. The announcers that confirmed this go down before its 30 s of
// recovery are over.
func TestLinkRecoversWhileAllOtherAnnouncersAreAway(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{
			{serviceLinkDeaf(c, c.nodes[0], nil), 0, 10 * sec}, {powerOff(c, c.nodes[1], nil), 22 * sec, 80 * sec}, {powerOff(c, c.nodes[2], nil), 25 * sec, 80 * sec},
		}}
	})
}

// The pods move to w3 and w4. w3 does not learn of it, and w4 ranks low.
func TestOnlyAnUnfitNodeHasReadTheChange(t *testing.T) {
	keepsPromises(t, layout{workers: 4}, func(c *cluster) episode {
		return episode{spans: []span{
			{proxyUnhealthy(c, c.nodes[3], nil), 0, 20 * sec}, {cutAPI(c, c.nodes[2], nil), 35 * sec, 70 * sec}, {c.endpointsOn(c.nodes[2:]), 36 * sec, 70 * sec},
		}}
	})
}

// movesOnceAtMost fails if an address moves twice between the first fault and a time.
func movesOnceAtMost(t *testing.T, run *checker.Run, until time.Duration) {
	t.Helper()
	moves := map[int]int{}
	for _, m := range run.Moves {
		if m.At >= run.Faults[0].From && m.At < until {
			if moves[m.Address]++; moves[m.Address] > 1 {
				t.Errorf("%s moves again at %s", run.Addresses[m.Address], m.At)
			}
		}
	}
}

// The stand-ins for w1 leave its addresses to w2, which resumes without having detected that w1's
// announcer is down.
func TestStandInWakesFromAStall(t *testing.T) {
	run := keepsPromises(t, layout{workers: 5}, func(c *cluster) episode {
		return episode{spans: []span{{stall(c, c.nodes[1], nil), 0, 7 * sec}, {stall(c, c.nodes[0], nil), 3 * sec, 20 * sec}}}
	})
	answeredAfter(t, run, run.Faults[0].Until+400*ms)
}

// w3's taint leaves w1's side a majority for a moment. w2 serves the clients all along.
func TestTaintDuringAnEvenSplitTakesNoHome(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, controlPlanes: 3}, func(c *cluster) episode {
		far := []*node{c.nodes[0], c.nodes[3], c.nodes[5]}
		return episode{spans: []span{{c.partition(far, false), 0, 13 * sec}, {taint(c, c.nodes[2], nil), 9 * sec, 9400 * ms}}}
	})
	before, after := run.Samples[run.Faults[0].From/checker.SampleInterval], run.Samples[run.Faults[0].Until/checker.SampleInterval]
	for i, address := range run.Addresses {
		if was, is := before.Addresses[i].Home, after.Addresses[i].Home; was != run.Faults[1].Hits && is != was {
			t.Errorf("the home of %s has changed from %b to %b", address, was, is)
		}
	}
}

// All nodes have caught up on missed changes, so none is behind when the API server fails.
func TestAPIServerFailsJustAfterTheSwitch(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, noStandIns: true, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{switchOff(c, nil), 0, 68 * sec}, {apiOutage(c, nil), 69500 * ms, 118 * sec}}}
	})
	staysPut(t, run)
}

// Three of the four members that cp2 gossips to cannot pass on that it has lost w1.
func TestOwnerStallsWhileTwoOthersAreCutOff(t *testing.T) {
	keepsPromises(t, layout{workers: 2, controlPlanes: 3, noStandIns: true, hash: true, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition([]*node{c.nodes[2], c.nodes[4]}, false), 0, 7 * sec}, {stall(c, c.nodes[0], nil), 4 * sec, 13 * sec}}}
	})
}

// w3 has lost w1, so it cannot rule out a fault on its own side. But w2 reports that its own
// interface is down.
func TestManagementLinkDiesDuringAPartition(t *testing.T) {
	keepsPromises(t, layout{workers: 3, hash: true, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{{c.partition(c.nodes[:1], false), 0, 40 * sec}, {managementLinkDown(c, c.nodes[1], nil), 12 * sec, 43 * sec}}}
	})
}

// Only w1 and w2 have pods of the last Service, so w3 stands in. The new owner probes when it wakes.
func TestStandInWithoutAPodAnswersUntilTheOwnerDoes(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		owner, other := c.nodesOfLocal()
		return episode{spans: []span{{stall(c, other, nil), 0, 13400 * ms}, {taint(c, owner, nil), 13 * sec, 22 * sec}}}
	})
}

// w1 started during the partition, so it mistakes w2's MAC for a foreign host's.
func TestManagementLinkDiesBeforeTheNodeHasMetItsSuccessor(t *testing.T) {
	keepsPromises(t, layout{workers: 3, controlPlanes: 3, gateway: true, secondLink: true}, func(c *cluster) episode {
		return episode{spans: []span{
			{c.partition([]*node{c.nodes[1], c.nodes[4]}, false), 0, 33400 * ms},
			{powerOff(c, c.nodes[0], nil), 2 * sec, 13 * sec}, {managementLinkDown(c, c.nodes[0], nil), 33600 * ms, 75 * sec},
		}}
	})
}

// The other node has missed both the owner's machine and its announcer. Only the announcer is gone.
func TestAnnouncerCrashesWhileItsStandInIsCutOff(t *testing.T) {
	run := keepsPromises(t, layout{workers: 5}, func(c *cluster) episode {
		owner, other := c.nodesOfLocal()
		return episode{spans: []span{{c.partition([]*node{other}, false), 0, 1090 * ms}, {crash(c, owner, nil), 140 * ms, 4 * sec}}}
	})
	for _, m := range run.Moves {
		if m.At >= run.Faults[0].From && m.From == run.Faults[1].Hits {
			t.Errorf("%s leaves a machine that lives at %s", run.Addresses[m.Address], m.At)
		}
	}
}

// Two of four machines seem silent for a moment, as with heavy loss. So gossip has to decide.
func TestNodeIsCutOffWhileAnotherMissesEchoRequests(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, gateway: true}, func(c *cluster) episode {
		return episode{spans: []span{{blockEcho(c, c.nodes[0], nil), 0, 200 * ms}, {c.partition(c.nodes[2:3], false), 50 * ms, 10 * sec}}}
	})
	answeredAfter(t, run, run.Faults[1].From+2*sec)
}

// In each split the two sides overwrite each other's conditions. That is no fight with another writer.
func TestConditionIsRepairedAfterEachOfManySplits(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, hash: true}, func(c *cluster) (e episode) {
		for from := time.Duration(0); from < 5*time.Minute; from += time.Minute {
			e.spans = append(e.spans, span{c.partition(c.nodes[2:], false), from, from + 25*sec})
		}
		e.rest = 20 * sec
		return e
	})
	for _, f := range run.Faults {
		for i, a := range run.Samples[(f.Until+15*sec)/checker.SampleInterval].Addresses {
			if a.Named != a.Views[0].Answers {
				t.Errorf("at %s, the condition of %s still names another node", f.Until+15*sec, run.Addresses[i])
			}
		}
	}
}

// w2 and w5 get no ping replies, although they still gossip with each other. A firewall could
// explain that.
func TestMinorityWithoutEchoRepliesCondemnsNobody(t *testing.T) {
	for _, cut := range []time.Duration{9 * sec, 10 * sec} {
		run := keepsPromises(t, layout{workers: 5, noStandIns: true, detection: config.LAN}, func(c *cluster) episode {
			far := []*node{c.nodes[1], c.nodes[4]}
			return episode{[]span{{c.partition(far, false), 0, cut}, {blockEcho(c, far[0], nil), 500 * ms, 30 * sec}}, 5 * sec}
		})
		for _, m := range run.Moves {
			if m.At >= run.Faults[0].From && m.From != 0 && !m.From.Meets(run.Faults[0].Hits) {
				t.Errorf("after a cut of %s, %s leaves the majority at %s", cut, run.Addresses[m.Address], m.At)
			}
		}
	}
}

// The pods come back while w1 has no API server and w2 is off. Nobody can pass w1 over until w2 has
// read that.
func TestChangeIsReadOnlyWhenAnotherNodeHasBooted(t *testing.T) {
	keepsPromises(t, layout{workers: 2, hash: true}, func(c *cluster) episode {
		owner, other := c.nodesOfLocal()
		return episode{[]span{{c.endpointsOn(nil), 0, 12 * sec}, {cutAPI(c, owner, nil), 2 * sec, 100 * sec}, {powerOff(c, other, nil), 10 * sec, 70 * sec}}, 20 * sec}
	})
}

// The only node misses the return of the pods, and then the API server is down for all.
func TestOnlyNodeMissesAChangeTwice(t *testing.T) {
	keepsPromises(t, layout{workers: 1}, func(c *cluster) episode {
		return episode{[]span{{c.endpointsOn(nil), 0, 12 * sec}, {cutAPI(c, c.nodes[0], nil), 5 * sec, 29 * sec}, {apiOutage(c, nil), 29200 * ms, 60 * sec}}, 20 * sec}
	})
}

// The loss of w4 leaves the others a minority, so they send it no death notice. It is back at once.
func TestQuorumReturnsWithANodeThatWasUnpluggedForAMoment(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, majority: true}, func(c *cluster) episode {
		return episode{spans: []span{{powerOff(c, c.nodes[1], nil), 0, 20 * sec}, {unplug(c, c.nodes[3], nil), 5 * sec, 5400 * ms}}}
	})
	answeredAfter(t, run, run.Faults[1].Until+2*sec)
}

// A new announcer mistakes a node whose gossip is blocked for a foreign host. That node then wins
// the address.
func TestConflictEndsWhenTheOtherNodeBecomesTheOwner(t *testing.T) {
	run := keepsPromises(t, layout{workers: 4, noStandIns: true, bareLinks: true}, func(c *cluster) episode {
		owner, other := c.nodesOfLocal()
		return episode{[]span{{restart(c, other, nil), 0, 6 * sec}, {blockIP(c, owner, nil), 2 * sec, 20 * sec}}, 10 * sec}
	})
	conflict := func(at time.Duration) bool {
		return run.Samples[at/checker.SampleInterval].Addresses[len(run.Addresses)-1].Conflict
	}
	if healed := run.Faults[1].Until; !conflict(healed) || conflict(healed+2*sec) {
		t.Errorf("a conflict is reported at the heal: %t, and 2 s later: %t", conflict(healed), conflict(healed+2*sec))
	}
}

// The first node has seen the second one serve, long after its own cable failed. So it was not the
// switch.
func TestCableIsBackJustAfterTheNextOneFails(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, hash: true, secondLink: true}, func(c *cluster) episode {
		owner, other := c.nodesOfLocal()
		return episode{[]span{{serviceLinkDown(c, other, nil), 0, 14 * sec}, {serviceLinkDown(c, owner, nil), 13500 * ms, 30 * sec}}, 10 * sec}
	})
	answeredAfter(t, run, run.Faults[0].Until+sec)
}

// The outage ends for w3 a little later than for the others. They had no API server either when it
// rejoined.
func TestNodeRejoinsShortlyBeforeTheAPIServerIsBack(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		w3 := c.nodes[2]
		return episode{[]span{{apiOutage(c, nil), 0, 55 * sec}, {blockGossip(c, w3, nil), 40 * sec, 50 * sec}, {cutAPI(c, w3, nil), 45 * sec, 59 * sec}}, 10 * sec}
	})
	staysPut(t, run)
}

// w1 receives gossip from the resumed w2, and has a quorum until it detects that its own packets
// are lost. w3 may have yielded to it by then, and notices the withdrawal with its next probe.
// pkg/announcer/plan/README.md allows 5 s for that.
func TestNodeThatNobodyHearsRegainsItsQuorumForAMoment(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, majority: true, gateway: true}, func(c *cluster) episode {
		return episode{[]span{{pause(c, c.nodes[1], nil), 0, 52 * sec}, {c.sendsNoIP(c.nodes[0]), 40 * sec, 75 * sec}}, 5 * sec}
	})
	for i, address := range run.Addresses {
		var outage, longest time.Duration
		for _, sample := range run.Samples[run.Faults[0].Until/checker.SampleInterval:] {
			if outage += checker.SampleInterval; sample.Addresses[i].Views[0].Answers != 0 {
				outage = 0
			}
			longest = max(longest, outage)
		}
		if longest > 5*sec+checker.SampleInterval {
			t.Errorf("%s is unreachable for %s after w2 has woken up", address, longest)
		}
	}
}

// At first the cut looks like a firewall to w2 and w5. If they assumed that only the announcers
// behind it were down, they would have a quorum.
func TestMinorityLosesItsEchoRepliesJustAfterTheCut(t *testing.T) {
	keepsPromises(t, layout{workers: 5, majority: true, bareLinks: true}, func(c *cluster) episode {
		far := []*node{c.nodes[1], c.nodes[4]}
		return episode{[]span{{c.partition(far, true), 0, 30 * sec}, {blockEcho(c, far[0], nil), 600 * ms, 35 * sec}}, 5 * sec}
	})
}

// The control plane is not selected, so two of the three workers are the majority without it.
func TestUnselectedAnnouncersDoNotOutvoteTheWorkers(t *testing.T) {
	run := keepsPromises(t, layout{workers: 3, controlPlanes: 3, bystanders: 2, majority: true}, func(c *cluster) episode {
		return episode{[]span{{c.partition(c.nodes[1:3], false), 0, 15 * sec}}, 5 * sec}
	})
	at := run.Faults[0].From + 10*sec
	for i, address := range run.Samples[at/checker.SampleInterval].Addresses {
		if address.Views[0].Answers != 0 || address.Views[1].Answers == 0 {
			t.Errorf("at %s, want only the two workers to answer for %s: %+v", at, run.Addresses[i], address.Views)
		}
	}
}

// w1 has had no echo replies since it rejoined, so gossip has to find the next cut.
func TestNodeIsCutOffAgainAsItRegainsItsQuorum(t *testing.T) {
	run := keepsPromises(t, layout{workers: 2, controlPlanes: 3, majority: true, hash: true}, func(c *cluster) episode {
		w1, cp2 := c.nodes[0], c.nodes[3]
		return episode{[]span{
			{blockIP(c, w1, nil), 0, 20 * sec},
			{c.partition([]*node{w1, cp2}, false), 21020 * ms, 35 * sec}, {powerOff(c, cp2, nil), 21200 * ms, 22400 * ms},
		}, 5 * sec}
	})
	at := run.Faults[1].From + 6*sec
	for i, address := range run.Samples[at/checker.SampleInterval].Addresses {
		if address.Views[1].Answers != 0 {
			t.Errorf("the minority still answers for %s at %s", run.Addresses[i], at)
		}
	}
}

// answeredAfter checks that all addresses are answered at a time.
func answeredAfter(t *testing.T, run *checker.Run, at time.Duration) {
	t.Helper()
	for i, address := range run.Samples[at/checker.SampleInterval].Addresses {
		if address.Views[0].Answers == 0 {
			t.Errorf("nobody answers for %s at %s", run.Addresses[i], at)
		}
	}
}

// The owner of the Local Service is repaired, but stays NotForwarding. It is the last resort while
// the other node with a pod is cut off, and hands the address back when that node returns.
func TestNodeReportedAsFailingIsALastResort(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		reported, other := c.nodesOfLocal()
		return episode{spans: []span{
			{dropForwarded(c, reported, nil), 0, 20 * sec},
			{c.partition([]*node{other}, false), 90 * sec, 115 * sec},
		}, rest: 10 * sec}
	})
}

// The stand-in's probes have worked until just now, so their failure ends the stand-in.
func TestAnnouncerStopsJustAfterAllServicesFail(t *testing.T) {
	plot := func(c *cluster) episode {
		return episode{spans: []span{{brokenEverywhere(c, nil), 0, 12 * sec}, {restart(c, c.ownerOfLocal(), nil), sec, 10 * sec}}}
	}
	recorded(t, layout{workers: 5}, plot, func(r *recorder) {
		if r.verdict().Uses[checker.Use{Exemption: "stand-in-reaches-no-service", Symptom: checker.Moved}].Times == 0 {
			r.t.Error("no stand-in has ended")
		}
	})
}

// The pods drop only the nodes' probes, which the record does not show. To the checker, this is an
// announcer that ends each stand-in without a reason.
func TestCheckerFindsAStandInThatAlwaysEnds(t *testing.T) {
	plot := func(c *cluster) episode {
		c.change(func() { c.wiring.podsDrop = func(*machine) bool { return true } })
		return episode{spans: []span{{restart(c, c.ownerOfLocal(), nil), sec, 10 * sec}}}
	}
	recorded(t, layout{workers: 5}, plot, func(r *recorder) {
		findings := r.check().Unknown()
		if len(findings) == 0 || findings[0].Symptom != checker.Moved || r.run.Bug(findings[0]) == "" {
			r.t.Errorf("the findings are %v, want a move that counts as a bug", findings)
		}
	})
}
