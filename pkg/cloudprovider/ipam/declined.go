package ipam

import (
	"net/netip"
	"slices"
)

// A Service may decline an automatically chosen address that another host uses, and then gets a
// different address. A declined address is allocated last until it is served again; otherwise a
// Service would alternate between two such addresses. A new leader starts without this state.
//
// The allocator also replaces such an address automatically if the Service never worked on it. In
// that case it never picks a previously declined address, because nothing indicates that the other
// host is gone. The replacement comes from the same pool, because a single-IP pool is a way to
// choose that IP. The same goes for the network and broadcast addresses of a subnet.

// maxInUseReplaced limits the consecutive automatic replacements for one Service. A pool may lie
// entirely in a DHCP range, or one host may respond for every address.
const maxInUseReplaced = 5

// Chose reports whether the allocator picked addr for the Service automatically: the Service has
// addr, but neither requests it nor has a reservation for it.
func (a *Allocator) Chose(key Key, addr netip.Addr) bool {
	s := a.services[key]
	if s == nil || !slices.Contains(s.assigned, addr) || slices.Contains(s.request().addresses, addr) {
		return false
	}
	return !a.isReservedFor(s, addr)
}

// learnDeclined records which automatically chosen addresses of s are declined or used by another
// host, according to r. It forgets earlier declines of addresses that are now served.
func (a *Allocator) learnDeclined(s *service, r Request) {
	for i := range s.histories {
		s.histories[i].declined = false
		s.histories[i].inUse = false
	}
	for _, addr := range r.Evidence.Served {
		delete(a.declined, addr)
	}
	if a.Chose(s.key, r.Declined) {
		s.editHistory(r.Declined).declined = true
		a.declined[r.Declined] = true
	}
	for _, addr := range r.InUse {
		if a.Chose(s.key, addr) {
			h := s.editHistory(addr)
			h.inUse, h.boundary = true, slices.Contains(r.Boundaries, addr)
			a.declined[addr] = true
		}
	}
	unserved := func(addr netip.Addr) bool { return !slices.Contains(r.Evidence.Served, addr) }
	if !slices.ContainsFunc(s.assigned, unserved) {
		s.inUseReplaced = 0
	}
}

// leavesInUse reports whether addr should be replaced automatically because another host uses it.
// It returns false if the user declined addr explicitly, if addr is shared, or if s has reached
// maxInUseReplaced.
func (a *Allocator) leavesInUse(s *service, addr netip.Addr) bool {
	h := s.history(addr)
	if !h.inUse || h.declined || s.inUseReplaced >= maxInUseReplaced {
		return false
	}
	for u := range a.users(addr) {
		if u != s {
			return false // a replacement would end the sharing
		}
	}
	return true
}

// sourcePool returns the name of the pool that contains an allocated address, or that contained
// it last.
func (a *Allocator) sourcePool(addr netip.Addr) string {
	if p := a.poolOf(addr); p != nil {
		return p.Name
	}
	return a.origins[addr]
}
