package ipam

import (
	"cmp"
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// takeRequested gives family f the address that the Service requests, or refuses it. Without a
// request, it takes a free address that is reserved for the Service, if there is one.
func (s *search) takeRequested(r result, f Family) result {
	if addr := s.slots[f.index()].address; addr.IsValid() {
		if no := s.checkRequested(r, f, addr); no != nil {
			return r.refuse(f, no)
		}
		return s.take(r, addr)
	}
	for _, seg := range s.reserved[s.s.key] {
		if familyOf(seg.From()) != f || seg.pool.closed() != nil || !s.poolRequested(&seg) {
			continue
		}
		if addr, ok := seg.pool.pick(seg.free, f, s.s.key, s.skips); ok {
			return s.take(r, addr)
		}
	}
	return r
}

// checkRequested returns nil if the Service may have the requested addr, and otherwise a refusal.
func (s *search) checkRequested(r result, f Family, addr netip.Addr) *refusal {
	seg := s.segmentOf(addr)
	if seg == nil {
		return cmp.Or(s.unresolved(addr), refuse(AddressNotInPool, "%s is not in any pool%s", addr, s.specialUse(addr)))
	}
	if b, excluded := s.exclusions.why(addr); excluded {
		return refuse(b.reason, "%s is %s", addr, b.text)
	}
	if !s.poolRequested(seg) {
		return refuse(AddressNotInPool, "%s is in pool %q, which is not requested", addr, seg.pool.Name)
	}
	if no := s.checkRules(seg, addr); no != nil {
		return no.about(addr)
	}
	if seg.owner == "" {
		if no := s.checkQuota(r, seg.pool, f, addr); no != nil {
			return no
		}
	}
	if other := s.firstConflict(s.s, addr); other != nil {
		return s.s.explainConflict(addr, other).noRoomIn(seg.pool)
	}
	return nil
}

// poolRequested reports whether the slot being filled may take an address from seg's pool. A slot
// without a pool constraint accepts any pool.
func (s *search) poolRequested(seg *segment) bool {
	return s.slots[familyOf(seg.From()).index()].acceptsPool(seg.pool)
}

// checkRules returns nil if the pool's rules let the Service have the requested addr, which lies in
// seg, and otherwise a refusal. It does not check quotas or current use.
func (s *search) checkRules(seg *segment, addr netip.Addr) *refusal {
	if no := seg.pool.closed(); no != nil {
		return no
	}
	if seg.pool.avoids(addr) {
		return refuse(AddressNotInPool, "pool %q avoids .0 and .255", seg.pool.Name)
	}
	if seg.owner == s.s.key {
		return nil
	}
	if no := s.checkRequest(s.s, seg.pool); no != nil {
		return no
	}
	if seg.owner != "" {
		return refuse(AddressInUse, "it is reserved for %s", seg.owner)
	}
	return nil
}

// specialUse returns a message suffix that explains why addr is excluded or has a special purpose,
// or "" for an ordinary address.
func (s *search) specialUse(addr netip.Addr) string {
	if b, excluded := s.exclusions.why(addr); excluded {
		return ": it is " + b.text
	}
	if use := config.SpecialPurpose(addr); use != "" {
		return ": it is set aside for " + use
	}
	return ""
}
