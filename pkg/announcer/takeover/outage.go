package takeover

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A node that loses its carrier cannot distinguish a failed cable from a failed switch. When the
// carrier returns, it therefore sends ARP or NDP probes for its former addresses, and keeps them if
// no host replies (row OwnAddressAfterOutage). It also gives the other nodes time to do the same
// (row FormerOwnerMayReturn). This file tracks the interface state that these rows need.
//
// An interface whose carrier has returned is in hold-down for 5 s (plan.Link.Recovering), and ranks
// as down. Otherwise a node that has taken over its addresses would yield, and would not reply to
// the probes. The interface is promoted, which ends the hold-down early, if the probes find all its
// addresses unused or if an address has no better interface.

const (
	// othersReturnTimeout is how long a node whose carrier has returned waits for the former owners
	// before it takes their addresses.
	othersReturnTimeout = 10 * time.Second

	// othersStablePeriod is how long all former owners must be back to end that wait early.
	othersStablePeriod = 2 * time.Second

	// carrierReportDelay is how late the kernel may report a lost carrier. Failovers just before
	// the report may be effects of the same outage.
	carrierReportDelay = 2 * time.Second
)

// linkPhase is the recovery state of an interface that has lost its carrier.
type linkPhase uint8

const (
	reclaiming linkPhase = iota // probes for its former addresses once the carrier is back
	promoted                    // ranks as up, even if its hold-down is not over
	demoted                     // waits out its hold-down, because it flaps or a member has taken over
)

// An outage tracks one local interface from the loss of its carrier until the other nodes are back.
type outage struct {
	phase        linkPhase
	forAddresses bool // this node could announce on the interface

	// formerOwners contains the owners before the outage. Owners that turn out to be unaffected are
	// removed.
	formerOwners map[netip.Addr]string

	// gossipDue is the time by which every affected node will have gossiped that its interface is
	// down. It is zero once that time has passed.
	gossipDue time.Time

	carrierBack time.Time // when the carrier returned; zero while there is none
	othersBack  time.Time // when the last former owner returned; zero while any is missing

	probed    []netip.Addr // the addresses that the last step tried to reclaim on the interface
	takenOver bool         // a member has reported taking over one of the interface's addresses
	keptAll   bool         // the probes found all of the addresses unused
}

func (o *outage) hasCarrier() bool { return !o.carrierBack.IsZero() }

// deadline returns when this node stops waiting for the other nodes to recover from the outage. It
// returns the zero time while the carrier is still down.
func (o *outage) deadline() time.Time {
	if !o.hasCarrier() {
		return time.Time{}
	}
	return o.carrierBack.Add(othersReturnTimeout)
}

// isOver reports whether the wait for the other nodes has ended, because it timed out or because
// they have been back for othersStablePeriod.
func (o *outage) isOver(now time.Time) bool {
	timedOut := o.hasCarrier() && !now.Before(o.deadline())
	othersAreBack := !o.othersBack.IsZero() && now.Sub(o.othersBack) >= othersStablePeriod
	return timedOut || othersAreBack
}

// outages tracks the carrier losses of this node's interfaces.
type outages struct {
	byIndex   map[int]*outage
	links     []plan.Link // the interfaces in the last pass, before any promotion
	othersDue time.Time   // see State.OthersDue
	rerank    bool        // an interface was promoted, so the election must run again

	// latest contains the verdicts of the last step, and beforeFailover the verdicts before the
	// failover at time failedOver. Without a failover in the last carrierReportDelay, both are the
	// same slice, because verdicts take megabytes in a large cluster.
	latest         []plan.Verdict
	beforeFailover []plan.Verdict
	failedOver     time.Time
}

// observe updates the outages from the current state of the local interfaces. It returns a copy of
// links for the election, in which interfaces whose hold-down was ended early are marked as up.
func (outs *outages) observe(now time.Time, links []plan.Link) []plan.Link {
	outs.expireBeforeFailover(now)
	ranked := slices.Clone(links)
	current := map[int]*outage{}
	for i, l := range links {
		o := outs.update(now, l)
		if o == nil {
			continue
		}
		current[l.Index] = o
		if o.carrierBack.Equal(now) && reachesNodes(l, links) {
			outs.othersDue = o.deadline()
		}
		if o.phase == promoted && l.Recovering {
			ranked[i].Up = true
			ranked[i].Recovering = false
		}
	}
	outs.byIndex = current
	outs.links = links
	return ranked
}

// update starts, advances or ends the outage of interface l according to its carrier. It returns
// the current outage, or nil if there is none.
func (outs *outages) update(now time.Time, l plan.Link) *outage {
	o := outs.byIndex[l.Index]
	wentDown := !l.Up && slices.ContainsFunc(outs.links, func(was plan.Link) bool { return was.Index == l.Index && was.Up })
	switch {
	case o == nil && wentDown:
		o = outs.begin(now, l)
	case o == nil:
		return nil
	case l.Up && o.isOver(now):
		return nil
	case wentDown, o.hasCarrier() && !l.HasCarrier():
		// The interface has failed again during its outage, so it is flapping.
		o.phase = demoted
		o.carrierBack = time.Time{}
		o.keptAll = false
	}
	if l.HasCarrier() {
		o.carrierBack = cmp.Or(o.carrierBack, now)
	} else {
		o.othersBack = time.Time{}
	}
	return o
}

