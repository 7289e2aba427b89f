package ipam

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the model's rule that a Service of a private pool stays out of the open public pools.
// No pool of a walk has addresses of RFC 6598.

func hasIPv4(p *config.Pool) bool { return p != nil && p.Ranges[0].From().Is4() }

func isPublic(p *config.Pool) bool {
	return p != nil && slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool {
		return r.From().Is4() && !(r.From().IsPrivate() && r.To().IsPrivate())
	})
}

func isOpen(p *config.Pool) bool { return p != nil && p.AutoAssign && !isRestricted(p) }

func isPrivate(p *config.Pool) bool { return hasIPv4(p) && !isPublic(p) }

// isSelectedAsPrivate reports whether a private pool precedes all public pools, among the active
// autoAssign pools that select r.
func (m *model) isSelectedAsPrivate(r Request) bool {
	pools := slices.DeleteFunc(slices.Clone(m.pools), func(p config.Pool) bool {
		return !p.AutoAssign || p.State != config.Active || !m.forNamespace(&p, r.Namespace) || !p.ServiceSelector.Matches(r.Labels)
	})
	for i, p := range pools {
		precedesAll := isPrivate(&p)
		for j, other := range pools {
			winsTie := i < j || isRestricted(&p)
			precedes := p.Priority > other.Priority || p.Priority == other.Priority && winsTie
			precedesAll = precedesAll && (precedes || !isPublic(&other))
		}
		if precedesAll {
			return true
		}
	}
	return false
}

// wouldBecomePublic reports whether an address of p would be the first public address of a Service for which
// a private pool comes first.
func (m *model) wouldBecomePublic(r Request, p *config.Pool, s standing) bool {
	isPublicAlready := s.getsPublic || slices.ContainsFunc(s.sourcePools, func(from source) bool { return isPublic(m.named(from.pool)) })
	return isOpen(p) && isPublic(p) && !isPublicAlready && m.isSelectedAsPrivate(r)
}

// poolsWith returns the pools of addresses, and of the addresses that r requests or has reserved.
func (m *model) poolsWith(r Request, addresses []netip.Addr) (out []*config.Pool) {
	for _, from := range m.poolsOf(r.Key, addresses) {
		out = append(out, m.named(from.pool))
	}
	for _, addr := range r.Addresses {
		out = append(out, m.pool(addr))
	}
	for _, p := range m.pools {
		if slices.ContainsFunc(p.Reservations, func(o config.Reservation) bool { return o.Namespace == r.Namespace && o.Name == r.Name }) {
			out = append(out, &p)
		}
	}
	return out
}

// isConfined reports whether r is of a private pool, and not public already. The addresses in own count
// for the first question, and the addresses in had for the second.
func (m *model) isConfined(r Request, own, had []netip.Addr) bool {
	isOfPrivatePool := m.isSelectedAsPrivate(r) || slices.ContainsFunc(m.poolsWith(r, own), isPrivate)
	return len(r.Pools) == 0 && isOfPrivatePool && !slices.ContainsFunc(m.poolsWith(r, had), isPublic)
}

// sharedOrPrevious returns the addresses that another Service has, or that the Service gets back.
func (m *model) sharedOrPrevious(key Key, addresses []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(addr netip.Addr) bool {
		return len(m.others(key, addr)) == 0 && !m.getsBack(key, addr)
	})
}

// mayKeep returns the addresses in has that may stay if r gets another address of family f.
func (m *model) mayKeep(r Request, f Family, has []netip.Addr) []netip.Addr {
	if n, _ := m.wants(r, f, of(f, has)); n > 1 {
		return has
	}
	return slices.DeleteFunc(slices.Clone(has), func(addr netip.Addr) bool { return familyOf(addr) == f })
}

// unconfined returns the available addresses that r may get beside the addresses in own.
func (m *model) unconfined(r Request, available, own []netip.Addr) []netip.Addr {
	if !m.isConfined(r, own, m.a.Assigned(r.Key)) {
		return available
	}
	allowed := slices.DeleteFunc(slices.Clone(available), func(addr netip.Addr) bool {
		p := m.pool(addr)
		return isOpen(p) && isPublic(p) && len(m.sharedOrPrevious(r.Key, []netip.Addr{addr})) == 0
	})
	if len(allowed) < len(available) {
		m.confined++
	}
	return allowed
}

// isConfinedInOtherFamily reports whether r would get a public address of the family other than f, if it
// were not of a private pool.
func (m *model) isConfinedInOtherFamily(r Request, f Family, has []netip.Addr) bool {
	return slices.ContainsFunc(families(r), func(other Family) bool {
		free := m.better(r, other, of(other, has))
		return other != f && len(m.unconfined(r, free, m.mayKeep(r, other, has))) < len(free)
	})
}

// checkConfinement fails the test if a Service must not have got the free addr. before lists its earlier
// addresses.
func (l *randomWalk) checkConfinement(key Key, addr netip.Addr, before []netip.Addr) {
	r, has := l.objects[key].spec, l.objects[key].answer.Addresses
	relabelled := !maps.Equal(l.labelled[r.Namespace], l.namespaces[r.Namespace]) // reaches the Services one at a time
	if p := l.pool(addr); !isOpen(p) || !isPublic(p) || relabelled {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(has), func(a netip.Addr) bool { return !slices.Contains(before, a) })
	notOpen := slices.DeleteFunc(slices.Clone(has), func(a netip.Addr) bool { return isOpen(l.pool(a)) })
	if l.isConfined(r, kept, slices.Concat(before, notOpen, l.sharedOrPrevious(key, has))) {
		l.t.Errorf("%s of a private pool got the public %s", key, addr)
	}
}
