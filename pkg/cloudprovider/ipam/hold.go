package ipam

import (
	"net/netip"
	"slices"
	"time"
)

// kubectl replace --force deletes a Service and creates it again a moment later. In between, a
// waiting Service would take its address. So an address that a deletion frees is on hold: it counts
// as free in every search, but a Service whose search ends there waits until the hold is over. So the
// hold changes when a Service gets an address, and not which.

// holdPeriod is how long a deleted Service's address is on hold.
const holdPeriod = 3 * time.Second

// A hold keeps a free address for the Services that just had it.
type hold struct {
	addr    netip.Addr
	deleted Key
	ends    time.Time
}

// holds contains the addresses that are on hold.
type holds struct {
	byAddress map[netip.Addr]*hold
	queue     []*hold // oldest first, including holds that ended early

	// awaited has the first Service of each sharing group that waits for a hold to end.
	awaited map[sharingGroup]awaitedHold
}

type awaitedHold struct {
	*hold
	by *service
}

// Delete is like Release, for a Service that was deleted. For three seconds, the addresses that it
// frees go only to a Service that just had them or has them reserved. For a day, a new Service
// of the same name prefers them.
func (a *Allocator) Delete(key Key, now time.Time) {
	addresses := a.Assigned(key)
	a.Release(key, now)
	a.memory.remember(key, addresses, now)
	for _, addr := range addresses {
		if a.allocations[addr] == nil {
			h := &hold{addr: addr, deleted: key, ends: now.Add(holdPeriod)}
			a.holds.byAddress[addr] = h
			a.holds.queue = append(a.holds.queue, h)
		}
	}
}

// EndHolds ends the holds that are over, so that the next Wake serves the Services that waited for
// them. It returns the time until the next hold ends or a former address must be reconsidered, or 0
// if neither will happen.
func (a *Allocator) EndHolds(now time.Time) time.Duration {
	a.expireCooldowns(now)
	next := a.memory.recheckAt
	if len(a.holds.queue) > 0 {
		next = earlier(next, a.holds.queue[0].ends)
	}
	if next.IsZero() {
		return 0
	}
	return next.Sub(now)
}

// expireHolds ends the holds that are over, or that start in the future because the clock was set
// back.
func (a *Allocator) expireHolds() {
	for len(a.holds.queue) > 0 {
		h := a.holds.queue[0]
		if left := h.ends.Sub(a.now); 0 < left && left <= holdPeriod {
			return
		}
		a.holds.queue = a.holds.queue[1:]
		clear(a.holds.awaited) // the retry records again who still waits
		a.changed, a.moreRoom = true, true
		if a.holds.byAddress[h.addr] == h {
			delete(a.holds.byAddress, h.addr)
		}
	}
}

// holdOn returns the hold that keeps addr from the Service, or nil.
func (s *search) holdOn(addr netip.Addr) *hold {
	if h := s.holds.byAddress[addr]; h != nil && !s.isReservedOrPrevious(addr) {
		return h
	}
	return nil
}

// awaitHold returns a refusal if the Service must wait for a hold before it gets the addresses that
// the search has found, and otherwise nil.
func (s *search) awaitHold(r result) (no *refusal) {
	for _, addr := range r.found {
		if !addr.IsValid() || s.isReservedOrPrevious(addr) {
			continue
		}
		f := familyOf(addr)
		h, ahead := s.holdOn(addr), s.sharerAhead(f)
		switch {
		case h != nil && ahead == nil && s.s.sharing != nil:
			s.holds.awaited[s.s.sharingGroup(f)] = awaitedHold{h, s.s}
		case h == nil && !slices.Contains(s.s.request().addresses, addr):
			h = ahead
		}
		if h != nil && no == nil {
			no = h.refusal()
		}
	}
	return no
}

// sharerAhead returns the hold for which another Service waits, if this Service may then share that
// address of family f. Otherwise it returns nil. Without the hold, the search would have found the
// address, so the two Services must not be separated.
func (s *search) sharerAhead(f Family) *hold {
	if s.s.sharing == nil {
		return nil
	}
	other := s.holds.awaited[s.s.sharingGroup(f)]
	_, waits := s.waiting[other.by]
	if !waits || other.by == s.s || s.holds.byAddress[other.addr] != other.hold {
		return nil
	}
	if !s.s.mayShareWith(other.by) || s.sharedSegment(other.addr) == nil {
		return nil
	}
	return other.hold
}

func (h *hold) refusal() *refusal {
	no := refuse(AddressInUse, "%s is held for %s, in case the deleted Service %s is recreated", h.addr, holdPeriod, h.deleted)
	no.until = h.ends
	return no
}
