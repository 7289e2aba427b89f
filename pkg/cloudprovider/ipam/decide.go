package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Decide allocates addresses for r. The allocation counts immediately, before the Service's status
// shows it. Decide is idempotent: the same request in the same state gets the same decision. A
// Service whose request is not fully met is recorded as waiting, and waiting Services are served
// before new ones.
//
// A Service's old addresses are not freed until a later request lists exactly the new addresses in
// Held, or until Release. So a status that could not be updated never lists another Service's
// address.
func (a *Allocator) Decide(r Request, now time.Time) Decision {
	a.expireCooldowns(now)
	a.confirmStatus(r)
	if a.moreRoom {
		a.retryWaiting()
	}
	s := a.learn(r)
	if a.graceIsOver(s) {
		// Grace periods that end together are handled oldest first, whichever timer fires first.
		a.changed = true
		a.retryWaiting()
	}
	d := a.decide(s)
	d.Renumbered = a.describeRenumbering(r.Held, d.Addresses)
	delete(a.woken, s)
	a.confirmStatus(r)
	return d
}

// learn records a Service's request and the announcers' reports on its addresses.
func (a *Allocator) learn(r Request) *service {
	s := a.upsert(r)
	a.updateHistories(s, r.Evidence)
	a.learnNextHops(s, r.NextHops)
	a.learnDeclined(s, r)
	return s
}

// confirmStatus releases a Service's old addresses once its status lists exactly the current ones.
func (a *Allocator) confirmStatus(r Request) {
	if s := a.services[r.Key]; s != nil && sameAddresses(r.Held, s.assigned) {
		a.releaseDropped(s)
	}
}

// decide chooses and assigns the addresses of s, and records whether s is still waiting for any.
func (a *Allocator) decide(s *service) Decision {
	a.followSubnet(s)
	if !s.allocated {
		if d, foreign := a.leaveAlone(s.key, s.assigned); foreign {
			a.setWaiting(s, d, [2][]string{})
			return d
		}
	}
	a.updateSharingGrace(s)
	isAdoption := !s.allocated
	slots, full, left := a.fillSlots(s)
	if !isAdoption && a.followRequests(s, left) {
		slots, full, _ = a.fillSlots(s)
	}
	a.displaceJoiners(s)
	a.updateSharingGrace(s)
	d := a.buildDecision(s, slots)
	a.setWaiting(s, d, full)
	return d
}

// fillSlots assigns s as many of the addresses that it wants as are available. It returns the slots
// and the full pools of the last round, and the addresses that s has left for requested ones.
func (a *Allocator) fillSlots(s *service) (slots []slot, full [2][]string, left []departure) {
	former, retryAt := a.formerAddresses(s, false)
	a.memory.recheckAt = earlier(a.memory.recheckAt, retryAt)
	// Each round fills at most one slot per family, so the next round sees the updated pools and
	// quotas.
	for {
		slots = a.slots(s)
		full = a.findAddresses(s, slots, former)
		left = append(left, a.departures(s, slots)...)
		a.assign(s, slots)
		if !slices.ContainsFunc(slots, slot.gains) || !slices.ContainsFunc(slots, slot.unmet) {
			return slots, full, left
		}
	}
}

// Foreign returns the decision for a Service whose status another controller has written with an
// address outside the pools. It returns false for any other Service. Unlike Decide, it allocates
// nothing.
func (a *Allocator) Foreign(r Request) (Decision, bool) {
	if len(r.Given) > 0 || a.Assigned(r.Key) != nil {
		return Decision{}, false
	}
	return a.leaveAlone(r.Key, distinct(r.Held))
}

// leaveAlone returns the decision not to touch shown, the ingress addresses that another controller
// wrote for a Service. It returns false if they are all in our pools, and so can be adopted.
func (a *Allocator) leaveAlone(key Key, shown []netip.Addr) (Decision, bool) {
	stray := slices.IndexFunc(shown, func(addr netip.Addr) bool { return a.segmentOf(addr) == nil })
	if stray < 0 {
		return Decision{}, false
	}
	d := Decision{Addresses: slices.Clone(shown), Foreign: true, Reason: ForeignAddress,
		Message: condition.Allocated(nil, fmt.Sprintf("%s was not given by this controller and is in no pool: left alone", shown[stray]), TakeOver(key))}
	for _, addr := range shown {
		if b, excluded := a.exclusions.why(addr); excluded && b.reason == NodeAddress {
			d.Reason = NodeAddress
			d.Message = condition.Allocated(nil, fmt.Sprintf("%s was not given by this controller and is %s", addr, b.text), TakeOver(key))
			break
		}
	}
	return d, true
}

// TakeOver returns advice for the user, with a kubectl command, on clearing a status that another
// controller wrote so that the Service gets an address from us. kube-vip lets a Service use the
// control plane's IP, which the controller cannot always recognize and must not take over.
func TakeOver(key Key) string {
	namespace, name, _ := strings.Cut(string(key), "/")
	return fmt.Sprintf("if it does not share the control plane's IP, and if no other controller serves it, clear its status: kubectl -n %s patch service %s --subresource=status --type=merge -p '{\"status\":{\"loadBalancer\":null}}'",
		namespace, name)
}

// lost reports whether s must give up addr to another Service: either s was edited and can no
// longer share it, or its status listed an address that belongs to the other Service.
func (a *Allocator) lost(s *service, addr netip.Addr) bool {
	return a.mustStopSharing(s, addr) || slices.ContainsFunc(a.conflictingUsers(s, addr), func(u *service) bool {
		givenToOther := u.allocated && !s.mayShareDuringGrace(u) && !a.yields(u, s, addr)
		otherIsSenior := !s.allocated && seniority(u.precedence, s.precedence) < 0
		return givenToOther || otherIsSenior
	})
}

