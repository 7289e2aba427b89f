package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// overlap identifies two overlapping ranges by index.
type overlap struct {
	first, second int // first < second
	common        netipx.IPRange
}

// maxOverlaps limits the number of reported overlaps, since n ranges can overlap in O(n²) pairs.
const maxOverlaps = 100

// overlaps returns the pairs of overlapping spans, in address order. It stops after maxOverlaps
// pairs.
func overlaps(spans []netipx.IPRange) []overlap {
	order := make([]int, len(spans))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(spans[a].From().Compare(spans[b].From()), cmp.Compare(a, b))
	})
	var found []overlap
	var open []int // earlier spans that may extend into the current span
	for _, i := range order {
		open = slices.DeleteFunc(open, func(j int) bool { return spans[j].To().Less(spans[i].From()) })
		for _, j := range open {
			if len(found) == maxOverlaps {
				return found
			}
			common := netipx.IPRangeFrom(spans[i].From(), lesser(spans[i].To(), spans[j].To()))
			found = append(found, overlap{min(i, j), max(i, j), common})
		}
		open = append(open, i)
	}
	return found
}

func lesser(a, b netip.Addr) netip.Addr {
	if b.Less(a) {
		return b
	}
	return a
}

// checkNoOverlap records an error for each pair of items whose address ranges overlap.
func (d *decoder) checkNoOverlap(items []item) {
	spans := make([]netipx.IPRange, len(items))
	for i, it := range items {
		spans[i] = it.span
	}
	d.reportOverlaps(overlaps(spans), func(i int, _ netipx.IPRange) item { return items[i] })
}

// checkPoolsDisjoint records an error for pools that overlap after their exclusions are applied.
// docs provides the positions for the errors.
func (d *decoder) checkPoolsDisjoint(docs []placed[poolDoc], pools []Pool) {
	var spans []netipx.IPRange
	var owner []int
	for i, p := range pools {
		for _, r := range p.Ranges {
			spans = append(spans, r)
			owner = append(owner, i)
		}
	}
	d.reportOverlaps(overlaps(spans), func(i int, common netipx.IPRange) item {
		items := docs[owner[i]].value.addresses.items
		return items[slices.IndexFunc(items, func(it item) bool { return it.span.Overlaps(common) })]
	})
}

// reportOverlaps records an error for each overlap in found. The callback maps a span index to the
// configuration entry that contributes the common addresses.
func (d *decoder) reportOverlaps(found []overlap, itemOf func(span int, common netipx.IPRange) item) {
	for n, o := range found {
		more := ""
		if n+1 == maxOverlaps {
			more = fmt.Sprintf("; more than these %d overlaps are not shown", maxOverlaps)
		}
		first, second := itemOf(o.first, o.common), itemOf(o.second, o.common)
		d.fail(second.place, "%s overlaps %s of %s: both have %s%s",
			quote(second.text), quote(first.text), first.place, formatRange(o.common), more)
	}
}
