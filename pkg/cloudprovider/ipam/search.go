package ipam

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// search looks for addresses for at most one slot of each family. It changes
// nothing.
type search struct {
	*Allocator
	s             *service
	slots         [2]*slot     // by family; nil: none
	gone          []netip.Addr // what the Service gives up anyway
	preferredPool *pool        // the pool of its first other address, if it has one

	trial   bool    // it only asks whether the Service could be served, so it passes nothing over
	passed  [2]bool // by family: it has passed over an address, see passesOver
	noOther [2]bool // by family: only such addresses are free, so it takes one

	pools  [2][]*pool    // by family: may be asked for addresses, in this order
	others [2][]*refusal // by family: why the other pools may not

	found     [2]netip.Addr // by family, where valid
	refused   [2]*refusal   // by family
	fullPools []string      // that had no room, in any attempt
}

// newSearch prepares the search for a pair out of all slots of a Service.
func (a *Allocator) newSearch(s *service, all []slot, pair [2]*slot) search {
	q := search{Allocator: a, s: s, slots: pair}
	for _, addr := range s.held {
		if t := slotOf(all, addr); t == nil {
			q.gone = append(q.gone, addr)
		} else if !t.needsSearch && q.preferredPool == nil {
			q.preferredPool = a.poolOf(addr)
		}
	}
	return q
}

// run finds an address for each slot, or why there is none.
func (q *search) run() {
	families := make([]Family, 0, len(q.slots))
	for _, f := range q.s.families {
		if q.slots[f.index()] != nil {
			families = append(families, f)
		}
	}
	if no := q.s.contradiction(); no != nil {
		for _, f := range families {
			q.refused[f.index()] = no
		}
		return
	}
	for _, f := range families {
		q.choosePools(f)
	}
	anchor := q.preferredPool
	if q.try(families, true) || len(families) < 2 {
		return
	}
	// What one family took of a quota may be what the other one lacks.
	found, refused := q.found, q.refused
	backwards := []Family{families[1], families[0]}
	for _, other := range []struct {
		order []Family
		reuse bool
	}{{backwards, true}, {families, false}, {backwards, false}} {
		q.preferredPool = anchor
		if q.try(other.order, other.reuse) {
			return
		}
	}
	q.found, q.refused = found, refused
}

// try looks for addresses of families, in this order, and tells whether it
// found them all. It prefers what the Service asks for by address, what is
// reserved for it, and one pool for both families. With reuse, an address that it
// may share or had a moment ago goes before the next free one.
func (q *search) try(families []Family, reuse bool) bool {
	q.found, q.refused = [2]netip.Addr{}, [2]*refusal{}
	for _, f := range families {
		if addr := q.slots[f.index()].address; addr.IsValid() {
			q.request(f, addr)
		} else if addr, ok := q.reservation(f); ok {
			q.take(f, addr)
		}
	}
	if reuse {
		for _, f := range q.undecided(families) {
			if addr, ok := q.shareable(q.s, f, q.mayShare); ok {
				q.take(f, addr)
			} else if addr, ok := q.previousAddress(f); ok {
				q.take(f, addr)
			}
		}
	}
	q.fromPools(q.undecided(families))
	for _, no := range q.refused {
		if no != nil {
			q.fullPools = append(q.fullPools, no.fullPools...)
		}
	}
	return q.refused == [2]*refusal{}
}

// undecided returns the families without an answer yet.
func (q *search) undecided(families []Family) []Family {
	var out []Family
	for _, f := range families {
		if i := f.index(); !q.found[i].IsValid() && q.refused[i] == nil {
			out = append(out, f)
		}
	}
	return out
}

func (q *search) take(f Family, addr netip.Addr) {
	q.found[f.index()] = addr
	if seg := q.segmentOf(addr); q.preferredPool == nil && seg != nil {
		q.preferredPool = seg.pool
	}
}

