package ipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A search looks for addresses for at most one slot of each family. It allocates nothing.
type search struct {
	*Allocator
	s             *service
	slots         [2]*slot     // by family; may be nil
	gone          []netip.Addr // addresses that the Service gives up in any case
	preferredPool *pool        // the pool of the Service's first other address, if any

	checkOnly bool    // only checks whether the Service could be served; see couldGet
	skipped   [2]bool // by family: an address was skipped; see skips
	noOther   [2]bool // by family: only skipped addresses are free, so take one of them

	pools  [2][]*pool    // by family: the eligible pools, in search order
	others [2][]*refusal // by family: why the other pools are not eligible

	found     [2]netip.Addr // by family; invalid if none was found
	refused   [2]*refusal   // by family
	fullPools [2][]string   // by family: the pools that had no room in some attempt
}

// newSearch prepares a search for pair, at most one slot of s per family. all contains every slot
// of s.
func (a *Allocator) newSearch(s *service, all []slot, pair [2]*slot) search {
	q := search{Allocator: a, s: s, slots: pair}
	for _, addr := range s.assigned {
		if t := slotOf(all, addr); t == nil {
			q.gone = append(q.gone, addr)
		} else if !t.needsSearch && q.preferredPool == nil {
			q.preferredPool = a.poolOf(addr)
		}
	}
	return q
}

// run sets s.found or s.refused for each slot.
func (s *search) run() {
	families := make([]Family, 0, len(s.slots))
	for _, f := range s.s.families {
		if s.slots[f.index()] != nil {
			families = append(families, f)
		}
	}
	if no := s.s.contradiction(); no != nil {
		for _, f := range families {
			s.refused[f.index()] = no
		}
		return
	}
	for _, f := range families {
		s.choosePools(f)
	}
	s.tryEachOrder(families)
	s.keepFamiliesTogether()
}

// tryEachOrder looks for one address of each family. If a dual-stack search fails, it retries with
// the families in reverse order and without reusing addresses.
func (s *search) tryEachOrder(families []Family) {
	anchor := s.preferredPool
	if s.try(families, true) || len(families) < 2 {
		return
	}
	// The first family may have used up the quota that the second needs.
	found, refused := s.found, s.refused
	backwards := []Family{families[1], families[0]}
	for _, other := range []struct {
		order []Family
		reuse bool
	}{{backwards, true}, {families, false}, {backwards, false}} {
		s.preferredPool = anchor
		if s.try(other.order, other.reuse) {
			return
		}
	}
	s.found, s.refused = found, refused
}

// try looks for one address of each family, in the given order, and reports whether it found them
// all. It prefers a requested address, then a reserved address, then free addresses from a single
// pool. If reuse is set, an address that the Service can share or recently had comes before a free
// address.
func (s *search) try(families []Family, reuse bool) bool {
	s.found, s.refused = [2]netip.Addr{}, [2]*refusal{}
	for _, f := range families {
		if addr := s.slots[f.index()].address; addr.IsValid() {
			s.request(f, addr)
		} else if addr, ok := s.reservation(f); ok {
			s.take(f, addr)
		}
	}
	if reuse {
		for _, f := range s.undecided(families) {
			if addr, ok := s.sharedAddress(f); ok {
				s.take(f, addr)
			} else if addr, ok := s.previousAddress(f); ok {
				s.take(f, addr)
			}
		}
	}
	s.fromPools(s.undecided(families))
	for i, no := range s.refused {
		if no != nil {
			s.fullPools[i] = append(s.fullPools[i], no.fullPools...)
		}
	}
	return s.refused == [2]*refusal{}
}

// undecided returns the families for which the search has neither an address nor a refusal yet.
func (s *search) undecided(families []Family) []Family {
	var out []Family
	for _, f := range families {
		if i := f.index(); !s.found[i].IsValid() && s.refused[i] == nil {
			out = append(out, f)
		}
	}
	return out
}

func (s *search) take(f Family, addr netip.Addr) {
	s.found[f.index()] = addr
	if seg := s.segmentOf(addr); s.preferredPool == nil && seg != nil {
		s.preferredPool = seg.pool
	}
}