// begin returns a new outage for interface l, which has just gone down. The outage records the
// previous owner of every address.
func (outs *outages) begin(now time.Time, l plan.Link) *outage {
	o := &outage{formerOwners: make(map[netip.Addr]string, len(outs.beforeFailover)), gossipDue: now.Add(carrierReportDelay)}
	for i := range outs.beforeFailover {
		v := &outs.beforeFailover[i]
		o.formerOwners[v.Address] = v.Owner
		o.forAddresses = o.forAddresses || v.CouldUse(l.Index)
	}
	if l.Recovering {
		o.phase = promoted // the carrier returned before any member could notice
	}
	return o
}

// expireBeforeFailover discards the election results saved from before the last failover, once that
// failover is too old to be explained by a late report of a lost carrier.
func (outs *outages) expireBeforeFailover(now time.Time) {
	if now.Sub(outs.failedOver) > carrierReportDelay {
		outs.beforeFailover = outs.latest
	}
}

// reachesNodes reports whether l, one of the local interfaces in links, may carry traffic to the
// other nodes. That is the interface with the Node's IP, or any interface if none has it, as when
// the IP is on a loopback.
func reachesNodes(l plan.Link, links []plan.Link) bool {
	return l.NodeIP || !slices.ContainsFunc(links, func(other plan.Link) bool { return other.NodeIP })
}

// reclaim returns this node's progress in regaining its addresses after a carrier loss: Reclaiming
// while an interface still probes for them, Reclaimed if an interface has kept them all, and
// otherwise NoReclaim.
func (outs *outages) reclaim() selfstate.Reclaim {
	state := selfstate.NoReclaim
	for _, l := range outs.links {
		o := outs.byIndex[l.Index]
		switch {
		case o == nil || !o.forAddresses:
		case o.phase == reclaiming && l.Recovering:
			return selfstate.Reclaiming
		case o.phase == promoted && o.keptAll:
			state = selfstate.Reclaimed
		}
	}
	return state
}

// step updates the outages from the election results in s. It ends or enforces the hold-down of
// recovering interfaces, and records whether the former owners are back.
func (outs *outages) step(s *step) {
	for _, o := range outs.byIndex {
		outs.forgetUnaffectedOwners(s, o)
	}
	outs.noteVerdicts(s)
	for index, o := range outs.byIndex {
		if !o.hasCarrier() {
			continue
		}
		if o.phase != promoted && o.isNeeded(s, index) {
			o.phase = promoted
			outs.rerank = true
		}
		if !o.isOver(s.now) {
			outs.noteOthersBack(s, o)
		}
	}
	outs.demoteTakenOver(s)
}

// forgetUnaffectedOwners removes from o the former owners that kept serving while this node had no
// carrier, so that this node does not wait for them. If they fail later, that is a separate fault.
func (outs *outages) forgetUnaffectedOwners(s *step, o *outage) {
	if o.gossipDue.IsZero() || s.now.Before(o.gossipDue) {
		return
	}
	inconclusive := o.hasCarrier() && o.carrierBack.Before(o.gossipDue)
	o.gossipDue = time.Time{}
	if inconclusive || !outs.managementLinkUnaffected(&s.Snapshot) {
		return
	}
	// The verdicts of the last step were in effect until now.
	for i := range outs.latest {
		v := &outs.latest[i]
		stillServes := v.Owner == o.formerOwners[v.Address] && !v.OwnerLinkDown()
		if stillServes && v.Owner != s.Snapshot.Node {
			delete(o.formerOwners, v.Address)
		}
	}
}

// managementLinkUnaffected reports whether the interface with the Node's IP, which carries the
// gossip, is up and has had no recent outage.
func (outs *outages) managementLinkUnaffected(s *plan.Snapshot) bool {
	return slices.ContainsFunc(s.Links, func(l plan.Link) bool { return l.NodeIP && l.Up && outs.byIndex[l.Index] == nil })
}

// noteVerdicts saves the election results of s, from which a later outage takes its former owners.
// After a failover it briefly keeps the previous results too.
func (outs *outages) noteVerdicts(s *step) {
	outs.latest = s.Verdicts
	failover := func(c plan.Change) bool { return c.Cause == plan.NoAnnouncer || c.Cause == plan.LinkDown }
	noRecentFailover := s.now.Sub(outs.failedOver) > carrierReportDelay
	if noRecentFailover && slices.ContainsFunc(s.Changes, failover) {
		outs.failedOver = s.now
	}
	outs.expireBeforeFailover(s.now)
}

