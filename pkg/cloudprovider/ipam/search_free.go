package ipam

import (
	"cmp"
	"net/netip"
	"slices"
)

// choosePools determines the pools to search for family f. To replace an address that another host
// uses, that is the address's own pool. Otherwise it is the requested pools or, without any, all
// autoAssign pools that select the Service.
func (s *search) choosePools(r result, f Family) result {
	t := s.slots[f.index()]
	switch {
	case t.replacesInUse:
		r = s.considerByName(r, t.sourcePool, f, len(t.pools) > 0)
	case len(t.pools) > 0:
		for _, name := range t.pools {
			r = s.considerByName(r, name, f, true)
		}
	default:
		for _, p := range s.byPriority {
			// Every refusal in others has the reason NoPool here, so a message names only the first few.
			if len(r.others[f.index()]) >= maxNamed && !p.servesAutomatically(s.s) {
				r.unnamed[f.index()]++
				continue
			}
			r = s.consider(r, p, f, false)
		}
	}
	return r
}

func (s *search) considerByName(r result, name string, f Family, requested bool) result {
	if p := s.byName[name]; p != nil {
		return s.consider(r, p, f, requested)
	}
	r.others[f.index()] = append(r.others[f.index()], refuse(NoPool, "no pool is named %q", name))
	return r
}

// consider adds p to the eligible pools of family f, or records why it is not eligible.
func (s *search) consider(r result, p *pool, f Family, requested bool) result {
	no := p.closed()
	if no == nil && !requested && !p.AutoAssign {
		no = refuse(NoPool, "pool %q gives out addresses only on request", p.Name)
	}
	if no == nil {
		no = s.checkSelectors(s.s, p, requested)
	}
	if no != nil {
		r.others[f.index()] = append(r.others[f.index()], no)
		return r
	}
	if no := s.checkConfinement(p, f); no != nil {
		return r.withheld(f, no)
	}
	r.pools[f.index()] = append(r.pools[f.index()], p)
	return r
}

// takeFree takes the next free address for each family. It takes a last resort only if no pool has
// any other address.
func (s *search) takeFree(r result, families []Family) result {
	var skipped, noOther [2]bool // by family
	skip := func(addr netip.Addr) bool {
		i := familyOf(addr).index()
		if s.rulesOut(addr) {
			return true
		}
		skips := !noOther[i] && s.isLastResort(addr)
		skipped[i] = skipped[i] || skips
		return skips
	}
	first := s.fromPools(r, families, skip)
	for i := range noOther {
		noOther[i] = skipped[i] && first.refused[i] != nil
	}
	if noOther == [2]bool{} {
		return first
	}
	return s.fromPools(r, families, skip)
}

// skips reports whether the Service takes the free addr either never, or only as a last resort.
func (s *search) skips(addr netip.Addr) bool { return s.rulesOut(addr) || s.isLastResort(addr) }

// rulesOut reports whether the Service rather keeps its current address than takes the free addr.
func (s *search) rulesOut(addr netip.Addr) bool {
	t := s.slots[familyOf(addr).index()]
	if t.follows {
		return s.holdOn(addr) != nil || s.isLastResort(addr)
	}
	return t.keeps() && s.mayBeVirtualIP(addr) || t.replacesInUse && s.declined[addr]
}

// isLastResort reports whether another host may use the free addr, or another Service requests it.
func (s *search) isLastResort(addr netip.Addr) bool {
	return !s.checkOnly && (s.declined[addr] || s.mayBeVirtualIP(addr) || s.neededByOther(addr))
}

// mayBeVirtualIP reports whether addr, which the certificate lists, may be the control plane's IP.
func (s *search) mayBeVirtualIP(addr netip.Addr) bool { return s.isCollected(addr) && !s.justHad(addr) }