// choosePools determines the pools to search for family f. To replace an address that another host
// uses, that is the address's own pool. Otherwise it is the requested pools or, without any, all
// autoAssign pools that select the Service.
func (s *search) choosePools(f Family) {
	t := s.slots[f.index()]
	switch {
	case t.replacesInUse:
		s.considerByName(t.sourcePool, f, len(t.pools) > 0)
	case len(t.pools) > 0:
		for _, name := range t.pools {
			s.considerByName(name, f, true)
		}
	default:
		for _, p := range s.byPriority {
			s.consider(p, f, false)
		}
	}
}

func (s *search) considerByName(name string, f Family, requested bool) {
	if p := s.byName[name]; p != nil {
		s.consider(p, f, requested)
		return
	}
	s.others[f.index()] = append(s.others[f.index()], refuse(NoPool, "no pool is named %q", name))
}

func (s *search) consider(p *pool, f Family, requested bool) {
	no := p.closed()
	if no == nil && !requested && !p.AutoAssign {
		no = refuse(NoPool, "pool %q gives out addresses only on request", p.Name)
	}
	if no == nil {
		no = s.checkSelectors(s.s, p, requested)
	}
	if no != nil {
		s.others[f.index()] = append(s.others[f.index()], no)
		return
	}
	s.pools[f.index()] = append(s.pools[f.index()], p)
}

// request records the explicitly requested addr as the result for family f, or records why it is
// refused.
func (s *search) request(f Family, addr netip.Addr) {
	if no := s.checkRequested(f, addr); no != nil {
		s.refused[f.index()] = no
		return
	}
	s.take(f, addr)
}