// choosePools works out which pools may be asked: those that the slot names,
// else all that give out addresses by themselves and are for the Service.
func (q *search) choosePools(f Family) {
	if names := q.slots[f.index()].pools; len(names) > 0 {
		for _, name := range names {
			if p := q.byName[name]; p != nil {
				q.consider(p, f, true)
			} else {
				q.others[f.index()] = append(q.others[f.index()], refuse(NoPool, "no pool is named %q", name))
			}
		}
		return
	}
	for _, p := range q.byPriority {
		q.consider(p, f, false)
	}
}

func (q *search) consider(p *pool, f Family, asked bool) {
	no := p.closed()
	if no == nil && !asked && !p.AutoAssign {
		no = refuse(NoPool, "pool %q gives out addresses only on request", p.Name)
	}
	if no == nil {
		no = p.serves(q.s, asked)
	}
	if no != nil {
		q.others[f.index()] = append(q.others[f.index()], no)
		return
	}
	q.pools[f.index()] = append(q.pools[f.index()], p)
}

// request takes the very address that the Service asks for, or says what is
// wrong with it.
func (q *search) request(f Family, addr netip.Addr) {
	if no := q.checkRequested(f, addr); no != nil {
		q.refused[f.index()] = no
		return
	}
	q.take(f, addr)
}

func (q *search) checkRequested(f Family, addr netip.Addr) *refusal {
	seg := q.segmentOf(addr)
	if seg == nil {
		return cmp.Or(q.unresolved(addr), refuse(AddressNotInPool, "%s is not in any pool%s", addr, q.specialUse(addr)))
	}
	if b, excluded := q.exclusions.why(addr); excluded {
		return refuse(b.reason, "%s is %s", addr, b.text)
	}
	if !q.poolRequested(seg) {
		return refuse(AddressNotInPool, "%s is in pool %q, which is not requested", addr, seg.pool.Name)
	}
	if no := q.permits(seg, addr); no != nil {
		return no.about(addr)
	}
	if seg.owner == "" {
		if no := q.quota(seg.pool, f, addr); no != nil {
			return no
		}
	}
	if other := q.firstConflict(q.s, addr); other != nil {
		return q.s.explainConflict(addr, other).noRoomIn(seg.pool)
	}
	return nil
}

// poolRequested tells whether the slot of a segment's family allows its pool.
func (q *search) poolRequested(seg *segment) bool {
	return q.slots[familyOf(seg.From()).index()].allowsPool(seg.pool)
}

// permits says which rule of its pool keeps an address from a Service that
// asks for it, nil if none.
func (q *search) permits(seg *segment, addr netip.Addr) *refusal {
	if no := seg.pool.closed(); no != nil {
		return no
	}
	if seg.pool.avoids(addr) {
		return refuse(AddressNotInPool, "pool %q avoids .0 and .255", seg.pool.Name)
	}
	if seg.owner == q.s.key {
		return nil
	}
	if no := seg.pool.serves(q.s, true); no != nil {
		return no
	}
	if seg.owner != "" {
		return refuse(AddressInUse, "it is reserved for %s", seg.owner)
	}
	return nil
}

// specialUse adds what else is known of an address in no pool.
func (q *search) specialUse(addr netip.Addr) string {
	if b, excluded := q.exclusions.why(addr); excluded {
		return ": it is " + b.text
	}
	if use := config.SpecialPurpose(addr); use != "" {
		return ": it is set aside for " + use
	}
	return ""
}

