package election

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
)

const (
	// maxFavourites is the number of nodes cached per address. It is twice the number that a
	// plan.Verdict lists, which is enough unless many nodes are ineligible.
	maxFavourites = 32

	// minFavourites is the size below which a truncated cache is rebuilt by hashing all nodes.
	minFavourites = 24
)

// Favourites caches the nodes with the best hashes for one address, whether or not they are
// currently candidates. It saves an election from rehashing all nodes when a node joins or leaves.
// The zero value is an empty cache.
type Favourites struct {
	best      []favourite // best first
	truncated bool        // there are more nodes, and all of them rank below best
}

// favourite packs the first four bytes of a node's hash into its upper half, and the node's index
// into its lower half. Favourites therefore sort by hash, and use little memory even for thousands
// of addresses.
type favourite uint64

func newFavourite(sum []byte, node int32) favourite {
	return favourite(binary.BigEndian.Uint32(sum))<<32 | favourite(node)
}

func (f favourite) sum() uint32 { return uint32(f >> 32) }
func (f favourite) node() int32 { return int32(uint32(f)) }

// withNode returns f with its node index replaced.
func (f favourite) withNode(node int32) favourite { return f&^math.MaxUint32 | favourite(node) }

// Renumbering maps the indices of an old sorted list of nodes to the indices of a new list.
type Renumbering struct {
	nodes    []string // the new list
	newIndex []int32  // new index by old index; -1 if the node was removed
	added    []int32  // new indices of the added nodes
}

// Renumber returns the index mapping between an old list of node names, from, and a new list, to.
// Both must be sorted and free of duplicates.
func Renumber(from, to []string) Renumbering {
	r := Renumbering{nodes: to, newIndex: make([]int32, len(from))}
	j := 0
	for i, name := range from {
		for j < len(to) && to[j] < name {
			r.added = append(r.added, int32(j))
			j++
		}
		if j < len(to) && to[j] == name {
			r.newIndex[i] = int32(j)
			j++
		} else {
			r.newIndex[i] = -1
		}
	}
	for ; j < len(to); j++ {
		r.added = append(r.added, int32(j))
	}
	return r
}

// Follow updates the cached best nodes for address after the node list has changed as r describes.
// It hashes only the added nodes, unless too few cached nodes remain.
func (f *Favourites) Follow(r Renumbering, address netip.Addr) {
	kept := f.best[:0]
	for _, x := range f.best {
		if node := r.newIndex[x.node()]; node >= 0 {
			kept = append(kept, x.withNode(node))
		}
	}
	f.best = kept
	rebuild := f.truncated && len(f.best) < minFavourites
	if !rebuild && len(r.added) == 0 {
		return
	}
	b := newHasher(address)
	if rebuild {
		f.best = f.best[:0]
		f.truncated = false
		for i := range r.nodes {
			f.add(b, r.nodes, int32(i))
		}
		return
	}
	for _, node := range r.added {
		f.add(b, r.nodes, node)
	}
}

// add hashes nodes[node], and inserts it into the cache if it ranks high enough.
func (f *Favourites) add(b *hasher, nodes []string, node int32) {
	b.add(nodes[node])
	x := newFavourite(b.sum, node)
	// A node cannot be appended if the list is full, or if a previously dropped node might outrank
	// it.
	closed := len(f.best) == maxFavourites || (f.truncated && len(f.best) > 0)
	if closed && f.best[len(f.best)-1].sum() < x.sum() { // the common case in a large cluster
		f.truncated = true
		return
	}
	i := f.insertionIndex(b, nodes, x)
	if closed && i == len(f.best) {
		f.truncated = true
		return
	}
	if len(f.best) == maxFavourites {
		f.best = f.best[:maxFavourites-1]
		f.truncated = true
	}
	if f.best == nil {
		f.best = make([]favourite, 0, min(maxFavourites, len(nodes)))
	}
	f.best = slices.Insert(f.best, i, x)
}

// insertionIndex returns the position at which x belongs in f.best. x must be the node that b
// hashed last.
func (f *Favourites) insertionIndex(b *hasher, nodes []string, x favourite) int {
	i, _ := slices.BinarySearch(f.best, x.withNode(0))
	if i == len(f.best) || f.best[i].sum() != x.sum() {
		return i
	}
	// Two sums begin with the same four bytes, which is rare. Compare the whole sums.
	sum := [sha256.Size]byte(b.sum)
	for ; i < len(f.best) && f.best[i].sum() == x.sum(); i++ {
		b.add(nodes[f.best[i].node()])
		if bytes.Compare(b.sum, sum[:]) > 0 {
			break
		}
	}
	return i
}

// Best is like the package-level Best, but reads the cache instead of hashing. The candidates are
// the nodes for whose index passes returns true, and size is their number. Best returns up to limit
// names, and false if the cache contains too few candidates for a complete result.
func (f *Favourites) Best(nodes []string, passes func(node int) bool, size, limit int) ([]string, bool) {
	want := min(limit, size)
	out := make([]string, 0, max(want, 0))
	for _, x := range f.best {
		if len(out) >= want {
			break
		}
		if node := int(x.node()); passes(node) {
			out = append(out, nodes[node])
		}
	}
	return out, len(out) >= want
}
