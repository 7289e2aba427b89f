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
	// maxFavourites is how many nodes Favourites keep. It is twice as many as a Verdict names, so they
	// suffice unless many nodes are no candidates.
	maxFavourites = 32

	// minFavourites is the threshold below which truncated Favourites hash all nodes again.
	minFavourites = 24
)

// Favourites cache the nodes with the best hashes for one address, whether or not they are
// candidates now. With them, an election need not hash all nodes again when one comes or goes. The
// zero value knows no node.
type Favourites struct {
	best      []favourite // best first
	truncated bool        // there are more nodes, and all of them rank below best
}

// favourite has the first four bytes of a node's sum in its upper half, and the node's index in its
// lower half. So favourites compare as their sums do, and take little memory for thousands of
// addresses.
type favourite uint64

func newFavourite(sum []byte, node int32) favourite {
	return favourite(binary.BigEndian.Uint32(sum))<<32 | favourite(node)
}

func (f favourite) sum() uint32 { return uint32(f >> 32) }
func (f favourite) node() int32 { return int32(uint32(f)) }

// withNode returns the same sum for another index in the list.
func (f favourite) withNode(node int32) favourite { return f&^math.MaxUint32 | favourite(node) }

// Renumbering says how one sorted list of nodes becomes another one.
type Renumbering struct {
	nodes    []string // the new list
	newIndex []int32  // for each node of the old list its index in the new one, -1: gone
	added    []int32  // indices in the new list of those that are new
}

// Renumber compares two sorted lists of nodes without repetition.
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

// Follow updates the favourites from the old list of nodes in r to the new one. It hashes only the
// added nodes, unless too few favourites are left.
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

// add takes a node in if it is good enough.
func (f *Favourites) add(b *hasher, nodes []string, node int32) {
	b.add(nodes[node])
	x := newFavourite(b.sum, node)
	// No node may go behind the last one if the list is full, or if a node that was dropped earlier
	// may rank before it.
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

// insertionIndex returns where the node last added belongs.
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

// Best returns what the function Best returns, without hashing. The candidates are the nodes whose
// index passes, and size is their number. The second result is false if too few of them are among
// the favourites.
func (f *Favourites) Best(nodes []string, passes func(node int) bool, size, most int) ([]string, bool) {
	want := min(most, size)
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
