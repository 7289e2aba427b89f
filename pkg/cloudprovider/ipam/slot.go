package ipam

import (
	"net/netip"
	"slices"
)

// constraint restricts which addresses can fill a slot.
type constraint struct {
	family  Family
	address netip.Addr // if valid, only this address
	pools   []string   // if not empty, only addresses from these pools
}

func (c *constraint) allowsPool(p *pool) bool {
	return len(c.pools) == 0 || p != nil && slices.Contains(c.pools, p.Name)
}

// A slot stands for one address that a Service wants, and contains its working state during a
// decision.
type slot struct {
	constraint
	kept          []netip.Addr // the slot's current address; several only if requestsOther
	requestsOther bool         // kept does not satisfy the request
	needsSearch   bool         // the slot needs a new address, for any reason
	replacesInUse bool         // the only reason is that another host uses kept
	follows       bool         // kept follows the other family, but only to an ordinary address; see follow.go
	sourcePool    string       // if replacesInUse: the pool of kept, which must supply the replacement
	got           netip.Addr   // if valid, the new address, which replaces kept
	refused       *refusal     // why no address was found
}

func (sl slot) keeps() bool { return len(sl.kept) > 0 }
func (sl slot) gains() bool { return sl.got.IsValid() }
func (sl slot) unmet() bool { return sl.needsSearch && !sl.gains() }

// acceptsPool reports whether a new address for the slot may come from a pool.
func (sl slot) acceptsPool(p *pool) bool {
	if sl.replacesInUse {
		return p.Name == sl.sourcePool
	}
	return sl.allowsPool(p)
}

// slots returns one slot for each address that s wants, grouped by family and filled with its
// current addresses. An address that ends up in no slot will be given up.
func (a *Allocator) slots(s *service) []slot {
	out := make([]slot, 0, len(s.families))
	contradiction := s.contradiction() != nil
	for _, f := range s.families {
		current := a.keepable(s, f)
		if contradiction { // a typo must not cost an address
			out = append(out, slot{constraint: constraint{family: f}, kept: current, requestsOther: true, needsSearch: true})
			continue
		}
		first := len(out)
		if s.request().perPool {
			out = a.appendPerPool(out, s, f, len(current))
		} else {
			out = appendCounted(out, s, f, len(current))
		}
		a.distribute(s, out[first:], current)
	}
	return out
}

// keepable returns the addresses of family f that s has and may keep. Addresses that violate a rule
// come last, the worst at the end, so they are dropped first when the address count shrinks.
func (a *Allocator) keepable(s *service, f Family) []netip.Addr {
	current := slices.DeleteFunc(inFamily(f, s.assigned), func(addr netip.Addr) bool { return a.lost(s, addr) })
	rank := func(addr netip.Addr) int {
		switch wrong, move := a.mismatch(s, addr); {
		case move:
			return 3
		case a.isHost(addr):
			return 2
		case wrong != "":
			return 1
		}
		return 0
	}
	slices.SortStableFunc(current, func(x, y netip.Addr) int { return rank(x) - rank(y) })
	return current
}

// appendCounted appends a slot for each address of family f that s requests, plus further slots up
// to its address count. If s specifies neither, it gets as many slots as it has addresses (the last
// parameter) and at least one, because it may have been adopted with several.
func appendCounted(out []slot, s *service, f Family, current int) []slot {
	r := s.request()
	named := inFamily(f, r.addresses)
	for _, addr := range named {
		out = append(out, slot{constraint: constraint{f, addr, r.pools}})
	}
	if r.count == 0 && len(named) == 0 {
		r.count = max(1, current)
	}
	for range r.count - len(named) {
		out = append(out, slot{constraint: constraint{family: f, pools: r.pools}})
	}
	return out
}

