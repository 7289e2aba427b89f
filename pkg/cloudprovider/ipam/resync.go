package ipam

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Resync decides for all Services at once, as is needed after Configure. requests must have an
// entry for each Service that wants addresses; other Services keep theirs, but stop waiting. All
// requests are registered before anything is allocated, so a Service that has just become ours
// keeps the addresses in its status.
//
// committed has the addresses that a Service's status lists, or will list once a write that was
// already sent is applied. Any later decision for a Service in committed is cancelled and made
// again, with the same result if that still fits. Resync returns the Services whose decision was
// cancelled and that are not reassigned now.
func (a *Allocator) Resync(requests []Request, committed map[Key][]netip.Addr, now time.Time) (cancelled []Key) {
	a.expireCooldowns(now)
	a.planned = map[*service][]netip.Addr{}
	entries := a.registerAll(requests)
	for _, e := range formerSharersLast(entries) {
		addresses, known := committed[e.key]
		if known {
			e.cancelled = a.cancel(e.service, *e.latest, addresses)
		}
		if !known || sameAddresses(addresses, e.latest.Held) {
			a.confirmStatus(*e.latest)
		}
	}
	a.followSubnets()
	for _, e := range entries {
		a.requesters.set(e.service)
		e.group = a.groupOf(e)
	}
	slices.SortFunc(entries, func(x, y *resyncEntry) int {
		return cmp.Or(cmp.Compare(x.group, y.group), byAge(x.service, y.service))
	})
	for _, e := range entries {
		a.freePlanned(e.service)
		a.decide(a.learn(*e.latest))
		if e.cancelled && !e.reassigned {
			cancelled = append(cancelled, e.key)
		}
	}
	a.planned = nil
	a.retryWaiting()
	return cancelled
}

// resyncEntry is a Service during a Resync.
type resyncEntry struct {
	*service
	latest    *Request
	cancelled bool // its last decision was cancelled
	group     resyncGroup
}

// resyncGroup orders the decisions of a Resync. Within a group, the oldest Service is first.
type resyncGroup int

const (
	groupListing   resyncGroup = iota // its external IP is free now, and an older Service may be waiting
	groupCancelled                    // early, so that others can have the planned addresses it leaves
	groupWaiting                      // its request is not met yet
	groupServed                       // at most, it exchanges one working address for another
)

func (a *Allocator) groupOf(e *resyncEntry) resyncGroup {
	_, waits := a.waiting[e.service]
	open := func(t slot) bool { return !t.keeps() || t.requestsOther }
	switch {
	case a.requestsListed(e.latest):
		return groupListing
	case e.cancelled:
		return groupCancelled
	case waits, !e.allocated, slices.ContainsFunc(a.slots(e.service), open):
		return groupWaiting
	}
	return groupServed
}

// registerAll creates or updates the records of the Services in requests, and returns them in order
// of seniority. All other Services stop waiting.
func (a *Allocator) registerAll(requests []Request) []*resyncEntry {
	entries := make([]*resyncEntry, len(requests))
	for i := range requests {
		entries[i] = &resyncEntry{latest: &requests[i]}
	}
	slices.SortFunc(entries, func(x, y *resyncEntry) int { return seniority(precedenceOf(*x.latest), precedenceOf(*y.latest)) })
	listed := make(map[Key]bool, len(entries))
	for _, e := range entries {
		r := *e.latest
		// If ports clash, the Service that is decided next leaves the shared address. That must be
		// the edited Service, so its new ports count only from its own decision on.
		if s := a.services[r.Key]; s != nil {
			r.Ports = s.ports
		}
		e.service = a.upsert(r)
		a.resolveRequest(e.service)
		listed[r.Key] = true
	}
	for key, s := range a.services {
		if !listed[key] {
			delete(a.waiting, s)
			a.requesters.forget(key)
		}
	}
	return entries
}

// formerSharersLast returns entries with the Services that had to stop sharing at the end, so that
// the other Services take their shared addresses back first.
func formerSharersLast(entries []*resyncEntry) []*resyncEntry {
	var stayed, left []*resyncEntry
	for _, e := range entries {
		if e.leftSharing {
			left = append(left, e)
		} else {
			stayed = append(stayed, e)
		}
	}
	return append(stayed, left...)
}

// cancel returns s to its committed addresses, and reports whether it had others. It does not take
// back an address that s has lost to another Service. It does nothing if s has no claim to a
// committed address, because someone else has then written the status, which will be repaired.
//
// For example, an edit has moved s from 192.0.2.1 to 192.0.2.200, and the write waits for its turn.
// So .200 is assigned, and .1 is dropped but still committed. cancel assigns .1 again, and keeps .200
// as planned. If the edit was undone, the next decision leaves s on .1, and .200 is free. Otherwise
// it moves s to .200 again.
func (a *Allocator) cancel(s *service, r Request, committed []netip.Addr) bool {
	unclaimed := func(addr netip.Addr) bool {
		return !slices.Contains(s.assigned, addr) && !slices.Contains(s.dropped, addr)
	}
	if sameAddresses(s.assigned, committed) || slices.ContainsFunc(committed, unclaimed) {
		return false
	}
	for _, addr := range slices.Clone(s.assigned) {
		if slices.Contains(committed, addr) {
			continue
		}
		a.drop(s, addr)
		if !slices.Contains(r.Held, addr) {
			a.releasePlanned(s, addr)
		}
	}
	if len(r.Given) > 0 || sameAddresses(committed, r.Held) {
		s.precedence = precedenceOf(r)
	}
	for _, addr := range committed {
		if slices.Contains(s.dropped, addr) && a.mayTakeBack(s, addr) {
			a.acquire(s, addr)
		}
	}
	slices.SortFunc(s.assigned, func(x, y netip.Addr) int { return slices.Index(committed, x) - slices.Index(committed, y) })
	for _, c := range r.Given {
		if slices.Contains(s.assigned, c.Address) {
			a.setJoinNumber(s, c.Address, c.Joined)
		}
	}
	s.restoreHistories(r)
	return true
}

// mayTakeBack reports whether s may return to addr, which it has dropped: each Service on addr
// matches s, or may share with it during a grace period.
func (a *Allocator) mayTakeBack(s *service, addr netip.Addr) bool {
	for _, u := range a.conflictingUsers(s, addr) {
		inGrace := !s.leftSharing && (s.graceEnds != 0 || u.graceEnds != 0)
		if !inGrace || !s.mayShareDuringGrace(u) {
			return false
		}
	}
	return true
}

// releasePlanned releases a dropped address that never reached the status of s, but keeps it out of
// the free ranges until s is decided again. Otherwise a Service that has lost its own planned address
// would take the next Service's, and so on.
func (a *Allocator) releasePlanned(s *service, addr netip.Addr) {
	a.planned[s] = append(a.planned[s], addr)
	a.release(s, addr)
	if seg := a.segmentOf(addr); seg != nil {
		seg.free.cooling.cut(single(addr))
	}
}

// freePlanned returns the planned addresses of s to the free ranges. They had no traffic, so they
// need no cool-down. Services that were to share an address each free it.
func (a *Allocator) freePlanned(s *service) {
	for _, addr := range a.planned[s] {
		if a.allocations[addr] == nil {
			delete(a.cooling, addr)
			a.markReady(addr)
		}
	}
}