// fromPools takes the next free address for each family, from a single pool if possible.
func (s *search) fromPools(r result, families []Family, skip func(netip.Addr) bool) result {
	preferred := r.preferredPool
	if len(families) == 2 {
		for _, p := range withFirst(preferred, r.pools[0]) {
			if both, ok := s.bothFrom(r, p, families, skip); ok {
				return both
			}
		}
	}
	for _, f := range families {
		r = s.fromFirst(r, withFirst(preferred, r.pools[f.index()]), f, skip)
	}
	return r
}

// withFirst returns pools with p in front, if it is among them.
func withFirst(p *pool, pools []*pool) []*pool {
	if i := slices.Index(pools, p); i > 0 {
		return slices.Concat([]*pool{p}, pools[:i], pools[i+1:])
	}
	return pools
}

// bothFrom takes a free address of each family from p, which is eligible for IPv4. It reports
// whether it found both.
func (s *search) bothFrom(r result, p *pool, families []Family, skip func(netip.Addr) bool) (result, bool) {
	if !s.slots[1].acceptsPool(p) {
		return r, false
	}
	for _, f := range families {
		addr, no := s.free(r, p, f, skip)
		if no != nil {
			return r, false
		}
		r = s.take(r, addr)
	}
	return r, true
}

// fromFirst takes a free address of family f from the first of pools that has one, or refuses f.
func (s *search) fromFirst(r result, pools []*pool, f Family, skip func(netip.Addr) bool) result {
	why := slices.Clone(r.others[f.index()])
	for _, p := range pools {
		addr, no := s.free(r, p, f, skip)
		if no == nil {
			return s.take(r, addr)
		}
		why = append(why, no)
	}
	no := noneOf(f, why, r.unnamed[f.index()])
	no.text = lazyf("%s%s", no.text, s.explainNoSharing(r, f))
	return r.refuse(f, no)
}

// free returns the next free, unreserved address of family f in p. It returns a refusal if there is
// none or the namespace's quota is used up.
func (s *search) free(r result, p *pool, f Family, skip func(netip.Addr) bool) (netip.Addr, *refusal) {
	if p.size[f.index()] == 0 {
		return netip.Addr{}, cmp.Or(p.awaitsSubnet(f), s.lacksFamily(p, f))
	}
	if no := s.checkQuota(r, p, f, netip.Addr{}); no != nil {
		return netip.Addr{}, no
	}
	if addr, ok := s.familiarAddress(p, f, skip); ok {
		return addr, nil
	}
	addr, ok := p.pick(p.unreserved[f.index()], f, s.s.key, skip)
	if !ok {
		return addr, s.exhausted(p, f)
	}
	return addr, nil
}

// familiarAddress returns a free address of family f in p that a cancelled decision had chosen for
// the Service, or else a former address. Users may have DNS records and firewall rules for it.
func (s *search) familiarAddress(p *pool, f Family, skip func(netip.Addr) bool) (netip.Addr, bool) {
	for _, addr := range slices.Concat(s.planned[s.s], s.former) {
		seg := s.unreservedSegment(addr)
		if seg == nil || seg.pool != p || familyOf(addr) != f {
			continue
		}
		returns := slices.Contains(s.former, addr) && s.usable(seg, addr) && !s.exclusions.withholdsUsed(seg, addr)
		if s.allocations[addr] == nil && (returns || s.choosable(seg, addr)) && !skip(addr) {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// lacksFamily returns the refusal for a pool without allocatable addresses of family f, and names
// the cause if they are all excluded.
func (s *search) lacksFamily(p *pool, f Family) *refusal {
	for _, r := range p.Ranges {
		if why, excluded := s.exclusions.why(r.From()); excluded && familyOf(r.From()) == f {
			return refuse(FamilyUnavailable, "pool %q has no %s addresses that a Service may get (%s is %s)", p.Name, f, r.From(), why.text)
		}
	}
	return refuse(FamilyUnavailable, "pool %q has no %s addresses", p.Name, f)
}
