package takeover

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// moveTimeout is the time after a move by which the new owner has either announced the address
	// or been detected as failed.
	moveTimeout = 10 * time.Second

	// unprobedDelay is how long a new address waits for kube-proxy if no TCP probe can test it.
	// kube-proxy writes its rules once a second.
	unprobedDelay = 1500 * time.Millisecond

	// probeTimeout is how long a new address waits at most for a TCP probe to succeed. kube-proxy
	// takes seconds on a busy node, but a NetworkPolicy may block the probe permanently.
	probeTimeout = 5 * time.Second
)

// A Gain records that this node has won an address, and when.
type Gain struct {
	plan.Change
	Since time.Time
}

// record is the recent history of one address. In the steady state it is empty and is not stored.
type record struct {
	// moved is when the address's owner, or the owner's interfaces, last changed. It is cleared
	// after moveTimeout.
	moved time.Time

	// gain is the move by which this node won the address. It is cleared once the speaker announces
	// the address.
	gain *Gain

	// appeared is when the address was allocated to a Service, and newUntil is the deadline of its
	// wait for kube-proxy. Both are zero once that wait is over.
	appeared time.Time
	newUntil time.Time

	// stoodIn is set from when this node starts to stand in for the owner until it has handed the
	// address back.
	stoodIn *standIn

	// ownedAfter is the outage's carrierBack if this node has taken the address since then, so that
	// it no longer waits for the former owner. It is zero outside an outage.
	ownedAfter time.Time
}

// standIn records that this node does, or recently did, proxy ARP for an owner.
type standIn struct {
	owner string
	links []plan.Link
	ended time.Time // zero while it is active
}

// address contains everything that the decision table's guards need for one address in one step.
type address struct {
	*step
	record
	verdict *plan.Verdict
	index   int // index of verdict in Verdicts

	elected bool        // the election names this node as the owner or the stand-in
	links   []plan.Link // the interfaces on which this node could respond; empty without an owner
	outage  *outage     // the outage of links; nil unless all of them have one

	// reclaimedBy lists the outages of the interfaces that are trying to take the address back.
	reclaimedBy []*outage
}

// loadAddress gathers the decision table's inputs for the address of s.Verdicts[index], dropping
// the expired parts of its history.
func (s *step) loadAddress(index int) address {
	v := &s.Verdicts[index]
	a := address{step: s, record: s.records[v.Address], verdict: v, index: index, elected: v.Answerer() == s.Snapshot.Node}
	if s.now.Sub(a.moved) > moveTimeout {
		a.moved = time.Time{}
	}
	a.updateKubeProxyWait()
	a.updateStandIn()
	switch {
	case v.Owner == "":
	case a.stoodIn != nil && !a.electedAsStandIn():
		a.links = stillUp(a.stoodIn.links, s.Snapshot.Links)
	default:
		a.links = v.Links
	}
	a.outage = s.outages.of(a.links)
	if a.isOwnOnRecoveringLink() {
		a.reclaimedBy = s.outages.reclaiming(a.links, s.briefing.Successor(v))
	}
	return a
}

// save stores the address's history for the next step, and registers the address with each outage
// that is trying to reclaim it.
func (a *address) save() {
	for _, o := range a.reclaimedBy {
		o.probed = append(o.probed, a.verdict.Address)
	}
	electedAsOwner := a.elected && !a.electedAsStandIn()
	switch {
	case len(a.outages.byIndex) == 0:
		a.ownedAfter = time.Time{}
	case a.outage == nil:
		// The outages concern other interfaces.
	case electedAsOwner && !a.waitsForFormerOwner():
		a.ownedAfter = a.outage.carrierBack
	default:
		a.ownedAfter = time.Time{}
	}
	a.store(a.verdict.Address, a.record)
}

// store saves r as the history of address, or deletes the entry if r is empty.
func (s *State) store(address netip.Addr, r record) {
	if r == (record{}) {
		delete(s.records, address)
		return
	}
	s.records[address] = r
}

// forgetReleased drops the history of addresses that no longer belong to any Service.
func (s *step) forgetReleased() {
	maps.DeleteFunc(s.records, func(address netip.Addr, _ record) bool {
		_, allocated := plan.FindVerdict(s.Verdicts, address)
		return !allocated
	})
	if len(s.records) == 0 {
		s.records = map[netip.Addr]record{} // maps never shrink, and this one may have had thousands of entries
	}
}

