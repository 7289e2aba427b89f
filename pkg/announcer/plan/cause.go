package plan

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Cause is the event that made an address move. It is more specific than a Reason, which only
// describes why the old owner is ineligible now: a power cut and a stopped announcer are both
// NoAnnouncer. Events, logs, metrics and the history use the same values. Changing one is an API
// change.
type Cause string

// Causes that concern the old owner.
const (
	CauseMachineSilent    Cause = "machine silent"    // it responds to neither pings nor gossip
	CauseAnnouncerLost    Cause = "announcer lost"    // its announcer disappeared without a clean shutdown
	CauseAnnouncerStopped Cause = "announcer stopped" // its announcer shut down cleanly
	CauseStandInEnded     Cause = "stand-in ended"    // its announcer stayed down, and proxy ARP for it has ended
	CauseNotForwarding    Cause = "not forwarding"    // it does not forward Service traffic
	CauseDrained          Cause = "drained"           // by annotation, cordon, label, taint or deletion of its Node
	CauseNoLocalPod       Cause = "no local pod"      // policy Local, and it has no ready endpoint
	CauseLinkDown         Cause = "link down"         // its interface for the address has no carrier
	CauseNotHeard         Cause = "not heard"         // other nodes get no reply on its interface for the address
	CauseLinksChanged     Cause = "links changed"     // an interface or subnet was added or removed
	CauseNextHop          Cause = "next hop"          // it now has a route via the address
	CauseNodeNotReady     Cause = "node not ready"    // according to its Node's conditions
	CauseNoAPIServer      Cause = "no API server"     // it cannot reach the API server, while most nodes can
	CauseNoQuorum         Cause = "no quorum"         // it is in a minority partition
	CauseSettling         Cause = "settling"          // it was recently declared dead, and is in hold-down
)

// Other causes.
const (
	CauseRebalanced       Cause = "rebalanced"            // the address was assigned a new home
	CausePreferred        Cause = "preferred"             // layer2.prefer weighs the new owner higher
	CauseSpread           Cause = "spread"                // the addresses of a Service are kept on different nodes
	CauseNodeAvailable    Cause = "node available"        // a node that ranks higher joined or recovered
	CauseAnnouncerStarted Cause = "announcer started"     // a new announcer found the address unannounced
	CauseConfiguration    Cause = "configuration changed" // another configuration became active
	CauseLabelsChanged    Cause = "labels changed"        // selectors match other Nodes or Services
	CauseNoEndpoints      Cause = "no endpoints"          // no pod is left to serve
	CauseEndpointsReady   Cause = "endpoints ready"       // a pod has become ready
	CauseAllocated        Cause = "allocated"             // the address was allocated to a Service
	CauseReleased         Cause = "released"              // no Service may use the address any more
)

// Causes returns every Cause, so that a counter can be initialized to 0 for each label value.
func Causes() []Cause {
	return []Cause{
		CauseMachineSilent, CauseAnnouncerLost, CauseAnnouncerStopped, CauseStandInEnded, CauseNotForwarding,
		CauseDrained, CauseNoLocalPod, CauseLinkDown, CauseNotHeard, CauseLinksChanged, CauseNextHop,
		CauseNodeNotReady, CauseNoAPIServer, CauseNoQuorum, CauseSettling,
		CauseRebalanced, CausePreferred, CauseSpread, CauseNodeAvailable, CauseAnnouncerStarted, CauseConfiguration,
		CauseLabelsChanged, CauseNoEndpoints, CauseEndpointsReady, CauseAllocated, CauseReleased,
	}
}

// Absence records why and when a node left the membership. It does not affect elections.
type Absence struct {
	Name  string
	Cause Cause
	Since time.Time // by this node's clock
}

// Outcome is a snapshot and the election results computed from it.
type Outcome struct {
	Snapshot Snapshot
	Verdicts []Verdict
}

// Changes returns the ownership changes between two reconcile passes. It is like Diff, but also
// fills in each change's Why and Services. For the first pass, before.Snapshot is zero.
func Changes(before, after Outcome) []Change {
	changes := Diff(before.Verdicts, after.Verdicts)
	if len(changes) == 0 {
		return nil
	}
	m := changeContext{
		before:     &before.Snapshot,
		after:      &after.Snapshot,
		wasPassive: MemberNames(before.Snapshot.Members, func(m *Member) bool { return m.Passive }),
		stopping:   MemberNames(after.Snapshot.Members, (*Member).Exiting),
		absent:     map[string]Cause{},
	}
	for _, a := range after.Snapshot.Absent {
		m.absent[a.Name] = a.Cause
	}
	none := &Verdict{} // shared, because every address is new in the first pass
	for i := range changes {
		c := &changes[i]
		m.was = cmp.Or(before.find(c.Address), none)
		m.is = cmp.Or(after.find(c.Address), none)
		c.Why = m.cause(*c)
		c.Services = m.is.Services
		if c.Services == nil {
			c.Services = m.was.Services
		}
	}
	return changes
}

// Verdict returns the election result for address, or an empty Verdict if there is none. It never
// returns nil.
func (o Outcome) Verdict(address netip.Addr) *Verdict {
	if v := o.find(address); v != nil {
		return v
	}
	return &Verdict{}
}

