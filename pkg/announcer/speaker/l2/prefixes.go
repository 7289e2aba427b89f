package l2

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"
)

// maxPrefixes bounds the length of a BPF filter, and so the cost of an unrelated frame, regardless
// of the number of IPs.
const maxPrefixes = 16

// coveringPrefixes returns at most limit disjoint prefixes, sorted, that contain all addresses. The
// addresses must be of one family. It treats them as the leaves of a binary tree, and cuts that
// tree at its highest branches. So the prefixes leave out the widest gaps between the addresses.
func coveringPrefixes(addresses []netip.Addr, limit int) []netip.Prefix {
	sorted := slices.Clone(addresses)
	slices.SortFunc(sorted, netip.Addr.Compare)
	sorted = slices.Compact(sorted)
	if len(sorted) == 0 {
		return nil
	}
	var out []netip.Prefix
	from := 0
	for _, to := range append(cuts(sorted, limit-1), len(sorted)) {
		first, last := sorted[from], sorted[to-1]
		out = append(out, netip.PrefixFrom(first, commonBits(first, last)).Masked())
		from = to
	}
	return out
}

// cuts returns up to n indexes, in ascending order, at which to split sorted into groups that each
// get one covering prefix. It splits between the adjacent addresses that share the fewest leading
// bits, so each group is a whole subtree of the binary trie.
func cuts(sorted []netip.Addr, n int) []int {
	type place struct{ at, shared int }
	places := make([]place, 0, len(sorted))
	for i := 1; i < len(sorted); i++ {
		places = append(places, place{i, commonBits(sorted[i-1], sorted[i])})
	}
	slices.SortStableFunc(places, func(a, b place) int { return cmp.Compare(a.shared, b.shared) })
	out := make([]int, 0, n+1)
	for _, p := range places[:min(n, len(places))] {
		out = append(out, p.at)
	}
	slices.Sort(out)
	return out
}

// commonBits returns the length of the longest prefix that contains both addresses.
func commonBits(a, b netip.Addr) int {
	x, y := a.As16(), b.As16()
	for i := range x {
		if differ := x[i] ^ y[i]; differ != 0 {
			return i*8 + bits.LeadingZeros8(differ) - (128 - a.BitLen())
		}
	}
	return a.BitLen()
}