// appendPerPool appends a slot of family f for each pool that s requests. The last parameter is the
// number of such addresses that s has. A pool without that family gets a slot only to explain why s
// has no address, or to keep a current address: a pool that loses its ranges must not shrink the
// Service.
func (a *Allocator) appendPerPool(out []slot, s *service, f Family, current int) []slot {
	names := s.request().pools
	var lacking []slot
	for i, name := range names {
		t := slot{constraint: constraint{family: f, pools: names[i : i+1]}}
		if p := a.byName[name]; p != nil && len(p.rangesOf(f)) == 0 {
			lacking = append(lacking, t)
		} else {
			out = append(out, t)
		}
	}
	missing := max(1, current) - (len(names) - len(lacking))
	return append(out, lacking[:max(0, min(missing, len(lacking)))]...)
}

// distribute places the current addresses of s, all of one family, in slots, and marks the slots
// that need a search. An address that satisfies no slot occupies any empty slot until a replacement
// is found. It modifies the slice of addresses.
func (a *Allocator) distribute(s *service, slots []slot, current []netip.Addr) {
	current = place(slots, current, func(c constraint, addr netip.Addr) bool { return c.address == addr || a.fits(c, addr) })
	// A move within a pool needs no room in its quota.
	current = place(slots, current, func(c constraint, addr netip.Addr) bool { return a.poolOf(c.address) == a.poolOf(addr) })
	current = place(slots, current, func(constraint, netip.Addr) bool { return true })
	for i := range slots {
		t := &slots[i]
		switch {
		case !t.keeps():
			t.needsSearch = true
		case a.fits(t.constraint, t.kept[0]):
			_, t.needsSearch = a.mismatch(s, t.kept[0])
			if a.movesOnlyForConflict(s, t.kept[0]) {
				t.replacesInUse, t.sourcePool = true, a.sourcePool(t.kept[0])
			}
		default:
			t.requestsOther, t.needsSearch = true, true
			t.kept, current = append(t.kept, current...), nil
		}
	}
}

// place gives each empty slot the first address that suits it, and returns the
// other addresses.
func place(slots []slot, current []netip.Addr, suits func(constraint, netip.Addr) bool) []netip.Addr {
	for i := range slots {
		t := &slots[i]
		if t.keeps() {
			continue
		}
		if j := slices.IndexFunc(current, func(addr netip.Addr) bool { return suits(t.constraint, addr) }); j >= 0 {
			t.kept = []netip.Addr{current[j]}
			current = slices.Delete(current, j, j+1)
		}
	}
	return current
}

// fits reports whether addr satisfies the address and pool restrictions of c. It does not check the
// family.
func (a *Allocator) fits(c constraint, addr netip.Addr) bool {
	return (!c.address.IsValid() || c.address == addr) && c.allowsPool(a.poolOf(addr))
}

// slotOf returns the slot that currently contains addr, or nil.
func slotOf(slots []slot, addr netip.Addr) *slot {
	for i := range slots {
		if slices.Contains(slots[i].kept, addr) {
			return &slots[i]
		}
	}
	return nil
}

// openSlots appends to out the slots of family f that need a new address. Of several empty slots
// with the same constraint, it appends only the first.
func openSlots(out []*slot, slots []slot, f Family) []*slot {
	for i := range slots {
		t := &slots[i]
		same := func(u *slot) bool { return !u.keeps() && u.address == t.address && slices.Equal(u.pools, t.pools) }
		if t.family == f && t.needsSearch && (t.keeps() || !slices.ContainsFunc(out, same)) {
			out = append(out, t)
		}
	}
	return out
}

// outcome returns the final addresses of s after its slots have been searched, grouped by family.
// Kept addresses stay in order, a replacement takes the position of the old address, and additional
// addresses come last.
func outcome(s *service, slots []slot) []netip.Addr {
	var out []netip.Addr
	for _, f := range s.families {
		for _, addr := range s.assigned {
			switch t := slotOf(slots, addr); {
			case t == nil || t.family != f:
			case !t.gains():
				out = append(out, addr)
			case addr == t.kept[0]:
				out = append(out, t.got)
			}
		}
		for _, t := range slots {
			if t.family == f && t.gains() && !t.keeps() {
				out = append(out, t.got)
			}
		}
	}
	return out
}
