package ipam

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// A full pool, a quota or a missing family must not put an internal Service on the internet. So a
// Service of a private pool gets a free address of an open public pool only on request, unless it is
// public already. A Service that is public must be able to grow, and to follow a renumbering.
//
// The rule revises a finished search. The rules in dualstack.go depend on what the open pools would
// give, so leaving these pools out from the start would change other Services' addresses too.

// isPublicRange reports whether r has IPv4 addresses outside RFC 1918 and RFC 6598. IPv6 shows nothing,
// because internal networks use global addresses too.
func isPublicRange(r netipx.IPRange) bool {
	for _, text := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"} {
		if private := netip.MustParsePrefix(text); private.Contains(r.From()) && private.Contains(r.To()) {
			return false
		}
	}
	return r.From().Is4()
}

// isPublic reports whether p, which may be nil, has a public IPv4 address.
func (p *pool) isPublic() bool { return p != nil && p.hasPublicRange }

// isOpenAndPublic reports whether p, which may be nil, gives public addresses to every Service.
func (p *pool) isOpenAndPublic() bool { return p.isPublic() && p.isOpen() }

// isPrivate reports whether p, which may be nil, has IPv4, and is not public. That includes host parts
// that wait for their subnet, because a Service would keep a public address for good.
func (p *pool) isPrivate() bool { return p != nil && p.hasFamily(IPv4) && !p.isPublic() }

// confiningPool returns a private pool of the Service, if r gives it a free address of an open public
// pool that it must not get. Otherwise it returns nil.
func (s *search) confiningPool(r result) *pool {
	isFreeAndPublic := func(addr netip.Addr) bool { return s.poolOf(addr).isOpenAndPublic() && s.isOrdinaryFree(addr) }
	if len(s.s.request().pools) > 0 || !slices.ContainsFunc(r.found[:], isFreeAndPublic) {
		return nil
	}
	own := s.poolsOfOwnAddresses(r)
	if s.hasPublicAddress() || slices.ContainsFunc(own, (*pool).isPublic) {
		return nil
	}
	own = append(own, s.leadingPrivatePool())
	if i := slices.IndexFunc(own, (*pool).isPrivate); i >= 0 {
		return own[i]
	}
	return nil
}

// wouldBecomePublic reports whether p is an open public pool, a private pool precedes all public pools for
// the Service, and the Service neither has a public address nor gets a new one in r.
func (s *search) wouldBecomePublic(r result, p *pool) bool {
	if !p.isOpenAndPublic() || s.hasPublicAddress() {
		return false
	}
	// A previous address does not count, or a recreated Service would get back only its first family.
	isNewAndPublic := func(addr netip.Addr) bool { return s.poolOf(addr).isPublic() && !s.justHad(addr) }
	return !slices.ContainsFunc(r.found[:], isNewAndPublic) && s.leadingPrivatePool() != nil
}

// hasPublicAddress reports whether the Service has an address from a public pool, even one that is being
// replaced.
func (s *search) hasPublicAddress() bool {
	isFromPublicPool := func(addr netip.Addr) bool { return s.byName[s.sourcePool(addr)].isPublic() }
	return slices.ContainsFunc(s.s.assigned, isFromPublicPool) || slices.ContainsFunc(s.s.dropped, isFromPublicPool)
}

// poolsOfOwnAddresses returns the pool of each address that the Service requests, keeps or has reserved,
// and that it shares or gets back in r. An address in no pool yields nil.
func (s *search) poolsOfOwnAddresses(r result) (out []*pool) {
	for _, addr := range s.s.request().addresses {
		out = append(out, s.poolOfRequest(addr))
	}
	for _, f := range s.s.families {
		for _, addr := range s.staying(r, f) {
			out = append(out, s.byName[s.sourcePool(addr)])
		}
	}
	for _, seg := range s.reserved[s.s.key] {
		out = append(out, seg.pool)
	}
	for _, addr := range r.found {
		if addr.IsValid() && !s.isOrdinaryFree(addr) {
			out = append(out, s.poolOf(addr))
		}
	}
	return out
}

// leadingPrivatePool returns a private pool that precedes all public pools, or nil. It considers only
// the active autoAssign pools that select the Service. At equal priority, a private pool with
// namespaces or selectors counts as earlier, because users append such pools to the list.
func (s *search) leadingPrivatePool() *pool {
	var firstPublic *pool
	for _, p := range s.byPriority {
		if firstPublic != nil && p.Priority < firstPublic.Priority {
			break
		}
		switch {
		case !p.servesAutomatically(s.s):
		case p.isPublic():
			firstPublic = cmp.Or(firstPublic, p)
		case p.isPrivate() && (firstPublic == nil || p.isRestricted()):
			return p
		}
	}
	return nil
}

// checkConfinement returns a refusal if p has addresses of family f that a confined Service must not get.
func (s *search) checkConfinement(p *pool, f Family) *refusal {
	if s.confinedBy == nil || !p.isOpenAndPublic() || !p.hasFamily(f) {
		return nil
	}
	return refuse(NoPool, "pool %q is public, and gives one only on request, because the Service belongs to the private pool %q", p.Name, s.confinedBy.Name)
}
