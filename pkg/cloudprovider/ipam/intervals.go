package ipam

import (
	"net/netip"

	"go4.org/netipx"
	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// degree is the B-tree degree, chosen so that a node takes about one page.
const degree = 32

// intervals is a set of addresses of one family, stored as maximal, non-adjacent ranges. Its memory
// use depends on the number of gaps, not on the number of addresses. The zero value is the empty
// set.
type intervals struct {
	tree *btree.BTree[packedRange] // by first address
	is4  bool
}

// packedRange is an IPRange in two thirds of the memory. That matters because a pool may have one
// free range per allocated address.
type packedRange struct{ from, to [16]byte }

func pack(from, to netip.Addr) packedRange { return packedRange{from.As16(), to.As16()} }

func (p packedRange) startsBefore(other packedRange) bool {
	return netip.AddrFrom16(p.from).Less(netip.AddrFrom16(other.from))
}

func (i *intervals) unpack(p packedRange) netipx.IPRange {
	from, to := netip.AddrFrom16(p.from), netip.AddrFrom16(p.to)
	if i.is4 {
		return netipx.IPRangeFrom(from.Unmap(), to.Unmap())
	}
	return netipx.IPRangeFrom(from, to)
}

func single(addr netip.Addr) netipx.IPRange {
	return netipx.IPRangeFrom(addr, addr)
}

// add inserts r, merging it with adjacent ranges. Its addresses may be present already.
func (i *intervals) add(r netipx.IPRange) {
	if i.tree == nil {
		i.tree = btree.New(degree, packedRange.startsBefore)
		i.is4 = r.From().Is4()
	}
	i.cut(r)
	from, to := r.From(), r.To()
	if left, ok := i.upTo(from); ok && left.To().Next() == from {
		i.tree.Delete(pack(left.From(), left.To()))
		from = left.From()
	}
	if right, ok := i.from(to); ok && to.Next() == right.From() {
		i.tree.Delete(pack(right.From(), right.To()))
		to = right.To()
	}
	i.tree.ReplaceOrInsert(pack(from, to))
}

// cut removes the addresses in r from the set. They need not all be present.
func (i *intervals) cut(r netipx.IPRange) {
	for {
		hit, ok := i.upTo(r.To())
		if !ok || hit.To().Less(r.From()) {
			return
		}
		i.tree.Delete(pack(hit.From(), hit.To()))
		if hit.From().Less(r.From()) {
			i.tree.ReplaceOrInsert(pack(hit.From(), r.From().Prev()))
		}
		if r.To().Less(hit.To()) {
			i.tree.ReplaceOrInsert(pack(r.To().Next(), hit.To()))
		}
	}
}

// upTo returns the last interval that begins at or before addr.
func (i *intervals) upTo(addr netip.Addr) (found netipx.IPRange, ok bool) {
	if i.tree == nil || addr.Is4() != i.is4 {
		return found, false
	}
	i.tree.DescendLessOrEqual(pack(addr, addr), func(p packedRange) bool {
		found, ok = i.unpack(p), true
		return false
	})
	return found, ok
}

// from returns the first interval that begins at or after addr.
func (i *intervals) from(addr netip.Addr) (found netipx.IPRange, ok bool) {
	if i.tree == nil || addr.Is4() != i.is4 {
		return found, false
	}
	i.tree.AscendGreaterOrEqual(pack(addr, addr), func(p packedRange) bool {
		found, ok = i.unpack(p), true
		return false
	})
	return found, ok
}

// pick returns the next address in the given order without removing it, or false if the set is
// empty. For config.Hashed that is the first address at or after start, wrapping around.
func (i *intervals) pick(order config.Order, start netip.Addr) (netip.Addr, bool) {
	if i.tree == nil || i.tree.Len() == 0 {
		return netip.Addr{}, false
	}
	switch order {
	case config.Highest:
		last, _ := i.tree.Max()
		return i.unpack(last).To(), true
	case config.Hashed:
		if seg, ok := i.upTo(start); ok && seg.Contains(start) {
			return start, true
		}
		if after, ok := i.from(start); ok {
			return after.From(), true
		}
	}
	first, _ := i.tree.Min()
	return i.unpack(first).From(), true
}

// ranges returns the intervals in ascending order.
func (i *intervals) ranges() []netipx.IPRange {
	var out []netipx.IPRange
	if i.tree != nil {
		i.tree.Ascend(func(p packedRange) bool {
			out = append(out, i.unpack(p))
			return true
		})
	}
	return out
}
