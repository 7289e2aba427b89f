package ipam

import (
	"net/netip"
	"slices"
)

// checkQuota returns a refusal if allocating addr from p would exceed the quota of the Service's
// namespace, and nil otherwise. A zero addr stands for any free address of family f. An address
// that the namespace already has needs no quota.
func (s *search) checkQuota(r result, p *pool, f Family, addr netip.Addr) *refusal {
	if p.MaxPerNamespace == 0 {
		return nil
	}
	if h := s.allocations[addr]; h != nil && h.inNamespace(s.s.namespace()) {
		return nil
	}
	if !p.quotaReached(s.s.namespace(), s.givesBack(r, p, f)) {
		return nil
	}
	return refuse(QuotaExceeded, "namespace %s may not have more than %d addresses of pool %q",
		s.s.namespace(), p.MaxPerNamespace, p.Name).noRoomIn(p)
}

// givesBack returns the net number of addresses that the namespace returns to p if the Service gets
// a new address of family f, not counting that new address. It is the credit for the quota check,
// and may be negative.
func (s *search) givesBack(r result, p *pool, f Family) int {
	n := s.countExclusive(p, s.s.dropped) + s.countExclusive(p, s.gone) + s.countExclusive(p, s.slots[f.index()].kept)
	for other, addr := range r.found {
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

// countExclusive returns how many of addresses are in p and are not shared with another Service in
// the same namespace.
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
