package checker

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// Durations from the manual that several exemptions use.
const (
	linkReturns      = 5 * time.Second  // until an interface with a carrier counts as up
	othersReturn     = 10 * time.Second // how long a node waits for the others after its carrier returns
	handOver         = 2 * time.Second  // how long an owner keeps responding while it waits for its successor
	reprobe          = 5 * time.Second  // between the ARP probes of a minority
	defend           = 10 * time.Second // between an owner's responses to another member's gratuitous ARP
	refresh          = time.Minute      // gratuitousRefresh
	unreachableAfter = 6 * time.Second  // until an interface that no other node can reach ranks last
	reachableAfter   = 30 * time.Second // until that interface recovers its rank
	staleAfter       = 30 * time.Second // until a node without an API server ranks lower

	// refreshWhileSplit replaces refresh while an announcer is missing.
	refreshWhileSplit = 10 * time.Second
	// searchInterval is how often announcers try to contact missing members.
	searchInterval = time.Second
	// atOnce is the longest gap between two faults that still count as simultaneous.
	atOnce = 10 * time.Second
	// lookout is the time from the first probe of a minority to the announcement that follows.
	lookout = 10 * time.Millisecond
	// probesTake is how long a node sends ARP probes before it considers an address free.
	probesTake = 300 * time.Millisecond
	// correctionTimeout is how soon an owner overrides the gratuitous ARP of a node that was cut off.
	correctionTimeout = 10 * time.Millisecond
	// passOverTimeout is the time for a node to detect and gossip that its watch is dead, plus the
	// time for the next candidate to probe.
	passOverTimeout = 15500 * time.Millisecond
	// watchReturns is how long an announcer may wait before it tries the API server again.
	watchReturns = 20 * time.Second
	// auditTimeout is how long a third node takes to cancel a stand-in (proxy ARP by another node)
	// whose replies do not arrive.
	auditTimeout = 5 * time.Second
	// failedRoundsSpan is the time from the first to the last of the failed probe rounds that end a
	// stand-in after 2.5 s.
	failedRoundsSpan = 2 * time.Second
	// baselineTimeout is how long a node takes to find that its probes through a running owner fail.
	// They can then no longer end a stand-in.
	baselineTimeout = 13500 * time.Millisecond

	// strandedAfter is how long nodes take to find that they reach neither their gateway nor the
	// API server.
	strandedAfter = 12 * time.Second

	// notForwardingPenalty is the longest time that a node ranks lower after it forwards again.
	notForwardingPenalty = 10*time.Minute + regroupTimeout

	// proxyClears is how long a node ranks lower after kube-proxy recovers: a healthy minute, plus
	// one polling interval before and after it.
	proxyClears = 70 * time.Second

	// regroupTimeout is how long announcers take to agree on the membership after a fault begins or
	// ends.
	regroupTimeout = 4 * time.Second

	// rootTimeout is how long an owner takes to become the address's home (assigned node). The
	// announcer writes nothing in its first 5 s. The controller then needs up to 3 s, plus a second
	// between reconcile passes.
	rootTimeout = 9 * time.Second
)

// exemptions are tried in this order, so a symptom is attributed to a known fault only if the
// manual does not allow it.
var exemptions = slices.Concat(admitted, admittedRoutes, knownFaults, knownRouteFaults)