// reservation returns an address that is kept for the Service and free.
func (q *search) reservation(f Family) (netip.Addr, bool) {
	for _, seg := range q.reserved[q.s.key] {
		if familyOf(seg.From()) != f || seg.pool.closed() != nil || !q.poolRequested(&seg) {
			continue
		}
		if addr, ok := seg.pool.pick(seg.free, f, q.s.key, q.passesOver); ok {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// mayShare tells whether the Service may have an address that others hold
// because of its sharing key. To carry the key is to ask for the address, so a
// pool need not give out addresses by itself. What others have only written to
// a status is not shared before it is adopted.
func (q *search) mayShare(addr netip.Addr) bool {
	seg := q.segmentOf(addr)
	if seg == nil || !q.assignable(seg, addr) || seg.pool.closed() != nil || !q.poolRequested(seg) || !q.given(addr) {
		return false
	}
	if seg.owner != "" {
		return seg.owner == q.s.key
	}
	if seg.pool.serves(q.s, len(q.s.request().pools) > 0) != nil {
		return false
	}
	no := q.quota(seg.pool, familyOf(addr), addr)
	if no != nil {
		q.fullPools = append(q.fullPools, no.fullPools...)
	}
	return no == nil
}

// fromPools takes the next free addresses of the pools. It takes one that another Service
// requests, or that was declined, only if no pool has another.
func (q *search) fromPools(families []Family) {
	found, refused, preferred := q.found, q.refused, q.preferredPool
	q.passed = [2]bool{}
	q.takeFree(families)
	for _, f := range families {
		q.noOther[f.index()] = q.passed[f.index()] && q.refused[f.index()] != nil
	}
	if q.noOther != [2]bool{} {
		q.found, q.refused, q.preferredPool = found, refused, preferred
		q.takeFree(families)
		q.noOther = [2]bool{}
	}
}

// passesOver tells whether a free address is left to another Service or was declined, and notes it if so.
func (q *search) passesOver(addr netip.Addr) bool {
	i := familyOf(addr).index()
	if q.trial || q.noOther[i] {
		return false
	}
	if !q.declined[addr] && !q.neededByOther(addr) {
		return false
	}
	q.passed[i] = true
	return true
}

// takeFree takes the next free addresses: of both families from one pool if possible.
func (q *search) takeFree(families []Family) {
	preferred := q.preferredPool
	if len(families) == 2 {
		for _, p := range withFirst(preferred, q.pools[0]) {
			if q.slots[1].allowsPool(p) && q.both(p, families) {
				return
			}
		}
	}
	for _, f := range families {
		q.fromFirst(withFirst(preferred, q.pools[f.index()]), f)
	}
}

// withFirst returns pools with p in front, if it is among them.
func withFirst(p *pool, pools []*pool) []*pool {
	if i := slices.Index(pools, p); i > 0 {
		return slices.Concat([]*pool{p}, pools[:i], pools[i+1:])
	}
	return pools
}

// both takes addresses of two families from one pool, if it has them.
func (q *search) both(p *pool, families []Family) bool {
	for _, f := range families {
		addr, no := q.free(p, f)
		if no != nil {
			q.found = [2]netip.Addr{}
			return false
		}
		q.found[f.index()] = addr
	}
	return true
}

func (q *search) fromFirst(pools []*pool, f Family) {
	why := slices.Clone(q.others[f.index()])
	for _, p := range pools {
		addr, no := q.free(p, f)
		if no == nil {
			q.take(f, addr)
			return
		}
		why = append(why, no)
	}
	no := noneOf(f, why)
	if q.s.sharing != nil {
		if addr, other := q.unsharable(q.s, f); other != nil {
			no.text += "; " + q.s.explainConflict(addr, other).text
		}
	}
	q.refused[f.index()] = no
}

// free returns the next free address of a pool.
func (q *search) free(p *pool, f Family) (netip.Addr, *refusal) {
	if p.size[f.index()] == 0 {
		return netip.Addr{}, cmp.Or(p.awaitsSubnet(f), refuse(FamilyUnavailable, "pool %q has no %s addresses", p.Name, f))
	}
	if no := q.quota(p, f, netip.Addr{}); no != nil {
		return netip.Addr{}, no
	}
	addr, ok := p.pick(p.unreserved[f.index()], f, q.s.key, q.passesOver)
	if !ok {
		return addr, refuse(PoolExhausted, "pool %q has no %s address free (of %d)", p.Name, f, p.size[f.index()]).noRoomIn(p)
	}
	return addr, nil
}
