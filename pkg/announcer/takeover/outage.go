package takeover

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A node that loses its carrier cannot tell whether its cable or the whole switch is at fault. So
// when the carrier returns, it probes for the addresses that it had, and keeps them if nobody
// answers (the row OwnAddressAfterOutage). It leaves the other nodes the time to do the same (the
// row FormerOwnerMayReturn). This file has the state of the links that those rows ask about.
//
// A link whose carrier has returned is plan.Link.Recovering for 5 s, and ranks as down: a
// hold-down. Otherwise a node that has taken its addresses would yield, and not answer the probes.
// The link is promoted, and ranks as up early, if the probes find all its addresses free or if an
// address has no better link.

const (
	// othersReturnTimeout is how long a node whose carrier is back leaves addresses to their
	// former owners.
	othersReturnTimeout = 10 * time.Second

	// othersStablePeriod is how long all former owners must be back to end that wait early.
	othersStablePeriod = 2 * time.Second

	// carrierReportDelay is how late the kernel may report a lost carrier. Failovers just before
	// the report may be effects of the same outage.
	carrierReportDelay = 2 * time.Second
)

// linkPhase is what has become of a link that lost its carrier.
type linkPhase uint8

const (
	reclaiming linkPhase = iota // once the carrier is back, it probes for its addresses
	promoted                    // it ranks as up, although it may still be recovering
	demoted                     // it flaps, or a member has taken over, so it serves its hold-down
)

// An outage lasts from the loss of a link's carrier until the other nodes are back.
type outage struct {
	phase        linkPhase
	forAddresses bool // this node could announce on the link

	// formerOwners are the owners before the outage. Those that it has spared are removed.
	formerOwners map[netip.Addr]string

	// gossipDue is when every node that the outage has hit will have gossiped its link as down.
	// It is zero once that time has passed.
	gossipDue time.Time

	carrierBack time.Time // since when the link has its carrier; zero while it has none
	othersBack  time.Time // since when all former owners are back; zero while one is not

	probed    []netip.Addr // the addresses that the last step has reclaimed on the link
	takenOver bool         // a member has said that it has one of the link's addresses
	keptAll   bool         // the probes have found all of them free
}

func (o *outage) hasCarrier() bool { return !o.carrierBack.IsZero() }

// deadline returns when the wait for the other nodes ends at the latest, and zero before it begins.
func (o *outage) deadline() time.Time {
	if !o.hasCarrier() {
		return time.Time{}
	}
	return o.carrierBack.Add(othersReturnTimeout)
}

// isOver tells whether the wait for the other nodes has ended.
func (o *outage) isOver(now time.Time) bool {
	timedOut := o.hasCarrier() && !now.Before(o.deadline())
	othersAreBack := !o.othersBack.IsZero() && now.Sub(o.othersBack) >= othersStablePeriod
	return timedOut || othersAreBack
}

// outages follows this node's links.
type outages struct {
	byIndex   map[int]*outage
	links     []plan.Link // of the last pass, as the kernel has them
	othersDue time.Time   // see State.OthersDue
	rerank    bool        // a link was promoted after the last election, so another one is due

	// latest are the verdicts of the last step. beforeFailover are those before the failover at
	// failedOver. If there was none within carrierReportDelay, both are the same slice: in a big
	// cluster the verdicts take megabytes.
	latest         []plan.Verdict
	beforeFailover []plan.Verdict
	failedOver     time.Time
}

// observe updates the outages from this node's links, and returns the links as they are to rank.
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

// update begins, changes or ends the outage of one link. It returns nil if the link has none.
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
		// The link has failed again during its outage, so it flaps.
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

// begin returns the outage of a link that has just gone down.
func (outs *outages) begin(now time.Time, l plan.Link) *outage {
	o := &outage{formerOwners: make(map[netip.Addr]string, len(outs.beforeFailover)), gossipDue: now.Add(carrierReportDelay)}
	for i := range outs.beforeFailover {
		v := &outs.beforeFailover[i]
		o.formerOwners[v.Address] = v.Owner
		o.forAddresses = o.forAddresses || v.CouldUse(l.Index)
	}
	if l.Recovering {
		o.phase = promoted // it was over before any member could learn of it
	}
	return o
}

// expireBeforeFailover drops the older verdicts once a lost carrier can no longer explain the failover.
func (outs *outages) expireBeforeFailover(now time.Time) {
	if now.Sub(outs.failedOver) > carrierReportDelay {
		outs.beforeFailover = outs.latest
	}
}

// reachesNodes tells whether this node may reach the others by a link. Any link may serve if the
// Node's address is on a loopback.
func reachesNodes(l plan.Link, links []plan.Link) bool {
	return l.NodeIP || !slices.ContainsFunc(links, func(other plan.Link) bool { return other.NodeIP })
}

// reclaim tells what has become of this node's addresses in the outages.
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

