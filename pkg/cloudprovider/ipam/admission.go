package ipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// By default, neither a request nor a sharing key leads a Service into a pool that is meant for
// others. Both rules exempt a Service that is already in the pool, so they never cost it an address,
// or keep it from following the pool to a new range.

// addressesFrom returns the current addresses of s, allocated or still to be adopted, that came from
// p. The pool's range may have changed since. An address can appear twice.
func (a *Allocator) addressesFrom(s *service, p *pool) []netip.Addr {
	var out []netip.Addr
	for _, c := range s.confirmed {
		if c.Pool == p.Name {
			out = append(out, c.Address)
		}
	}
	for _, addr := range s.assigned {
		if a.sourcePool(addr) == p.Name {
			out = append(out, addr)
		}
	}
	return out
}

// isInPool reports whether s has an address from p that is not reserved for it. A reservation admits
// a Service to one address, also while that follows the pool to a new subnet.
func (a *Allocator) isInPool(s *service, p *pool) bool {
	return slices.ContainsFunc(a.addressesFrom(s, p), func(addr netip.Addr) bool {
		return !a.isReservedFor(s, cmp.Or(p.hostParts(familyOf(addr)).Renumbered(addr), addr))
	})
}

// checkRequest returns nil if s may explicitly request p or one of its addresses, and otherwise a
// refusal. A request overrides the pool's serviceSelector, but not its namespaces.
func (a *Allocator) checkRequest(s *service, p *pool) *refusal {
	switch {
	case p.forNamespace(s):
		return nil
	case p.EnforceNamespaces == nil && !a.isInPool(s, p):
		return refuse(NamespaceNotAllowed, "%s even on request, unless it has enforceNamespaces: false", p.notFor(s.namespace()))
	case p.EnforceNamespaces != nil && *p.EnforceNamespaces:
		return refuse(NamespaceNotAllowed, "%s", p.notFor(s.namespace()))
	}
	return nil
}

// needsRequestToShare reports whether the Service's sharing key is not enough to join addr, which
// lies in seg. Sharing keys are cluster-wide, so another team may have chosen the same key. That does
// harm in a pool without autoAssign, and where it would make a private Service public. It also does with
// the policy Local, because the same selector matches other pods in another namespace, and one node may
// not have both.
func (s *search) needsRequestToShare(r result, seg *segment, addr netip.Addr) bool {
	p := seg.pool
	isNewAndLocal := s.s.sharing.selector != "" && s.s.hasNoAddress()
	if p.AutoAssign && !isNewAndLocal && !s.wouldBecomePublic(r, p) {
		return false
	}
	if slices.Contains(s.s.request().pools, p.Name) || s.namespaceHas(addr) || s.justHad(addr) {
		return false
	}
	// The address of the other family may be requested or reserved in this pool.
	getsAnother := slices.ContainsFunc(r.found[:], func(found netip.Addr) bool { return s.poolOf(found) == p })
	return !getsAnother && len(s.addressesFrom(s.s, p)) == 0
}

// namespaceHas reports whether a Service in the Service's namespace has addr.
func (s *search) namespaceHas(addr netip.Addr) bool {
	for u := range s.users(addr) {
		if u.namespace() == s.s.namespace() {
			return true
		}
	}
	return false
}

// awaitCorrection returns a refusal if the Service's unknown annotation may be a misspelt request,
// so that the search may have found its first address in the wrong pool. Otherwise it returns nil.
// The refusal names that pool, because removing the annotation may make the Service public.
func (s *search) awaitCorrection(r result) *refusal {
	if s.s.misspelt == nil || !s.s.hasNoAddress() || slices.ContainsFunc(r.found[:], s.isReservedOrPrevious) {
		return nil
	}
	// With several addresses of a family, a shared one comes before the previous ones.
	for _, f := range s.s.families {
		if _, ok := s.previousAddress(r, f); ok && s.s.request().count > 1 {
			return nil
		}
	}
	var pools []string
	for _, addr := range r.found {
		if addr.IsValid() {
			pools = append(pools, fmt.Sprintf("pool %q", s.poolOf(addr).Name))
		}
	}
	if len(pools) == 0 {
		return nil
	}
	return refuse(InvalidRequest, "no address is given out until you correct the unknown annotation %s, or remove it to get an address of %s",
		*s.s.misspelt, strings.Join(slices.Compact(pools), " and "))
}

// postpone refuses the addresses in r, except reserved and previous ones. It changes nothing if no is
// nil.
func (s *search) postpone(r result, no *refusal) result {
	for _, addr := range r.found {
		if no != nil && addr.IsValid() && !s.isReservedOrPrevious(addr) {
			r = r.refuse(familyOf(addr), no)
		}
	}
	return r
}