// isNeeded reports whether the recovering interface with the given ifindex should leave its
// hold-down early, because some address has no better interface on any node.
func (o *outage) isNeeded(s *step, index int) bool {
	owns := false
	wouldTakeBack := false
	for i := range s.Verdicts {
		v := &s.Verdicts[i]
		switch {
		case !v.CouldUse(index):
		case v.Owner == s.Snapshot.Node:
			owns = true
		case v.Behind[v.Owner] == plan.Unheard:
			return true
		case v.OwnerLinkDown() && o.phase == demoted: // after a switch reboot, the probes must come first
			return true
		case v.Home != v.Owner:
			wouldTakeBack = true
		}
	}
	// This node's addresses would move to the next node that starts, and move back within seconds.
	wouldBounce := s.Snapshot.Self.Settling || (o.phase == demoted && !wouldTakeBack)
	return owns && wouldBounce && !s.briefing.Confidence.OthersMayDecide()
}

// noteOthersBack sets o.othersBack once all former owners have recovered and this node is in
// contact with a majority. It clears the time otherwise.
func (outs *outages) noteOthersBack(s *step, o *outage) {
	missing := slices.ContainsFunc(s.Verdicts, func(v plan.Verdict) bool { return outs.awaitsFormerOwner(o, &s.Snapshot, &v) })
	if missing || s.briefing.Confidence != plan.Sure {
		o.othersBack = time.Time{}
		return
	}
	o.othersBack = cmp.Or(o.othersBack, s.now)
}

// awaitsFormerOwner reports whether v's address belonged to another node before outage o, and that
// node may have lost it only because the same outage hit it too.
func (outs *outages) awaitsFormerOwner(o *outage, s *plan.Snapshot, v *plan.Verdict) bool {
	former := o.formerOwners[v.Address]
	if former == "" || former == s.Node {
		return false
	}
	if !v.LostByNetwork(former) || slices.Contains(s.Left, former) {
		return false
	}
	// If gossip worked throughout, a node that left the membership has a different fault.
	return !outs.managementLinkUnaffected(s) || s.Hears(former)
}

// demoteTakenOver stops a recovering interface from probing for its former addresses if a member
// gossips that it has taken over one of them. The probes might not reach that member, because a
// switch port can block for a while after it comes up.
func (outs *outages) demoteTakenOver(s *step) {
	if len(outs.byIndex) == 0 {
		return
	}
	for i := range s.Verdicts {
		v := &s.Verdicts[i]
		wasOwnAddress := outs.of(v.Links).isRecoveringFor(s.Snapshot.Node, v.Address, v.Links)
		if !wasOwnAddress || s.briefing.Successor(v) != plan.TakenOver {
			continue
		}
		for _, l := range v.Links {
			if o := outs.byIndex[l.Index]; o.phase != promoted {
				o.phase = demoted
				o.takenOver = true
			}
		}
	}
}

// isRecoveringFor reports whether node owned address before the outage, and links, its interfaces
// for the address, have a carrier again but are still in hold-down. o may be nil.
func (o *outage) isRecoveringFor(node string, address netip.Addr, links []plan.Link) bool {
	if o == nil || !o.hasCarrier() {
		return false
	}
	return o.formerOwners[address] == node && !links[0].Up
}

// reclaiming returns the outages of the interfaces in links that should probe for a formerly owned
// address in order to take it back. successor is the progress of the newly elected owner. A demoted
// (flapping) interface probes only if that node has not taken the address, because after a second
// switch failure it is waiting for this node.
func (outs *outages) reclaiming(links []plan.Link, successor plan.Succession) (probing []*outage) {
	if successor == plan.TakenOver {
		return nil
	}
	firstReturn := outs.of(links).phase == reclaiming
	for _, l := range links {
		o := outs.byIndex[l.Index]
		successorWaits := successor == plan.Pending && !o.takenOver
		inHoldDown := l.Recovering && o.phase != promoted
		if inHoldDown && (firstReturn || successorWaits) {
			probing = append(probing, o)
		}
	}
	return probing
}

// of returns the outage of the interface in links whose carrier returned first. It returns nil
// unless every interface in links has an outage.
func (outs *outages) of(links []plan.Link) (first *outage) {
	for _, l := range links {
		o := outs.byIndex[l.Index]
		switch {
		case o == nil:
			return nil
		case first == nil:
			first = o
		case o.hasCarrier() && (!first.hasCarrier() || o.carrierBack.Before(first.carrierBack)):
			first = o
		}
	}
	return first
}

// forget removes the former owner of a newly allocated address from all outages, because that node
// announced it for a different Service.
func (outs *outages) forget(address netip.Addr) {
	for _, o := range outs.byIndex {
		delete(o.formerOwners, address)
	}
}

// confirm ends the hold-down of each interface that has regained all the addresses it probed for,
// according to owns. It reports whether any interface has left its hold-down since the last
// election, which must then be repeated.
func (outs *outages) confirm(owns func(netip.Addr) bool) (rerank bool) {
	rerank = outs.rerank
	outs.rerank = false
	missing := func(address netip.Addr) bool { return !owns(address) }
	for _, o := range outs.byIndex {
		if len(o.probed) > 0 && !slices.ContainsFunc(o.probed, missing) {
			o.phase = promoted
			o.keptAll = !o.takenOver
			rerank = true
		}
		o.probed = nil
	}
	return rerank
}
