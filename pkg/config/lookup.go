package config

import (
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
	"slices"
	"sort"

	"go4.org/netipx"
)

// Family is an address family.
type Family string

// The families, by the names that Service.spec.ipFamilies uses.
const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// FamilyOf returns the family of a valid address.
func FamilyOf(addr netip.Addr) Family {
	if addr.Is4() {
		return IPv4
	}
	return IPv6
}

// Contains reports whether addr is among the pool's addresses and not excluded. It takes time
// logarithmic in the number of ranges.
func (p Pool) Contains(addr netip.Addr) bool {
	return contains(p.Ranges, addr)
}

// PoolOf returns the pool that contains addr, if any. It does one binary search per pool.
func (c Config) PoolOf(addr netip.Addr) (Pool, bool) {
	for i := range c.Pools {
		if contains(c.Pools[i].Ranges, addr) {
			return c.Pools[i], true
		}
	}
	return Pool{}, false
}

// poolIndex finds the pool of an address with a single binary search, however many pools there are.
type poolIndex struct {
	ranges []netipx.IPRange // ascending
	names  []string         // the pool name for each range
}

// newPoolIndex indexes pools that have no address in common.
func newPoolIndex(pools []Pool) poolIndex {
	type owned struct {
		netipx.IPRange
		pool string
	}
	var all []owned
	for _, p := range pools {
		for _, r := range p.Ranges {
			all = append(all, owned{r, p.Name})
		}
	}
	slices.SortFunc(all, func(a, b owned) int { return a.From().Compare(b.From()) })
	var out poolIndex
	for _, o := range all {
		out.ranges, out.names = append(out.ranges, o.IPRange), append(out.names, o.pool)
	}
	return out
}

func (p poolIndex) find(addr netip.Addr) (pool string, found bool) {
	i := search(p.ranges, addr)
	if i == len(p.ranges) || !p.ranges[i].Contains(addr) {
		return "", false
	}
	return p.names[i], true
}

// Size returns how many addresses of a family the pool has. It saturates at
// the largest int64.
func (p Pool) Size(family Family) uint64 {
	var sum uint64
	for _, r := range p.Ranges {
		if FamilyOf(r.From()) == family {
			sum = min(sum+rangeSize(r), math.MaxInt64)
		}
	}
	return sum
}

// rangeSize returns the number of addresses in r, capped at math.MaxInt64.
func rangeSize(r netipx.IPRange) uint64 {
	fromHigh, fromLow := halves(r.From())
	toHigh, toLow := halves(r.To())
	low, borrow := bits.Sub64(toLow, fromLow, 0)
	high, _ := bits.Sub64(toHigh, fromHigh, borrow)
	if high > 0 || low >= math.MaxInt64 {
		return math.MaxInt64
	}
	return low + 1
}

// contains reports whether addr is in one of ranges, which must be ascending and disjoint.
func contains(ranges []netipx.IPRange, addr netip.Addr) bool {
	i := search(ranges, addr)
	return i < len(ranges) && ranges[i].Contains(addr)
}

// search returns the index of the first range that does not end before addr.
func search(ranges []netipx.IPRange, addr netip.Addr) int {
	return sort.Search(len(ranges), func(i int) bool { return ranges[i].To().Compare(addr) >= 0 })
}

// outside returns the first address of span that is not in ranges, or false if span is fully
// covered. The ranges must be ascending, and must not overlap or be adjacent.
func outside(ranges []netipx.IPRange, span netipx.IPRange) (netip.Addr, bool) {
	i := search(ranges, span.From())
	switch {
	case i == len(ranges) || !ranges[i].Contains(span.From()):
		return span.From(), true
	case ranges[i].To().Less(span.To()):
		return ranges[i].To().Next(), true
	default:
		return netip.Addr{}, false
	}
}

// halves returns the upper and lower 64 bits of addr's 16-byte form.
func halves(addr netip.Addr) (high, low uint64) {
	b := addr.As16()
	return binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
}
