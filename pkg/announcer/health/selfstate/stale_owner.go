package selfstate

import (
	"maps"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A member that has lost the API server does not learn of an address that becomes its own. The
// others see from its gossip that it has not taken the address, and pass it over until it has
// an API server again. Nodes may come to different conclusions here, and that early end limits
// the harm.

// offerTimeout is how long a member may take to say that it announces a new address of its own.
const offerTimeout = 3 * time.Second

// offer is an address that has become another member's, which has not said so yet.
type offer struct {
	node       string    // the new owner
	since      time.Time // when this node saw that
	passedOver bool      // the election skips that member for this address
}

// offers are the open ones, by address.
type offers map[netip.Addr]offer

// update opens and closes offers by a decision and the one before it. A node that has not seen an
// address change its owner, because it was away itself, goes by the owner's digest.
func (offered offers) update(now time.Time, s plan.Snapshot, before, after []plan.Verdict) {
	owner := func(verdicts []plan.Verdict, a netip.Addr) string {
		return plan.Outcome{Verdicts: verdicts}.Verdict(a).Owner
	}
	// The digest of these members differs from what the plan gives them.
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

// unaware passes over the members whose offers have timed out, and returns plan.Snapshot.Unaware.
// A node that lacks the API server itself passes nobody over.
func (s *step) unaware() (nodes map[netip.Addr]string) {
	withoutAPI := plan.MemberNames(s.World.Members, func(m *plan.Member) bool { return m.NoAPI && !m.Away })
	for address, o := range s.offers {
		knowsBetter := withoutAPI[o.node] && s.APILostAt.IsZero()
		timedOut := knowsBetter && s.lasted(o.since, offerTimeout)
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

// NextOfferDeadline returns when the next member will have had its time to take an address, and
// zero if there is no such offer. A step is due then. It takes the last RecordDecision into
// account, which SelfState.Next cannot.
func (s *State) NextOfferDeadline() (first time.Time) {
	for _, o := range s.offers {
		first = EarliestAfter(s.lastStep, first, o.since.Add(offerTimeout))
	}
	return first
}
