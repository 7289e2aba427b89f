package ipam

import (
	"net/netip"
	"slices"
)

// By default, neither a request nor a sharing key leads a Service into a pool that is meant for
// others. Both rules exempt a Service that is already in the pool, so they never cost it an address,
// or keep it from following the pool to a new range.

// hasAddressFrom reports whether a current address of s, allocated or still to be adopted, came
// from p. The pool's range may have changed since.
func (a *Allocator) hasAddressFrom(s *service, p *pool) bool {
	return slices.Contains(s.statusPools, p.Name) ||
		slices.ContainsFunc(s.assigned, func(addr netip.Addr) bool { return a.sourcePool(addr) == p.Name })
}

// checkRequest returns nil if s may explicitly request p or one of its addresses, and otherwise a
// refusal. A request overrides the pool's serviceSelector, but not its namespaces.
func (a *Allocator) checkRequest(s *service, p *pool) *refusal {
	switch {
	case p.forNamespace(s):
		return nil
	case p.EnforceNamespaces == nil && !a.hasAddressFrom(s, p):
		return refuse(NamespaceNotAllowed, "%s even on request, unless it has enforceNamespaces: false", p.notFor(s.namespace()))
	case p.EnforceNamespaces != nil && *p.EnforceNamespaces:
		return refuse(NamespaceNotAllowed, "%s", p.notFor(s.namespace()))
	}
	return nil
}

// needsRequestToShare reports whether the Service's sharing key is not enough to join addr, which
// lies in seg. Sharing keys are cluster-wide, so another team may have chosen the same key for an
// address in a pool without autoAssign, such as a public one.
func (s *search) needsRequestToShare(seg *segment, addr netip.Addr) bool {
	p := seg.pool
	if p.AutoAssign || slices.Contains(s.s.request().pools, p.Name) {
		return false
	}
	for u := range s.users(addr) {
		if u.namespace() == s.s.namespace() {
			return false
		}
	}
	// The address of the other family may be requested or reserved in this pool.
	getsAnother := slices.ContainsFunc(s.found[:], func(found netip.Addr) bool { return s.poolOf(found) == p })
	recreated := slices.Contains(s.released[s.s.key].addresses, addr)
	return !getsAnother && !recreated && !s.hasAddressFrom(s.s, p)
}
