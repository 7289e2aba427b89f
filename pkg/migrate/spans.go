package migrate

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
)

// spanOf parses an address, CIDR or range into an IPRange.
func spanOf(item string) (netipx.IPRange, error) {
	if prefix, err := netip.ParsePrefix(item); err == nil {
		return netipx.RangeOfPrefix(prefix), nil
	}
	if address, err := netip.ParseAddr(item); err == nil {
		return netipx.IPRangeFrom(address, address), nil
	}
	return netipx.ParseIPRange(strings.ReplaceAll(item, " ", ""))
}

// within reports whether item, which is an address, CIDR or range, contains address.
func within(item string, address netip.Addr) bool {
	span, err := spanOf(item)
	return err == nil && span.Contains(address)
}

// setOf returns the union of items, which are addresses, CIDRs or ranges. It skips invalid items,
// which have already been reported.
func setOf(items []string) *netipx.IPSet {
	var all netipx.IPSetBuilder
	for _, item := range items {
		if span, err := spanOf(item); err == nil {
			all.AddRange(span)
		}
	}
	set, _ := all.IPSet() // fails only for invalid ranges
	return set
}

// without returns the addresses that are in set but not in other.
func without(set, other *netipx.IPSet) *netipx.IPSet {
	var rest netipx.IPSetBuilder
	rest.AddSet(set)
	rest.RemoveSet(other)
	out, _ := rest.IPSet()
	return out
}

func overlap(set *netipx.IPSet, item string) bool {
	span, err := spanOf(item)
	return err == nil && set.OverlapsRange(span)
}

// ranges formats set as a list of "first-last" ranges.
func ranges(set *netipx.IPSet) []string {
	var out []string
	for _, r := range set.Ranges() {
		out = append(out, r.String())
	}
	return out
}

// disjoint returns items (addresses, CIDRs or ranges) unchanged if they do not overlap. Otherwise
// it returns the same addresses as merged ranges.
func disjoint(items []string) []string {
	var spans []netipx.IPRange
	for _, item := range items {
		if span, err := spanOf(item); err == nil {
			spans = append(spans, span)
		}
	}
	slices.SortFunc(spans, func(a, b netipx.IPRange) int { return a.From().Compare(b.From()) })
	for i := 1; i < len(spans); i++ {
		if spans[i].Overlaps(spans[i-1]) {
			return ranges(setOf(items))
		}
	}
	return items
}

// hasBuggy reports whether an address, CIDR or range includes an IPv4 address that ends in .0 or
// .255.
func hasBuggy(item string) bool {
	span, err := spanOf(item)
	if err != nil || !span.From().Is4() {
		return false
	}
	first, last := span.From().As4(), span.To().As4()
	return first[3] == 0 || last[3] == 255 || [3]byte(first[:3]) != [3]byte(last[:3])
}

// spans are ascending, disjoint ranges.
type spans []netipx.IPRange

// add inserts items (addresses, CIDRs or ranges) into s in order. They must not overlap the
// existing ranges.
func (s *spans) add(items []string) {
	for _, r := range setOf(items).Ranges() {
		*s = slices.Insert(*s, s.search(r.From()), r)
	}
}

// overlapping returns the ranges in s that overlap item, which is an address, CIDR or range.
func (s spans) overlapping(item string) []string {
	span, err := spanOf(item)
	if err != nil {
		return nil
	}
	var out []string
	for i := s.search(span.From()); i < len(s) && s[i].Overlaps(span); i++ {
		out = append(out, s[i].String())
	}
	return out
}

// search returns the index of the first range that does not end before an address.
func (s spans) search(address netip.Addr) int {
	i, _ := slices.BinarySearchFunc(s, address, func(r netipx.IPRange, a netip.Addr) int { return r.To().Compare(a) })
	return i
}