// mismatch returns the reason why addr is no longer suitable for s, which has it, or "" if it is
// suitable. move reports whether the address should be replaced.
func (a *Allocator) mismatch(s *service, addr netip.Addr) (text string, move bool) {
	switch {
	case !a.movesOnlyForConflict(s, addr):
		return a.ruleMismatch(s, addr)
	case s.history(addr).boundary:
		return "it is the first or last address of its subnet", true
	}
	return "another machine uses it", true
}

// movesOnlyForConflict reports whether addr is to be replaced for the sole reason that another host
// uses it.
func (a *Allocator) movesOnlyForConflict(s *service, addr netip.Addr) bool {
	if !a.leavesInUse(s, addr) {
		return false
	}
	_, move := a.ruleMismatch(s, addr)
	return !move
}

// ruleMismatch returns the reason why addr is no longer suitable for s, or "", and whether to
// replace it. Unlike mismatch, it ignores conflicts with another host unless the user has declined
// the address.
func (a *Allocator) ruleMismatch(s *service, addr netip.Addr) (text string, move bool) {
	h := a.allocations[addr]
	p := a.byName[a.sourcePool(addr)]
	if a.mustLeaveNextHop(s, addr) {
		return "a node uses it as a next hop", true
	}
	if s.history(addr).declined {
		return "it is declined", true
	}
	if a.renumbered(addr).IsValid() {
		return "its pool has a new subnet", true
	}
	move = p != nil && p.OnMismatch == config.Reassign
	if b, excluded := a.exclusions.why(addr); excluded {
		return "it is " + b.text, move
	}
	if h.segment == nil {
		if p.awaitsSubnet(familyOf(addr)) != nil {
			return "its pool has no subnet yet", false
		}
		return "it is in no pool any more", move
	}
	if text = a.violatedRule(s, addr, h.segment); text == "" {
		return "", false
	}
	return text, move
}

// violatedRule describes the pool rule that s violates by having addr, which lies in seg, or
// returns "". It ignores rules that apply only to new allocations, such as quotas.
func (a *Allocator) violatedRule(s *service, addr netip.Addr, seg *segment) string {
	p := seg.pool
	switch {
	case p.State == config.Disabled:
		return p.closed().text()
	case p.avoids(addr):
		return fmt.Sprintf("pool %q avoids .0 and .255", p.Name)
	case seg.owner == s.key:
		return ""
	case seg.owner != "":
		return "it is reserved for " + string(seg.owner)
	}
	r := s.request()
	requested := slices.Contains(r.addresses, addr) || slices.Contains(r.pools, p.Name)
	if no := a.checkSelectors(s, p, requested); no != nil {
		return no.text()
	}
	return ""
}

// findAddresses searches for addresses for the slots that need one, and stores the results in
// slots. It tries one slot per family at a time, and stops at the first success. It returns the
// names of the pools that had no room, by family.
func (a *Allocator) findAddresses(s *service, slots []slot, former []netip.Addr) (full [2][]string) {
	v4, v6 := openSlots(make([]*slot, 0, 1), slots, IPv4), openSlots(make([]*slot, 0, 1), slots, IPv6)
	var wait *refusal // also applies to the later pairs, whose addresses depend on the earlier ones
	for _, pair := range pairs(v4, v6, s.needsBothFamilies(slots)) {
		q := a.newSearch(s, slots, pair)
		q.former = former
		var r result
		r, wait = q.run(wait)
		for i, t := range pair {
			full[i] = append(full[i], r.fullPools[i]...)
			if t != nil {
				t.got, t.refused = r.found[i], r.refused[i]
			}
		}
		if r.found != [2]netip.Addr{} {
			break
		}
	}
	return full
}

// pairs groups IPv4 and IPv6 slots to be searched together. If every is set, it returns all
// combinations. Otherwise it zips the two lists, padding the shorter with nil.
func pairs(v4, v6 []*slot, every bool) [][2]*slot {
	if !every {
		out := make([][2]*slot, max(len(v4), len(v6)))
		for family, slots := range [2][]*slot{v4, v6} {
			for i, t := range slots {
				out[i][family] = t
			}
		}
		return out
	}
	var out [][2]*slot
	for _, t := range v4 {
		for _, u := range v6 {
			out = append(out, [2]*slot{t, u})
		}
	}
	return out
}

// assign updates s to have exactly the addresses that its slots kept or found, dropping and
// acquiring addresses as needed.
func (a *Allocator) assign(s *service, slots []slot) {
	want := outcome(s, slots)
	for _, addr := range slices.Clone(s.assigned) {
		if !slices.Contains(want, addr) {
			s.leftSharing = s.leftSharing || s.allocated && a.lost(s, addr)
			if a.leavesInUse(s, addr) {
				s.inUseReplaced++
			}
			a.drop(s, addr)
		}
	}
	for _, addr := range want {
		delete(a.holds.byAddress, addr)
		switch {
		case !slices.Contains(s.assigned, addr):
			a.recordJoin(s, addr)
			a.acquire(s, addr)
		case !s.allocated:
			a.recordAdoption(s, addr)
		}
	}
	switch {
	case len(want) == 0:
		s.allocated, s.since = false, 0
	case !s.allocated:
		s.allocated, s.since = true, microsOf(a.now)
		for _, addr := range want {
			a.markChanged(addr, s.sharing != nil) // an adopted address can be shared from now on
		}
	}
	s.assigned = want
	for _, t := range slots {
		if t.gains() && t.keeps() {
			moveRequested := t.requestsOther || a.declined[t.kept[0]]
			s.reassigned = !moveRequested && !a.renumbered(t.kept[0]).IsValid()
		}
	}
}