// admitted lists the outages and moves that the manual allows.
var admitted = []exemption{
	{ // With quorum: majority, a minority withdraws. The first node to regain the quorum may take an
		// address and hand it over at once, without a move that the exemption hand-over could see.
		name: "no-quorum", page: "pkg/announcer/plan/README.md#partitions",
		allows: allowances{Unreachable: whileItLasts, Moved: whileItLasts, StaleCache: handOver, TwoMACs: SampleInterval}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			if o.symptom == Moved {
				return o.Quorum && f.disturbs() && o.within(o.regrouped(), func(p place) bool { return p.feelsMinority(o.move.From|o.move.To) != 0 })
			}
			return o.Quorum && f.disturbs() && o.within(o.detected(), func(p place) bool { return p.feelsMinority(p.candidates()) == p.candidates() })
		},
	},
	{ // Pings detect an unreachable node. Its addresses move once.
		name: "failover", page: "docs/performance.md#addresses-and-resources", slower: (*Cluster).slowerPing,
		allows: allowances{Unreachable: byPing, Moved: times(1)}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			return f.cutsOff() && o.touches(f) && o.undetected(f) && (o.symptom == Moved || o.echoDecides(f))
		},
	},
	{ // Gossip detects the failures that pings cannot.
		name: "detection-by-gossip", page: "docs/membership.md#failure-detection", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: byGossip, BothSides: byGossip}, after: byGossip,
		covers: outage.awaitsGossip,
	},
	{ // The address fails over to a node that is also down, which takes a second detection.
		name: "successor-fails-too", page: "docs/membership.md#failure-detection", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: byGossip, Moved: times(2)}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			if o.symptom == Moved {
				return f.cutsOff() && f.Hits.Len() > 1 && o.touches(f) && !o.over(f) && !o.began(f, o.regrouped())
			}
			return f.disturbs() && f.Hits.Meets(o.Workers&^o.holders) && o.undetected(f) &&
				o.lately(o.detected(), func(first Fault) bool { return first != f && (o.touches(first) || first.affects.Meets(f.Hits)) })
		},
	},
	{ // A new announcer waits 2 s for contact with another. Then it probes, as a minority does.
		name: "announcer-starts-alone", page: "pkg/announcer/health/detector/README.md#stand-ins",
		allows: allowances{Unreachable: 3 * time.Second}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			return f.endsProcess() && o.over(f) && f.Hits.Meets(o.candidates()) && (o.candidates() == f.Hits || o.at()-o.lasted() < f.Until-o.detected() ||
				o.within(o.regrouped(), func(p place) bool { return !o.candidates().Meets(p.now().Running) }))
		},
	},
	{ // A minority does not take an address for which another host responds, and probes again every 5 s.
		name: "minority-probes", page: "pkg/announcer/plan/README.md#partitions", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: reprobe}, after: reprobe,
		covers: func(o outage, f Fault) bool {
			return f.disturbs() && o.within(reprobe, func(p place) bool {
				answering := p.view().Speakers & p.side() & p.now().OnLAN
				return answering != 0 && f.affects.Meets(p.inMinority(o.candidates())) && p.apart(answering|p.inMinority(o.candidates()))
			})
		},
	},
	{ // A node whose carrier returns probes before it announces.
		name: "link-returns", page: "pkg/announcer/takeover/README.md#when-a-link-returns",
		allows: allowances{Unreachable: probesTake}, after: time.Second,
		covers: func(o outage, f Fault) bool { return f.takesCarrier() && o.over(f) && o.hitsCandidate(f) },
	},
	{ // Such a node leaves an address to its former owner, whose port may come up later.
		name: "others-return", page: "pkg/announcer/takeover/README.md#when-a-link-returns",
		allows: allowances{Unreachable: othersReturn}, after: othersReturn + time.Second,
		covers: func(o outage, f Fault) bool {
			return (f.takesCarrier() || o.sleptThrough(f, Fault.takesCarrier)) && o.over(f) && f.Hits.Meets(o.candidates()) && o.formerOwnerIsOut(f)
		},
	},
	{ // A node whose announcer is down loses its addresses within 3 s if it dies or stops forwarding.
		name: "kubernetes-dies", page: "docs/reference/failover.md#when-an-address-moves", slower: (*Cluster).slowerPreset,
		allows: allowances{Unreachable: 3 * time.Second, Moved: times(1)}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			return o.touches(f) && f.is(KubernetesDies, Shutdown)
		},
	},
	{ // After the loss of a management interface, gossip must first detect that the announcer is unreachable.
		name: "management-link-dies", page: "pkg/cloudprovider/deadnode/README.md#dead-nodes", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: promises.DeadManagementLink.Figure, Moved: times(1)}, after: byGossip,
		covers: func(o outage, f Fault) bool { return o.touches(f) && f.is(ManagementLinkDown) },
	},
	{ // An interface that two nodes can no longer reach ranks last after 6 s.
		name: "link-unheard", page: "pkg/announcer/health/healthcheck/README.md#checks-between-nodes", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: unreachableAfter, Moved: times(1)}, after: unreachableAfter,
		covers: func(o outage, f Fault) bool {
			return f.is(ServiceLinkDeaf) && (o.touches(f) || o.symptom == Unreachable && o.hitsCandidate(f))
		},
	},
	{ // A node reads its own sysctls.
		name: "forwarding-off", page: "docs/reference/failover.md#a-node-that-does-not-forward",
		allows: allowances{Unreachable: promises.SysctlStopsForwarding.Figure, Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool { return f.is(ForwardingOff) && o.touches(f) },
	},
	{ // The only other candidate may still be NotForwarding, and so is no healthier.
		name: "no-healthier-node", page: "docs/failover.md#when-a-node-is-up-but-does-not-forward",
		allows: allowances{Unreachable: whileItLasts},
		covers: func(o outage, f Fault) bool {
			reported := func(other Fault) bool { return other.is(DropForwarded) && other.Hits == o.candidates() }
			return f.is(ForwardingOff) && o.touches(f) && o.lately(notForwardingPenalty, reported)
		},
	},
	{ // The TCP probes of two other nodes fail through the owner.
		name: "not-forwarding", page: "docs/reference/failover.md#a-node-that-does-not-forward",
		allows: allowances{Unreachable: promises.OwnerStopsForwarding.Figure, Moved: times(1)}, after: regroupTimeout, long: true,
		covers: func(o outage, f Fault) bool { return f.is(DropForwarded) && o.touches(f) && o.ownedBefore(f) },
	},
	{ // Detection takes longer if no probe has ever succeeded through the owner.
		name: "never-forwarded", page: "docs/reference/failover.md#a-node-that-does-not-forward",
		allows: allowances{Unreachable: promises.NewOwnerDoesNotForward.Figure, Moved: times(1)}, after: regroupTimeout, long: true,
		covers: func(o outage, f Fault) bool { return f.is(DropForwarded) && o.touches(f) && !o.ownedBefore(f) },
	},
	{ // With the policy Local the address follows the pods, at the start and at the end of the fault.
		name: "pod-goes", page: "docs/reference/failover.md#when-an-address-moves",
		allows: allowances{Unreachable: 2 * SampleInterval, Moved: times(2)}, after: time.Second,
		covers: func(o outage, f Fault) bool { return f.is(MoveEndpoints) && o.state().Local },
	},
	{ // An announcer is down, and no node can stand in or the stand-in has expired.
		name: "no-stand-in", page: "pkg/announcer/health/detector/README.md#stand-ins",
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			return f.endsAnnouncer() && o.touches(f) && (!o.held(f) || o.BareLinks || o.Inspection)
		},
	},
	{ // A stand-in ends if no Service responds through the owner, even if none responds through other nodes.
		name: "stand-in-reaches-no-service", page: "pkg/announcer/health/detector/README.md#stand-ins",
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			return f.endsAnnouncer() && f.Hits == o.move.From && o.standInProbesFailed(f)
		},
	},
	{ // A switch drops a stand-in's replies. A third node has to detect that.
		name: "arp-inspection", page: "pkg/announcer/health/detector/README.md#stand-ins", slower: (*Cluster).slowerGossip,
		allows: allowances{Unreachable: auditTimeout}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			return o.Inspection && o.StandIn > 0 && f.endsAnnouncer() && o.hitsCandidate(f)
		},
	},
	{ // A drained node hands its addresses over, and loses no request.
		name: "planned-move", page: "docs/reference/failover.md#when-an-address-moves",
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			return f.is(Drain, Taint) && (o.touches(f) || f.is(Drain) && f.Hits == o.before(f).state().Home)
		},
	},
	{ // A node ranks lower after 30 s without an API server, if it rejoins without one, or after a minute of NetworkUnavailable.
		name: "node-unfit", page: "docs/reference/failover.md#when-an-address-moves",
		allows: allowances{Moved: times(1)}, after: 10 * time.Second,
		covers: func(o outage, f Fault) bool {
			rejoins := o.lately(othersReturn+o.regrouped(), func(cut Fault) bool { return cut != f && cut.cutsOff() && cut.Hits.Meets(f.Hits) })
			return o.touches(f) && (f.cutsAPI() && o.began(f, staleAfter) || f.is(CutAPI) && rejoins ||
				f.is(NoNetwork) && (o.began(f, time.Minute) || !o.before(f).view().Answers.Meets(f.Hits)))
		},
	},
	{ // A node ranks lower once kube-proxy has been unhealthy for 15 s, until it has been healthy for a minute.
		name: "kube-proxy-unhealthy", page: "pkg/announcer/plan/README.md#the-rule",
		allows: allowances{Moved: times(2)}, after: proxyClears,
		covers: func(o outage, f Fault) bool {
			return f.is(ProxyUnhealthy) && o.touches(f) && o.began(f, 15*time.Second)
		},
	},
	{ // An address may go back to a preferred or healthier node, or if it has no new home yet: when the node returns, and when it has settled.
		name: "node-returns", page: "pkg/announcer/plan/README.md#limits-of-placement",
		allows: allowances{Moved: times(2)}, after: time.Hour,
		covers: func(o outage, f Fault) bool {
			return f.affects.Meets(o.move.To) && o.returns(f) && (o.prefersSuccessor() || o.leavesLastResort() || !o.rooted())
		},
	},
	{ // Without homes a node that has settled takes its addresses back, also if they have moved since it returned.
		name: "hash-takes-back", page: "docs/reference/failover.md#when-an-address-moves",
		allows: allowances{Moved: times(1)}, after: time.Hour,
		covers: func(o outage, f Fault) bool { return o.Hash && f.affects.Meets(o.move.To) && o.settled(f) },
	},
	{ // The former owner responds until it receives its successor's announcement. One sample may catch both.
		name: "hand-over", page: "docs/operations.md#reboot-a-node",
		allows: allowances{TwoMACs: SampleInterval, StaleCache: SampleInterval}, after: time.Hour, eachOutage: true,
		covers: func(o outage, _ Fault) bool { return o.moves(SampleInterval) > 0 },
	},
	{ // Of two owners, one in a minority yields within 2 s.
		name: "two-owners-meet", page: "pkg/announcer/plan/README.md#partitions", slower: (*Cluster).slowerGossip,
		allows: allowances{TwoMACs: 2 * time.Second, StaleCache: 2 * time.Second}, after: linkReturns + regroupTimeout,
		covers: func(o outage, f Fault) bool { return f.disturbs() && o.touches(f) },
	},
	{ // No majority has served the address during a partition, so its end decides who keeps it.
		name: "split-heals", page: "pkg/announcer/plan/README.md#partitions",
		allows: allowances{Moved: times(1)}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool { return o.healDecides(f) && !o.shortDeadUplink(f) },
	},
	{ // If neither of two owners is in a minority, both announce for up to 20 s.
		name: "dispute", page: "pkg/announcer/plan/README.md#partitions",
		allows: allowances{TwoMACs: 20 * time.Second, Moved: whileItLasts}, after: byGossip,
		covers: func(o outage, f Fault) bool {
			if o.symptom == Moved {
				return f.cutsGossip() && o.within(o.detected(), func(p place) bool { return p.apart(o.move.From | o.move.To) }) && o.bothAnswered()
			}
			return f.cutsGossip() && o.touches(f) && o.apart(o.view().Speakers) && o.inMinority(o.view().Speakers) == 0
		},
	},
	{ // The owner overrides another node's gratuitous ARP after 2 s, and at most every 10 s.
		name: "owner-repeats", page: "pkg/announcer/speaker/l2/README.md#frames",
		allows: allowances{StaleCache: handOver + defend}, after: handOver + defend,
		covers: func(o outage, f Fault) bool { return f.disturbs() && f.affects.Meets(o.holders) && o.rivalAnnounced() },
	},
	{ // A new owner is written after 10 s, and an announcer writes nothing in its first 5 s.
		name: "condition-lags", page: "docs/reference/timings.md#the-announced-condition", slower: (*Cluster).slowerPing,
		allows: allowances{WrongCondition: 15 * time.Second}, after: time.Hour, eachOutage: true,
		covers: outage.outdatesCondition,
	},
	{ // An announcer corrects another announcer's wrong condition within a minute.
		name: "condition-is-repaired", page: "docs/reference/timings.md#the-announced-condition",
		allows: allowances{WrongCondition: time.Minute}, after: time.Hour, eachOutage: true,
		covers: func(o outage, f Fault) bool {
			first := o.first()
			written := first.within(o.regrouped(), place.hasRivalWriters) || first.moves(time.Second) > 1 || first.overwritten()
			return written && o.outdatesCondition(f)
		},
	},
	{ // An interface stays Unheard until it has replied for 30 s.
		name: "unheard-clears", page: "pkg/announcer/health/healthcheck/README.md#checks-between-nodes",
		allows: allowances{WrongCondition: reachableAfter + unreachableAfter}, after: reachableAfter + unreachableAfter,
		covers: func(o outage, f Fault) bool { return f.is(ServiceLinkDeaf) && o.touches(f) && o.state().Unheard },
	},
	{ // The report of a conflict clears after two minutes.
		name: "conflict-clears", page: "docs/troubleshooting.md#address-conflict",
		allows: allowances{WrongCondition: 2 * time.Minute}, after: time.Hour, eachOutage: true,
		covers: func(o outage, f Fault) bool { return o.state().Conflict && o.outdatesCondition(f) },
	},
}