func (s *search) checkRequested(f Family, addr netip.Addr) *refusal {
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
		if no := s.checkQuota(seg.pool, f, addr); no != nil {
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

// reservation returns a free address of family f that is reserved for the Service, if there is one.
func (s *search) reservation(f Family) (netip.Addr, bool) {
	for _, seg := range s.reserved[s.s.key] {
		if familyOf(seg.From()) != f || seg.pool.closed() != nil || !s.poolRequested(&seg) {
			continue
		}
		if addr, ok := seg.pool.pick(seg.free, f, s.s.key, s.skips); ok {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// sharedAddress returns an address of family f that the Service can join through its sharing key. A
// key can have addresses in pools of different exposure, so it prefers the Service's previous address,
// then the lowest that its namespace has, and then the lowest.
func (s *search) sharedAddress(f Family) (netip.Addr, bool) {
	// The previous address is still free if the Service to share it with waits for its hold.
	if h := s.sharerAhead(f); h != nil && s.justHad(h.addr) && s.mayShare(h.addr) {
		return h.addr, true
	}
	for _, wanted := range []func(netip.Addr) bool{s.justHad, s.namespaceHas, netip.Addr.IsValid} {
		if addr, ok := s.shareable(s.s, f, wanted, s.mayShare); ok {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// mayShare reports whether the pool's rules and quota let the Service join addr through its sharing
// key.
func (s *search) mayShare(addr netip.Addr) bool {
	seg := s.sharedSegment(addr)
	switch {
	case seg == nil:
		return false
	case seg.owner == s.s.key:
		return true
	case s.needsRequestToShare(seg, addr):
		return false
	}
	no := s.checkQuota(seg.pool, familyOf(addr), addr)
	if no != nil {
		i := familyOf(addr).index()
		s.fullPools[i] = append(s.fullPools[i], no.fullPools...)
	}
	return no == nil
}

// sharedSegment returns the segment of addr if the pool's state, reservations and selectors let the
// Service join addr, and otherwise nil. An address that another controller wrote is not shared until
// we adopt it.
func (s *search) sharedSegment(addr netip.Addr) *segment {
	seg := s.segmentOf(addr)
	isForeign := s.allocations[addr] != nil && !s.isAllocated(addr)
	if seg == nil || isForeign || !s.assignable(seg, addr) || seg.pool.closed() != nil || !s.poolRequested(seg) {
		return nil
	}
	if seg.owner == s.s.key {
		return seg
	}
	if seg.owner != "" || s.checkSelectors(s.s, seg.pool, len(s.s.request().pools) > 0) != nil {
		return nil
	}
	return seg
}

// explainNoSharing returns a suffix for a refusal of family f, which explains why the Service's
// sharing key has not led to an address. It returns "" if the key is not the obstacle.
func (s *search) explainNoSharing(f Family) string {
	if s.s.sharing == nil {
		return ""
	}
	needsRequest := func(addr netip.Addr) bool {
		seg := s.sharedSegment(addr)
		return seg != nil && s.needsRequestToShare(seg, addr) && s.checkQuota(seg.pool, f, addr) == nil
	}
	if addr, ok := s.shareable(s.s, f, netip.Addr.IsValid, needsRequest); ok {
		return fmt.Sprintf("; %s has the same sharing key in another namespace: to share it, request it or pool %q", addr, s.poolOf(addr).Name)
	}
	if addr, other := s.unsharable(s.s, f); other != nil {
		return "; " + s.s.explainConflict(addr, other).text
	}
	return ""
}

// fromPools picks the next free pool address for each family. It picks a skipped address only if no
// pool has any other.
func (s *search) fromPools(families []Family) {
	found, refused, preferred := s.found, s.refused, s.preferredPool
	s.skipped = [2]bool{}
	s.takeFree(families)
	for _, f := range families {
		s.noOther[f.index()] = s.skipped[f.index()] && s.refused[f.index()] != nil
	}
	if s.noOther != [2]bool{} {
		s.found, s.refused, s.preferredPool = found, refused, preferred
		s.takeFree(families)
		s.noOther = [2]bool{}
	}
}

// skips reports whether the search should skip the free addr, because another host may use it or
// another Service requests it. It records the skip, so that fromPools can fall back to it.
func (s *search) skips(addr netip.Addr) bool {
	i := familyOf(addr).index()
	collected := s.isCollected(addr) && !s.justHad(addr)
	if collected && s.slots[i].keeps() {
		return true // it may be the control plane's IP, and the Service has an address to wait with
	}
	suspect := s.declined[addr] || collected
	if suspect && s.slots[i].replacesInUse {
		return true
	}
	if s.checkOnly || s.noOther[i] {
		return false
	}
	if !suspect && !s.neededByOther(addr) {
		return false
	}
	s.skipped[i] = true
	return true
}

// takeFree picks the next free address for each family, from a single pool if possible.
func (s *search) takeFree(families []Family) {
	preferred := s.preferredPool
	if len(families) == 2 {
		for _, p := range withFirst(preferred, s.pools[0]) {
			if s.slots[1].acceptsPool(p) && s.both(p, families) {
				return
			}
		}
	}
	for _, f := range families {
		s.fromFirst(withFirst(preferred, s.pools[f.index()]), f)
	}
}

// withFirst returns pools with p in front, if it is among them.
func withFirst(p *pool, pools []*pool) []*pool {
	if i := slices.Index(pools, p); i > 0 {
		return slices.Concat([]*pool{p}, pools[:i], pools[i+1:])
	}
	return pools
}

// both picks a free address of each family from p, and reports whether it found both. Otherwise it
// picks neither.
func (s *search) both(p *pool, families []Family) bool {
	for _, f := range families {
		addr, no := s.free(p, f)
		if no != nil {
			s.found = [2]netip.Addr{}
			return false
		}
		s.found[f.index()] = addr
	}
	return true
}

func (s *search) fromFirst(pools []*pool, f Family) {
	why := slices.Clone(s.others[f.index()])
	for _, p := range pools {
		addr, no := s.free(p, f)
		if no == nil {
			s.take(f, addr)
			return
		}
		why = append(why, no)
	}
	no := noneOf(f, why)
	no.text += s.explainNoSharing(f)
	s.refused[f.index()] = no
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

// free returns the next free, unreserved address of family f in p. It returns a refusal if there is
// none or the namespace's quota is used up.
func (s *search) free(p *pool, f Family) (netip.Addr, *refusal) {
	if p.size[f.index()] == 0 {
		return netip.Addr{}, cmp.Or(p.awaitsSubnet(f), s.lacksFamily(p, f))
	}
	if no := s.checkQuota(p, f, netip.Addr{}); no != nil {
		return netip.Addr{}, no
	}
	if addr, ok := s.plannedAddress(p, f); ok {
		return addr, nil
	}
	addr, ok := p.pick(p.unreserved[f.index()], f, s.s.key, s.skips)
	if !ok {
		return addr, s.exhausted(p, f)
	}
	return addr, nil
}
