package ipam

import (
	"net/netip"
	"slices"
)

// quota says, if the namespace has its share of a pool already, so: for an
// address, which may be one that it shares, or for any that is free.
func (s *search) quota(p *pool, f Family, addr netip.Addr) *refusal {
	if p.MaxPerNamespace == 0 {
		return nil
	}
	if h := s.allocations[addr]; h != nil && h.inNamespace(s.s.namespace()) {
		return nil
	}
	if !p.quotaReached(s.s.namespace(), s.givesBack(p, f)) {
		return nil
	}
	return refuse(QuotaExceeded, "namespace %s may not have more than %d addresses of pool %q",
		s.s.namespace(), p.MaxPerNamespace, p.Name).noRoomIn(p)
}

// givesBack returns by how many addresses the namespace will have less of a
// pool if the Service gets one of family f, that one not counted.
func (s *search) givesBack(p *pool, f Family) int {
	n := s.countExclusive(p, s.s.dropped) + s.countExclusive(p, s.gone) + s.countExclusive(p, s.slots[f.index()].kept)
	for other, addr := range s.found {
		if !addr.IsValid() {
			continue
		}
		n += s.countExclusive(p, s.slots[other].kept)
		if h := s.allocations[addr]; s.segmentOf(addr).pool == p && (h == nil || !h.inNamespace(s.s.namespace())) {
			n--
		}
	}
	return n
}

// countExclusive returns how many of some addresses are of a pool and not kept in the
// namespace by another Service.
func (s *search) countExclusive(p *pool, addresses []netip.Addr) int {
	n := 0
	for _, addr := range addresses {
		h := s.allocations[addr]
		another := func(u *service) bool { return u != s.s && u.namespace() == s.s.namespace() }
		if h.segment != nil && h.segment.pool == p && !slices.ContainsFunc(h.holders, another) {
			n++
		}
	}
	return n
}
