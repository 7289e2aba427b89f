package selfstate

import (
	"maps"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A member that has lost the API server does not notice when it becomes the owner of an IP. The
// other members see from its gossip that it has not taken the IP, and skip it in that election
// until it reaches the API server again. Nodes may disagree about this, and ending the exception
// that early limits the harm.

// offerTimeout is how long a new owner may take to gossip that it announces an IP.
const offerTimeout = 3 * time.Second

// An offer tracks an IP whose new owner, another member, has not yet gossiped that it announces the
// IP.
type offer struct {
	node       string    // the new owner
	since      time.Time // when this node saw the change of owner
	passedOver bool      // the election skips that member for this address
}

// offers contains the open offers, by IP.
type offers map[netip.Addr]offer

// update compares two consecutive election results. It adds an offer for each IP that its new owner
// does not announce yet, and removes the offers of IPs that were taken or have moved on. If this
// node was down when the owner changed, the owner's gossiped digest reveals the missing IP.
func (offered offers) update(now time.Time, s plan.Snapshot, before, after []plan.Verdict) {
	owner := func(verdicts []plan.Verdict, a netip.Addr) string {
		return plan.Outcome{Verdicts: verdicts}.Verdict(a).Owner
	}
	// According to their digests, these members do not announce exactly the IPs that they own.
	dissenters := setOf(plan.Dissenters(after, s))
	maps.DeleteFunc(offered, func(address netip.Addr, o offer) bool {
		current := owner(after, address)
		if current == "" {
			return true
		}
		takenOrMoved := !dissenters[o.node] || current != o.node
		return !o.passedOver && takenOrMoved
	})
	if len(dissenters) == 0 {
		return
	}
	overlooked := setOf(plan.Overlooked(after, s.Members))
	for i := range after {
		v := &after[i]
		if _, open := offered[v.Address]; open || !dissenters[v.Owner] {
			continue
		}
		if owner(before, v.Address) != v.Owner || overlooked[v.Address] {
			offered[v.Address] = offer{node: v.Owner, since: now}
		}
	}
}

// unaware returns, by IP, the member that the election must skip because it has no API server and
// has not taken the IP within offerTimeout. The entry lasts until the member reaches the API server
// again. A node that has no API server itself adds no entries.
func (s *step) unaware() (nodes map[netip.Addr]string) {
	withoutAPI := plan.MemberNames(s.Cluster.Members, func(m *plan.Member) bool { return m.NoAPI && !m.Away })
	for address, o := range s.offers {
		hasNewerData := withoutAPI[o.node] && s.APILostAt.IsZero()
		timedOut := hasNewerData && s.lasted(o.since, offerTimeout)
		switch {
		case o.passedOver && !withoutAPI[o.node]:
			delete(s.offers, address)
		case o.passedOver || timedOut:
			if nodes == nil {
				nodes = map[netip.Addr]string{}
			}
			o.passedOver = true
			s.offers[address] = o
			nodes[address] = o.node
		}
	}
	return nodes
}

// NextOfferDeadline returns the next time by which another member must have taken a newly elected
// IP, or zero if none is pending. The caller must call Step then. Unlike SelfState.Next, it
// accounts for the last RecordDecision.
func (s *State) NextOfferDeadline() (first time.Time) {
	for _, o := range s.offers {
		first = EarliestAfter(s.lastStep, first, o.since.Add(offerTimeout))
	}
	return first
}