// noteChanges records the ownership changes of this step in the addresses' histories. It returns
// the changes by which this node lost an address that it was announcing.
func (s *step) noteChanges() (lost []plan.Change) {
	for _, c := range s.Changes {
		r := s.records[c.Address]
		answered := r.gain == nil
		r.gain = nil
		// Only a stand-in reads r.moved. It requires an owner, and already treats startup as a move
		// of all addresses. Skipping these cases lets a large cluster start without thousands of
		// records.
		if c.To != "" && s.now.After(s.started) {
			r.moved = s.now
		}
		switch {
		case c.Unreachable():
		case c.To == s.Snapshot.Node:
			r.gain = &Gain{Change: c, Since: s.now}
		case c.From == s.Snapshot.Node && answered:
			lost = append(lost, c)
		}
		s.store(c.Address, r)
	}
	return lost
}

// noteNewAddresses starts the wait for kube-proxy's rules for each address that has appeared in a
// Service's status since the last step. A new owner or new endpoints do not make an address new.
func (s *step) noteNewAddresses() {
	if s.NoKubeProxyWait {
		return
	}
	known := s.verdicts // sorted by address, as s.Verdicts is
	for i := range s.Verdicts {
		address := s.Verdicts[i].Address
		for len(known) > 0 && known[0].Address.Less(address) {
			known = known[1:]
		}
		if len(known) > 0 && known[0].Address == address {
			continue
		}
		s.store(address, record{appeared: s.now, newUntil: s.now.Add(unprobedDelay)})
		s.outages.forget(address)
	}
}

// updateKubeProxyWait ends a new address's wait for kube-proxy once a TCP probe has succeeded or
// the deadline has passed. Until then it updates the deadline, which is longer if this node probes
// the address. An expired wait never restarts.
func (a *address) updateKubeProxyWait() {
	if !a.isNew() {
		return
	}
	if a.now.Before(a.newUntil) {
		a.newUntil = a.appeared.Add(unprobedDelay)
		if a.probePort() != 0 {
			a.newUntil = a.appeared.Add(probeTimeout)
		}
	}
	if a.Forwarded[a.verdict.Address] || !a.now.Before(a.newUntil) {
		a.appeared = time.Time{}
		a.newUntil = time.Time{}
	}
}

func (a *address) electedAsStandIn() bool { return a.verdict.StandIn == a.Snapshot.Node }

// updateStandIn records the interfaces on which this node does proxy ARP for the owner. When the
// owner's announcer returns, it keeps them for up to moveTimeout if the verdict gives this node no
// interfaces. With externalTrafficPolicy Local, a stand-in without a pod would otherwise stop
// responding immediately, although the owner may have to probe first.
func (a *address) updateStandIn() {
	if a.electedAsStandIn() {
		a.stoodIn = &standIn{owner: a.verdict.Owner, links: a.verdict.Links}
		return
	}
	if a.stoodIn == nil {
		return
	}
	a.stoodIn.ended = cmp.Or(a.stoodIn.ended, a.now)
	handsBack := a.verdict.Owner == a.stoodIn.owner && len(a.verdict.Links) == 0
	if !handsBack || a.now.Sub(a.stoodIn.ended) > moveTimeout {
		a.stoodIn = nil
	}
}

// stillUp returns the interfaces in current that are up and whose ifindex also appears in former.
func stillUp(former, current []plan.Link) []plan.Link {
	return slices.DeleteFunc(slices.Clone(current), func(l plan.Link) bool {
		return !l.Up || !slices.ContainsFunc(former, func(was plan.Link) bool { return was.Index == l.Index })
	})
}

// clientsKnowOwner reports whether clients can be assumed to have the owner's MAC in their ARP
// caches. That is not the case shortly after a move, a healed partition or the start of this
// announcer.
func (a *address) clientsKnowOwner() bool {
	wereApartLately := a.now.Sub(a.started) <= moveTimeout || a.now.Sub(a.Merged) <= moveTimeout
	return a.moved.IsZero() && !wereApartLately
}

// hadNoOwner reports whether the address had no owner before its latest change. It considers only a
// change in this step, or a gain by this node that the speaker has not confirmed yet.
func (a *address) hadNoOwner() bool {
	if a.gain != nil {
		return a.gain.From == ""
	}
	i, changed := slices.BinarySearchFunc(a.Changes, a.verdict.Address, func(c plan.Change, address netip.Addr) int {
		return c.Address.Compare(address)
	})
	return changed && a.Changes[i].From == ""
}