// step updates the outages from a decision. It promotes and demotes links, and notes whether the
// former owners are back.
func (outs *outages) step(s *step) {
	for _, o := range outs.byIndex {
		outs.forgetSparedOwners(s, o)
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

// forgetSparedOwners ends the wait for owners that went on serving while this node had no carrier.
// If they fail later, that is another fault.
func (outs *outages) forgetSparedOwners(s *step, o *outage) {
	if o.gossipDue.IsZero() || s.now.Before(o.gossipDue) {
		return
	}
	tooBriefToTell := o.hasCarrier() && o.carrierBack.Before(o.gossipDue)
	o.gossipDue = time.Time{}
	if tooBriefToTell || !outs.sparedManagementLink(&s.Snapshot) {
		return
	}
	// The verdicts of the last step have held until now.
	for i := range outs.latest {
		v := &outs.latest[i]
		stillServes := v.Owner == o.formerOwners[v.Address] && !v.OwnerLinkDown()
		if stillServes && v.Owner != s.Snapshot.Node {
			delete(o.formerOwners, v.Address)
		}
	}
}

// sparedManagementLink tells whether the link that carries the gossip has had no outage.
func (outs *outages) sparedManagementLink(s *plan.Snapshot) bool {
	return slices.ContainsFunc(s.Links, func(l plan.Link) bool { return l.NodeIP && l.Up && outs.byIndex[l.Index] == nil })
}

// noteVerdicts keeps the verdicts from which an outage would take its former owners.
func (outs *outages) noteVerdicts(s *step) {
	outs.latest = s.Verdicts
	failover := func(c plan.Change) bool { return c.Cause == plan.NoAnnouncer || c.Cause == plan.LinkDown }
	noRecentFailover := s.now.Sub(outs.failedOver) > carrierReportDelay
	if noRecentFailover && slices.ContainsFunc(s.Changes, failover) {
		outs.failedOver = s.now
	}
	outs.expireBeforeFailover(s.now)
}

// isNeeded tells whether an address has no better link than this recovering one.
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
		case v.OwnerLinkDown() && o.phase == demoted: // after a switch's reboot, the probes come first
			return true
		case v.Home != v.Owner:
			wouldTakeBack = true
		}
	}
	// What this node owns would go to the next node that starts, and come back within seconds.
	wouldBounce := s.Snapshot.Self.Settling || (o.phase == demoted && !wouldTakeBack)
	return owns && wouldBounce && !s.briefing.Confidence.OthersMayDecide()
}

// noteOthersBack records since when no former owner is awaited and this node is sure of the members.
func (outs *outages) noteOthersBack(s *step, o *outage) {
	missing := slices.ContainsFunc(s.Verdicts, func(v plan.Verdict) bool { return outs.awaitsFormerOwner(o, &s.Snapshot, &v) })
	if missing || s.briefing.Confidence != plan.Sure {
		o.othersBack = time.Time{}
		return
	}
	o.othersBack = cmp.Or(o.othersBack, s.now)
}

// awaitsFormerOwner tells whether an outage may be all that keeps an address from its former owner.
func (outs *outages) awaitsFormerOwner(o *outage, s *plan.Snapshot, v *plan.Verdict) bool {
	former := o.formerOwners[v.Address]
	if former == "" || former == s.Node {
		return false
	}
	if !v.LostByNetwork(former) || slices.Contains(s.Left, former) {
		return false
	}
	// If the gossip has worked throughout, a node that it has lost has another fault.
	return !outs.sparedManagementLink(s) || s.Hears(former)
}

// demoteTakenOver ends the probes of a link if a member says that it has one of the link's
// addresses. They might not reach that member: a switch port can block for a while.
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

// isRecoveringFor tells whether a node had an address before the outage, and its links have a
// carrier again but still rank as down. The outage may be nil.
func (o *outage) isRecoveringFor(node string, address netip.Addr, links []plan.Link) bool {
	if o == nil || !o.hasCarrier() {
		return false
	}
	return o.formerOwners[address] == node && !links[0].Up
}

// reclaiming returns the outages of those links that probe for an address which they had. A demoted
// link probes only if the successor has not taken the address: when the switch has failed twice,
// that node is waiting for this one.
func (outs *outages) reclaiming(links []plan.Link, successor plan.Succession) (probing []*outage) {
	if successor == plan.TakenOver {
		return nil
	}
	firstReturn := outs.of(links).phase == reclaiming
	for _, l := range links {
		o := outs.byIndex[l.Index]
		successorWaits := successor == plan.Pending && !o.takenOver
		heldDown := l.Recovering && o.phase != promoted
		if heldDown && (firstReturn || successorWaits) {
			probing = append(probing, o)
		}
	}
	return probing
}

// of returns the outage of the link that came back first, or nil unless all links have one.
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

// forget removes an address from the outages, because its former owner had it for another Service.
func (outs *outages) forget(address netip.Addr) {
	for _, o := range outs.byIndex {
		delete(o.formerOwners, address)
	}
}

// confirm promotes the links that answer for all their former addresses again. It tells whether any
// link was promoted since the last election.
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