// find returns the election result for address, or nil if there is none.
func (o Outcome) find(address netip.Addr) *Verdict {
	i, found := FindVerdict(o.Verdicts, address)
	if !found {
		return nil
	}
	return &o.Verdicts[i]
}

// changeContext contains the inputs from which the Cause of a Change is derived.
type changeContext struct {
	before, after *Snapshot
	was, is       *Verdict // the address's old and new election results

	wasPassive map[string]bool  // the members that were passive before
	stopping   map[string]bool  // the members whose announcer is stopping or has stopped
	absent     map[string]Cause // the former members
}

// cause classifies the event that led to the ownership change c.
func (cc changeContext) cause(c Change) Cause {
	switch {
	case c.From == "" && c.To != "":
		return cc.ofFirstOwner(c.Cause)
	case c.From != "" && c.Cause == NoEligibleNode:
		return cc.ofReason(c.From, cc.is.whyNot(c.From))
	case c.Cause == NotOwner:
		return cc.ofRank(c.From, c.To)
	}
	return cc.ofReason(c.From, c.Cause)
}

// ofFirstOwner returns why a previously unannounced address now has an owner. was is the reason why
// it had none.
func (cc changeContext) ofFirstOwner(was Reason) Cause {
	switch {
	case cc.before.Node == "", cc.wasPassive[cc.is.Owner]:
		return CauseAnnouncerStarted
	case was == NoEndpoints:
		return CauseEndpointsReady
	case was == NoAdvertisement, was == OnlyBGP, was == AnnouncedByOthers:
		return cc.ofSelection()
	case was == NoEligibleNode, was == NoQuorum:
		return cc.ofNewCandidate(cc.is.Owner)
	}
	return CauseAllocated
}

// ofRank returns why the new owner, to, now outranks the old owner, from, which is still eligible.
func (cc changeContext) ofRank(from, to string) Cause {
	switch {
	case cc.is.Weights[to] > cc.is.Weights[from]:
		return CausePreferred
	case cc.is.DecidedBy == BySpread:
		return CauseSpread
	case cc.is.Home == to && cc.was.Home != to && !cc.reconfigured():
		return CauseRebalanced
	case cc.was.DecidedBy == BySpread:
		return CauseSpread
	}
	return cc.ofNewCandidate(to)
}

// ofNewCandidate returns why node has won an address that it could not win before.
func (cc changeContext) ofNewCandidate(node string) Cause {
	switch why := cc.was.whyNot(node); {
	case why == NotSelected, cc.reconfigured():
		return cc.ofSelection()
	case why == NoLocalEndpoint:
		return CauseEndpointsReady
	}
	return CauseNodeAvailable
}

func (cc changeContext) reconfigured() bool { return cc.before.Config.Hash != cc.after.Config.Hash }

// ofSelection returns why the advertisements now select different nodes or Services: either the
// configuration or labels have changed.
func (cc changeContext) ofSelection() Cause {
	if cc.reconfigured() {
		return CauseConfiguration
	}
	return CauseLabelsChanged
}

// ofReason maps reason, which rules out either the old owner node or the address itself, to the
// underlying Cause of the move.
func (cc changeContext) ofReason(node string, reason Reason) Cause {
	switch reason {
	case NoAnnouncer:
		if cause, isAbsent := cc.absent[node]; isAbsent {
			return cause
		}
		fallthrough
	case Passive: // the owner's announcer was restarted
		return CauseAnnouncerLost
	case Draining:
		if cc.stopping[node] {
			return CauseAnnouncerStopped
		}
		return CauseDrained
	case NotSelected, NoAdvertisement, OnlyBGP, AnnouncedByOthers, Windows:
		return cc.ofSelection()
	case NextHop:
		if slices.Contains(cc.is.NextHopOf, node) {
			return CauseNextHop
		}
	case NoInterface, NotInSubnet, LinksChanged:
		if cc.reconfigured() {
			return CauseConfiguration
		}
		return CauseLinksChanged
	}
	return cmp.Or(causeByReason[reason], Cause(reason))
}

// causeByReason lists the reasons that determine a Cause without further context.
var causeByReason = map[Reason]Cause{
	ExcludeLabel:       CauseDrained,
	Tainted:            CauseDrained,
	NodeDeleting:       CauseDrained,
	NodeMissing:        CauseDrained,
	NodeNotReady:       CauseNodeNotReady,
	NetworkUnavailable: CauseNodeNotReady,
	DataPathDown:       CauseNotForwarding,
	ForwardingOff:      CauseNotForwarding,
	NotForwarding:      CauseNotForwarding,
	NoLocalEndpoint:    CauseNoLocalPod,
	LinkDown:           CauseLinkDown,
	Stale:              CauseNoAPIServer,
	Settling:           CauseSettling,
	Unheard:            CauseNotHeard,
	NoQuorum:           CauseNoQuorum,
	NoEndpoints:        CauseNoEndpoints,
	Released:           CauseReleased,
	Deleting:           CauseReleased,
	NotAllocated:       CauseReleased,
	NodeAddress:        CauseReleased,
	NextHop:            CauseReleased,
}
