package ipam

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// checkFreeSets checks that the ready addresses of each pool are exactly its addresses that are not
// held, reserved, excluded or cooling. It checks the cooling addresses and each reservation likewise.
func (w *harness) checkFreeSets() {
	w.t.Helper()
	var taken, cooling netipx.IPSetBuilder
	for _, s := range w.a.services {
		for _, addr := range slices.Concat(s.assigned, s.dropped) {
			taken.Add(addr)
		}
	}
	for addr := range w.a.cooling {
		cooling.Add(addr)
	}
	free := map[*freeRanges]*netipx.IPSetBuilder{} // the unreserved segments of a pool share one
	pools := map[*freeRanges]*pool{}
	for _, seg := range w.a.segments {
		if free[seg.free] == nil {
			free[seg.free], pools[seg.free] = &netipx.IPSetBuilder{}, seg.pool
		}
		free[seg.free].AddRange(seg.IPRange)
		free[seg.free].RemoveSet(w.excludedFrom(seg))
	}
	for got, want := range free {
		want.RemoveSet(setOf(&taken))
		wantCooling := want.Clone()
		wantCooling.Intersect(setOf(&cooling))
		want.RemoveSet(setOf(&cooling))
		w.checkFreeSet(pools[got], "ready", got.ready.ranges(), want)
		w.checkFreeSet(pools[got], "cooling", got.cooling.ranges(), wantCooling)
	}
}

// excludedFrom returns the addresses that must never be chosen from seg.
func (w *harness) excludedFrom(seg segment) *netipx.IPSet {
	var out netipx.IPSetBuilder
	e := w.a.exclusions
	for _, r := range e.ranges {
		out.AddRange(r)
	}
	addKeys(&out, e.hosts)
	addKeys(&out, e.routers)
	if seg.owner == "" {
		addKeys(&out, e.nextHops)
		addKeys(&out, w.a.unmanaged.services)
		for addr := range e.own {
			if !isOnlyAddress(&seg.pool.Pool, addr) && (slices.Contains(w.listed, addr) || !w.isCollected(&seg.pool.Pool, addr)) {
				out.Add(addr)
			}
		}
	}
	return setOf(&out)
}

// checkFreeSet ignores avoided .0 and .255 addresses, which stay in a set until a search meets them.
func (w *harness) checkFreeSet(p *pool, name string, got []netipx.IPRange, want *netipx.IPSetBuilder) {
	w.t.Helper()
	var surplus netipx.IPSetBuilder
	for _, r := range got {
		surplus.AddRange(r)
	}
	merged := setOf(&surplus)
	surplus.RemoveSet(setOf(want))
	missing := want.Clone()
	missing.RemoveSet(merged)
	wrong := slices.Concat(setOf(&surplus).Ranges(), setOf(missing).Ranges())
	overlaps := !slices.Equal(got, merged.Ranges())
	if overlaps || slices.ContainsFunc(wrong, func(r netipx.IPRange) bool { return p.countable(r) > 0 }) {
		w.t.Errorf("pool %s has %v %s, want %v", p.Name, got, name, setOf(want).Ranges())
	}
}

func addKeys[V any](b *netipx.IPSetBuilder, m map[netip.Addr]V) {
	for addr := range m {
		b.Add(addr)
	}
}

func setOf(b *netipx.IPSetBuilder) *netipx.IPSet {
	set, err := b.IPSet()
	if err != nil {
		panic(err)
	}
	return set
}
