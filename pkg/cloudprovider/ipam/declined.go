package ipam

import (
	"net/netip"
	"slices"
)

// A Service may decline an address that the allocator chose and a foreign host uses. It then moves
// to another one. The declined address is given out last until it is served again, or two such
// addresses would take turns. A new leader starts without that memory.

// Chose tells whether a Service holds an address that it does not request, and that is not
// reserved for it.
func (a *Allocator) Chose(key Key, addr netip.Addr) bool {
	s := a.services[key]
	if s == nil || !slices.Contains(s.held, addr) || slices.Contains(s.request().addresses, addr) {
		return false
	}
	seg := a.allocations[addr].segment
	return seg == nil || seg.owner != key
}

// learnDeclined notes which address a Service declines now.
func (a *Allocator) learnDeclined(s *service, r Request) {
	for i := range s.histories {
		s.histories[i].declined = false
	}
	for _, addr := range r.Evidence.Served {
		delete(a.declined, addr)
	}
	if a.Chose(s.key, r.Declined) {
		s.editHistory(r.Declined).declined = true
		a.declined[r.Declined] = true
	}
}
