package checker

import (
	"slices"
	"time"
)

// knownFaults has the bounds of the known faults in test/promises that can be recognized from a Run
// alone. Unlimited entries come first, so that their symptoms use up no other allowance.
var knownFaults = []exemption{
	{ // An unreachable interface keeps its rank if too few nodes can report it.
		name: "link-unheard-without-witnesses", known: true,
		allows: allowances{Unreachable: whileItLasts, WrongCondition: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return f.is(ServiceLinkDeaf) && o.hitsCandidate(f) && o.within(unreachableAfter+o.slowerGossip(), func(p place) bool { return !p.hasProbingPeers(f.Hits) })
		},
	},
	{ // An owner drops what it should forward, and the evidence for a move is incomplete.
		name: "not-forwarding-without-witnesses", known: true,
		allows: allowances{Unreachable: whileItLasts},
		covers: func(o outage, f Fault) bool { return f.is(DropForwarded) && o.touches(f) && o.lacksEvidence(f) },
	},
	{ // All other announcers started after the fault began, so none has ever reached the interface.
		name: "link-never-heard", known: true,
		allows: allowances{Unreachable: whileItLasts, WrongCondition: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return f.is(ServiceLinkDeaf) && o.hitsCandidate(f) && o.now().Running&^f.Hits&^o.startedDuring(f) == 0
		},
	},
	{ // A switch drops a stand-in's answers, and no third node can notice that.
		name: "arp-inspection-without-witness", known: true,
		allows: allowances{Unreachable: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return o.Inspection && o.StandIn > 0 && f.endsAnnouncer() && o.hitsCandidate(f) && !o.began(f, o.StandIn+o.regrouped()) &&
				o.within(o.regrouped(), func(p place) bool { return !p.hasThirdNode(f.Hits) })
		},
	},
	{ // On interfaces without IPs, announcers that have never gossiped do not yield to each other.
		name: "strangers", known: true,
		allows: allowances{TwoMACs: whileItLasts, Moved: whileItLasts, StaleCache: whileItLasts}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			return o.BareLinks && f.cutsGossip() && o.neverMet(o.holders|o.move.To)
		},
	},
	{ // A Node without an announcer looks the same as a Node across a partition.
		name: "tie-without-announcers", known: true,
		allows: allowances{Moved: times(1), Unreachable: whileItLasts, WrongCondition: whileItLasts}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			if o.symptom == Moved {
				return f.disturbs() && o.over(f) && o.within(o.regrouped(), place.losesTie)
			}
			return o.Quorum && f.disturbs() && o.within(o.detected(), place.losesTie)
		},
	},
	{ // Once Nodes are not Ready, a smaller side with the API server announces too.
		name: "smaller-side-counts-anew", known: true,
		allows: allowances{BothSides: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return f.is(Partition) && o.within(o.detected(), func(p place) bool { return p.now().NotReady != 0 })
		},
	},
	{ // A node without an API server misses a change, and no other that could serve the address has read it.
		name: "nobody-has-read-it", known: true,
		allows: allowances{Unreachable: whileItLasts}, after: watchReturns,
		covers: func(o outage, f Fault) bool {
			return f.cutsAPI() && o.within(regroupTimeout, func(p place) bool {
				informed := p.candidates() &^ p.uninformed(o.holders) & p.now().API
				return p.uninformed(o.holders) != 0 && informed == 0
			})
		},
	},
	{ // Once another candidate has read the change, the others skip the outdated node, or it yields.
		name: "missed-change", known: true,
		allows: allowances{Unreachable: passOverTimeout, TwoMACs: handOver, StaleCache: handOver, Moved: times(2)}, after: watchReturns,
		covers: outage.missedChange,
	},
	{ // Gossip alone finds several lost announcers one after the other.
		name: "gossip-without-echo", known: true, slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: 3 * time.Second, BothSides: 3 * time.Second, TwoMACs: 2 * time.Second}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			noEcho := o.lately(o.regrouped(), func(other Fault) bool { return other.is(BlockEcho) })
			return noEcho && f.cutsOff() && o.touches(f) && o.undetected(f)
		},
	},
	{ // An announcer that resumes after a stall must first detect any faults that happened meanwhile.
		name: "announcer-wakes", known: true, slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: byGossip}, after: byGossip,
		covers: func(o outage, f Fault) bool { return o.sleptThrough(f, Fault.disturbs) },
	},
	{ // A node has declared another dead, and is paused while that one returns. It sends the death notice when it wakes.
		name: "late-death-notice", known: true,
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			healedMeanwhile := func(cut Fault) bool {
				separated := cut.is(Partition) && cut.Hits.Meets(o.move.From) && !cut.Hits.Meets(f.Hits)
				return separated && cut.From < f.From && f.From < cut.Until && cut.Until < f.Until
			}
			return f.is(Pause) && o.over(f) && slices.ContainsFunc(o.Faults, healedMeanwhile)
		},
	},
	{ // Two announcers have gossiped through a third, which stalls. They suspect each other first, even if their cut then heals.
		name: "relay-stalls", known: true, slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: time.Second}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			relayStalled := func(stall Fault) bool {
				duringCut := f.From <= stall.From && stall.From < f.Until
				return stall.is(Stall) && duringCut && o.touches(stall) && !o.began(stall, o.regrouped())
			}
			return f.is(BlockIP) && f.Hits.Len() == 2 && f.Hits == o.now().Running && o.lately(0, relayStalled)
		},
	},
	{ // A majority behind a dead uplink has not detected that yet, and considers the other nodes dead.
		name: "short-dead-uplink", known: true,
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool { return o.healDecides(f) && o.shortDeadUplink(f) },
	},
	{ // A partition heals between the last probe of a minority and its announcement. The owner corrects that at once.
		name: "heal-meets-announcement", known: true,
		allows: allowances{Moved: times(2)}, after: 2 * SampleInterval,
		covers: func(o outage, f Fault) bool {
			return f.is(Partition) && slices.ContainsFunc(o.Moves, func(away Move) bool {
				back := func(m Move) bool {
					return m.Address == o.address && m.To == away.From && m.At >= away.At && m.At <= away.At+correctionTimeout
				}
				return away.Address == o.address && away.At >= f.Until && away.At <= f.Until+lookout &&
					(o.move == away || back(o.move)) && slices.ContainsFunc(o.Moves, back)
			})
		},
	},
	{ // Clients or their owner were cut off, and have missed a move that a second fault caused. Owners announce every 10 s then.
		name: "clients-were-cut-off", known: true,
		allows: allowances{StaleCache: refreshWhileSplit, Moved: times(1)}, after: refreshWhileSplit + regroupTimeout,
		covers: func(o outage, f Fault) bool {
			if o.symptom == Moved {
				return f.is(ServiceLinkDeaf) && f.Hits == o.move.To && o.over(f) && o.meetsAnother(f)
			}
			return f.is(Partition, ServiceLinkDeaf, Pause, Stall) && o.touches(f) && o.meetsAnother(f)
		},
	},
	{ // A node that lost its management interface considers another node dead. It returns while that node has a stand-in, and cancels the stand-in for all members.
		name: "stand-in-ends-early", known: true,
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			returnedMeanwhile := func(cut Fault) bool {
				return cut.is(ManagementLinkDown) && !cut.Hits.Meets(f.Hits) && cut.Until > f.From && o.over(cut)
			}
			return o.OnlyUDP && f.endsAnnouncer() && f.Hits == o.move.From && o.lately(o.StandIn, returnedMeanwhile)
		},
	},
	{ // Members can disagree for a moment when three faults come at once.
		name: "three-faults", known: true, slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: 3 * time.Second, TwoMACs: 3 * time.Second, StaleCache: 3 * time.Second, WrongCondition: 10 * time.Second, Moved: times(3)}, after: atOnce,
		covers: func(o outage, f Fault) bool {
			return (o.touches(f) || f.affects.Meets(o.holders|o.move.To)) && o.amongThree(f)
		},
	},
}

// losesTie reports whether a candidate gossips with half of the workers, and is in a minority only
// because of Nodes without an announcer.
func (p place) losesTie() bool {
	for i := range p.candidates().all {
		met := p.now().Gossip[i]&p.now().Running | Node(i)
		tie := 2*(met&p.Workers).Len() == p.Workers.Len()
		outvoted := 2*met.Len() <= p.Announcers.Len()+p.Bystanders
		if tie && outvoted && p.inMajority(Node(i)) {
			return true
		}
	}
	return false
}
