package takeover

import (
	"fmt"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A Row is one rule of the decision table: a guard, and the action to take if the guard matches.
type Row struct {
	Name   string // shown on the debug page and by explain; changing it is an API change
	Action plan.Action
	Why    string // explanation for users

	fits func(*address) bool

	// until returns the row's deadline, at which another step is due. It may be nil even if the row
	// expires: FormerOwnerMayReturn ends at the outage's deadline (see State.Next), and
	// KubeProxyPending at the new address's deadline (see address.addOrder).
	until func(*address) time.Time
}

// table is the decision table that determines this node's action for an address. The first matching
// row applies, so a guard need not exclude the cases of earlier rows.
var table = []*Row{
	// This node must not announce the address.
	{
		Name: "CannotServe", Action: plan.Silent,
		Why:  "the address has no owner, or this node cannot serve it",
		fits: (*address).cannotServe,
	},
	{
		Name: "NoCarrier", Action: plan.Silent,
		Why:  "this node's interface for the address has no carrier",
		fits: (*address).lacksCarrier,
	},
	{
		Name: "Restarting", Action: plan.Yield,
		Why:  "this announcer is restarting, and other nodes stand in for it",
		fits: (*address).restarts,
	},
	{
		Name: "OtherOwner", Action: plan.Yield,
		Why:  "another node is elected to announce the address",
		fits: (*address).belongsToOther,
	},

	// This node will announce the address, but not yet.
	{
		Name: "FormerOwnerMayReturn", Action: plan.Wait,
		Why:  "this node's carrier has just returned, and the former owner gets " + inSeconds(othersReturnTimeout) + " to come back too",
		fits: (*address).waitsForFormerOwner,
	},
	{
		Name: "HomeIsChanging", Action: plan.Yield,
		Why:  "the controller is about to make the former owner the home, so the address stays there for up to " + inSeconds(homeChangeTimeout),
		fits: (*address).homeIsChanging, until: (*address).homeChangeDeadline,
	},
	kubeProxyPending,

	// This node does proxy ARP for an owner whose announcer is down.
	{
		Name: "UnsureStandIn", Action: plan.ProbeAlwaysAndStandIn,
		Why:  "the owner's announcer is down, but this node may have missed a move while it was cut off",
		fits: (*address).mayStandInForWrongOwner,
	},
	{
		Name: "StandIn", Action: plan.StandIn,
		Why:  "the owner's announcer is down, and its node still serves the address",
		fits: (*address).standsIn,
	},

	// This node announces the address only if no other node replies to a probe.
	{
		Name: "MayBeCutOff", Action: plan.ProbeAlways,
		Why:  "this node may be cut off from other announcers, and one of them may have the address",
		fits: (*address).mayBeCutOff,
	},
	{
		Name: "OwnAddressAfterOutage", Action: plan.ProbeThenAnswer,
		Why:  "this node had the address when it lost its carrier, and another node may have taken it since",
		fits: (*address).isOwnOnRecoveringLink,
	},
	{
		Name: "FormerOwnerMayDisagree", Action: plan.ProbeThenAnswer,
		Why:  "the former owner can still serve the address, and has not confirmed the move",
		fits: (*address).formerOwnerMayDisagree, until: (*address).digestsDue,
	},
	{
		Name: "HomeMayBeOutdated", Action: plan.ProbeThenAnswer,
		Why:  "the address may have a new home that this node has not read yet",
		fits: (*address).homeMayBeOutdated, until: (*address).digestsDue,
	},
	{
		Name: "JustRejoined", Action: plan.ProbeThenAnswer,
		Why:  "this node or another one has just rejoined, so the nodes may not agree yet",
		fits: (*address).wonWhileRejoining, until: (*address).digestsDue,
	},

	// This node announces the address immediately.
	{
		Name: "Elected", Action: plan.Answer,
		Why:  "this node is the owner",
		fits: func(*address) bool { return true },
	},
}

// kubeProxyPending is the only wait that is hidden from other nodes; see countsInDigest.
var kubeProxyPending = &Row{
	Name: "KubeProxyPending", Action: plan.Wait,
	Why:  "the address is new, and kube-proxy may not have its rules yet (" + inSeconds(probeTimeout) + " at most)",
	fits: (*address).isNew,
}

// inSeconds formats d in the style of the manual, such as "1.5 s".
func inSeconds(d time.Duration) string { return fmt.Sprintf("%g s", d.Seconds()) }

// row returns the first row of the decision table whose guard matches the address.
func (a *address) row() *Row {
	return table[slices.IndexFunc(table, func(r *Row) bool { return r.fits(a) })]
}

// The guards follow in the order of the decision table.

func (a *address) cannotServe() bool { return len(a.links) == 0 }

// lacksCarrier reports whether all of this node's interfaces for the address have lost their
// carrier. The speaker then drops the address, so that it starts with probes when the carrier
// returns.
func (a *address) lacksCarrier() bool { return a.outage != nil && !a.outage.hasCarrier() }

// restarts reports whether this announcer is exiting while its node keeps its addresses. It must
// then yield, because other nodes take the addresses after all if they cannot ping this node.
func (a *address) restarts() bool { return a.Restarting }

// belongsToOther reports whether another node was elected for the address, and this node is not
// trying to reclaim it after a carrier loss. A recovering interface ranks as down, so the election
// gives its addresses to other nodes. This node probes for them anyway, because after a switch
// reboot no node has taken them.
func (a *address) belongsToOther() bool { return !a.elected && len(a.reclaimedBy) == 0 }

// waitsForFormerOwner reports whether this node, whose carrier has just returned, should wait
// for the address's former owner to recover too. A rebooted switch brings its ports up one by one,
// so the first node would otherwise take every address and reset the other nodes' connections.
func (a *address) waitsForFormerOwner() bool {
	if a.outage == nil || a.outage.isOver(a.now) {
		return false
	}
	alreadyTaken := a.ownedAfter.Equal(a.outage.carrierBack)
	if alreadyTaken {
		return false
	}
	return a.outages.awaitsFormerOwner(a.outage, &a.Snapshot, a.verdict)
}

// homeChangeTimeout is how long the controller takes to act on a report that a home is unsuitable.
const homeChangeTimeout = 2 * time.Second

// homeIsChanging reports whether this node should delay taking an address that it has just won,
// because the controller is about to make the former owner its home (assigned node). That happens
// after the former owner has reported the current home as unsuitable, and it would move the address
// straight back. The winner does the waiting: if the former owner kept the address instead, a
// winner that did not wait would cause a split brain.
func (a *address) homeIsChanging() bool {
	wonByRank := a.gain != nil && a.gain.Cause == plan.NotOwner
	if !wonByRank || !a.now.Before(a.homeChangeDeadline()) {
		return false
	}
	readsReports := a.Announced != nil && !a.Snapshot.Self.NoAPI
	homeMayChange := readsReports && a.verdict.Home != ""
	if !homeMayChange || !a.formerOwnerCouldServe() {
		return false
	}
	return slices.ContainsFunc(a.verdict.Services, func(service string) bool {
		report := condition.OwnersIn(a.Announced(service).Message)[a.verdict.Address]
		return report.Owner == a.gain.From && report.Unsuitable == a.verdict.Home
	})
}

func (a *address) homeChangeDeadline() time.Time { return a.gain.Since.Add(homeChangeTimeout) }

// isNew reports whether the address was just allocated and is still waiting for kube-proxy's rules.
// A SYN that arrives before the rules creates a conntrack entry without DNAT, and its
// retransmissions follow that entry. Delaying the ARP reply costs the client nothing.
func (a *address) isNew() bool { return !a.appeared.IsZero() }

// mayStandInForWrongOwner reports whether this node does proxy ARP for the address, but may have
// the wrong owner because of a partition or its own carrier loss. If the address has not moved
// recently, a partition counts only if this node receives no gossip at all.
func (a *address) mayStandInForWrongOwner() bool {
	if !a.standsIn() {
		return false
	}
	mayHaveMissedMove := a.briefing.Isolated || !a.clientsKnowOwner()
	ownerIsUnsure := a.mayBeCutOff() && mayHaveMissedMove
	return ownerIsUnsure || a.isOwnOnRecoveringLink()
}

// standsIn reports whether this node should do proxy ARP for the address's owner. It does not for
// an address that it is reclaiming after a carrier loss: the elected owner may never have announced
// the address, and clients still have this node's MAC.
func (a *address) standsIn() bool { return a.electedAsStandIn() && len(a.reclaimedBy) == 0 }

func (a *address) mayBeCutOff() bool { return a.briefing.Confidence != plan.Sure }

func (a *address) isOwnOnRecoveringLink() bool {
	return a.outage.isRecoveringFor(a.Snapshot.Node, a.verdict.Address, a.links)
}

// formerOwnerMayDisagree reports whether this node has just won the address from a node that can
// still serve it, and whose gossiped digest has not confirmed the move. Members receive new ranks
// and homes at different times, so the former owner may not have reached the same decision yet.
func (a *address) formerOwnerMayDisagree() bool {
	if a.gain == nil || !a.formerOwnerCouldServe() {
		return false
	}
	return a.awaitsDigests() || slices.Contains(a.briefing.Dissenters, a.gain.From)
}

// formerOwnerCouldServe reports whether the node from which this node won the address is a live
// member that can still serve it and that gossips a digest. An announcer that has just started
// has no digest, so it cannot confirm the move. a.gain must not be nil.
func (a *address) formerOwnerCouldServe() bool {
	former := a.gain.From
	gossipsDigest := func(m plan.Member) bool { return m.Name == former && !m.Away && m.Claims != 0 }
	isOtherMember := former != a.Snapshot.Node && slices.ContainsFunc(a.Snapshot.Members, gossipsDigest)
	return isOtherMember && a.verdict.CouldServe(former)
}

// homeMayBeOutdated reports whether this node may have won the address based on an outdated home
// (assigned node), and the members have not confirmed the result. Either this node cannot reach the
// API server while others can, or it has received a drain by gossip before reading the new homes
// that precede a drain.
func (a *address) homeMayBeOutdated() bool {
	if a.gain == nil {
		return false
	}
	membersAgree := !a.awaitsDigests() && len(a.briefing.Dissenters) == 0
	if membersAgree {
		return false
	}
	if a.Snapshot.Self.NoAPI {
		hasAPI := func(m plan.Member) bool { return m.Name != a.Snapshot.Node && !m.Away && !m.NoAPI }
		return a.verdict.Home != "" && slices.ContainsFunc(a.Snapshot.Members, hasAPI)
	}
	return a.gain.Why == plan.CauseDrained && a.verdict.Home == a.gain.From
}

// wonWhileRejoining reports whether this node won the address just after a partition healed or a
// local interface recovered, and the members' digests are not due yet. After a switch reboot all
// nodes' interfaces recover at once, and each node sees its own recovery first.
func (a *address) wonWhileRejoining() bool {
	if a.gain == nil || !a.awaitsDigests() {
		return false
	}
	afterMerge := a.gain.Since.Sub(a.Merged) < digestTimeout
	afterLinkUp := a.gain.Since.Sub(a.linkUp) < digestTimeout && a.Snapshot.Hears(a.gain.From)
	return afterMerge || afterLinkUp
}

// digestsDue returns the time by which all members will have gossiped a digest of their addresses
// that reflects this node's gain of the address. Until then, an outdated digest may match by
// chance.
func (a *address) digestsDue() time.Time {
	return a.gain.Since.Add(max(digestTimeout, digestDelay+a.Snapshot.Gossip.Spread))
}

func (a *address) awaitsDigests() bool { return a.now.Before(a.digestsDue()) }
