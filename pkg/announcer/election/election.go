// Package election ranks the candidate nodes for an IP address by rendezvous hashing.
//
// The node with the smallest sha256(node + "#" + address) owns the address. Every announcer
// therefore computes the same owner without coordination, addresses spread over the nodes, and a
// node that joins or leaves moves only its own addresses. The package does no I/O. Package plan
// decides which nodes are candidates.
//
// Read election.go first. favourites.go is only a cache for large clusters.
package election

import (
	"bytes"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"hash"
	"net/netip"
	"slices"
)

// Rules is the version of the election rules in this package and in package plan. The rules
// determine which nodes are candidates, which candidate is the owner, and which nodes advertise by
// BGP. Announcers gossip their version, and apply the lowest version among the members. So the number
// must never decrease.
//
// A change to the rules needs a new version, and must apply only while all members gossip that
// version. Otherwise two releases would elect different owners during an upgrade.
const Rules = 9

// Owner returns the candidate node that wins the election for address, or false if there are no
// candidates. The candidates may be in any order but must be unique, and address must not be
// IPv4-mapped or have a zone. Best and Rank have the same requirements.
func Owner(candidates []string, address netip.Addr) (string, bool) {
	best := Best(candidates, address, 1)
	if len(best) == 0 {
		return "", false
	}
	return best[0], true
}

// IsOwner reports whether Owner(candidates, address) would return node. It stops at the first
// better candidate, so on average it hashes only about ln(n) of n candidates.
func IsOwner(node string, candidates []string, address netip.Addr) bool {
	// For so few hashes, a hasher's allocations would cost more than it saves.
	var buffer, suffixBuffer [2 * sha256.BlockSize]byte
	suffix := address.AppendTo(append(suffixBuffer[:0], '#'))
	scoreOf := func(name string) score {
		return score{sum: sha256.Sum256(append(append(buffer[:0], name...), suffix...))}
	}
	own := scoreOf(node)
	isCandidate := false
	for _, candidate := range candidates {
		if compare(scoreOf(candidate), own) < 0 {
			return false
		}
		isCandidate = isCandidate || candidate == node
	}
	return isCandidate
}

// Best returns up to limit of the highest-ranked candidates for address, best first. It is cheaper
// than truncating the result of Rank.
func Best(candidates []string, address netip.Addr, limit int) []string {
	switch {
	case limit <= 0:
		return nil
	case limit >= len(candidates):
		return Rank(candidates, address)
	}
	b := newHasher(address)
	best := make([]score, 0, limit)
	for _, candidate := range candidates {
		b.add(candidate)
		if len(best) == limit {
			// The list is full, so the candidate must beat its last entry.
			if bytes.Compare(b.sum, best[limit-1].sum[:]) > 0 {
				continue
			}
			best = best[:limit-1]
		}
		s := b.score(candidate)
		i, _ := slices.BinarySearchFunc(best, s, compare)
		best = slices.Insert(best, i, s)
	}
	return names(best)
}

// Rank returns all candidates in their election order for address. The first is the owner, and the
// second takes over if the owner fails.
func Rank(candidates []string, address netip.Addr) []string {
	b := newHasher(address)
	all := make([]score, len(candidates))
	for i, candidate := range candidates {
		b.add(candidate)
		all[i] = b.score(candidate)
	}
	slices.SortFunc(all, compare)
	return names(all)
}

// score is a node's hash for an address. The smallest sum ranks first.
type score struct {
	sum  [sha256.Size]byte
	node string
}

// hasher computes sha256(node + "#" + address) for one address and many nodes. A pass over a large
// cluster spends most of its time here, so the hasher reuses its buffers from node to node.
//
// For the same reason it does not call Sum, which copies and pads the hash's state for each node.
// It pads the text by hand (RFC 6234 section 4.1), once for all names of one length. After the last
// padded block, the hash's state is the sum, and AppendBinary exposes that state. This takes about
// 40 % less time than sha256.Sum256. TestHasherSumsLikeSHA256 checks that the sums are equal.
type hasher struct {
	suffix     []byte // "#" + address
	nameLength int    // length of the last node name, initially -1
	padded     []byte // the last input: node name, suffix and padding
	hash       interface {
		hash.Hash
		encoding.BinaryAppender
	}
	state []byte // the marshalled state of hash; sum points into it
	sum   []byte // hash of the last node; valid until the next call of add
}

func newHasher(address netip.Addr) *hasher {
	b := &hasher{
		nameLength: -1,
		suffix:     address.AppendTo([]byte{'#'}),
		padded:     make([]byte, 0, 2*sha256.BlockSize),
		state:      make([]byte, 0, 2*sha256.BlockSize),
	}
	b.hash = sha256.New().(interface {
		hash.Hash
		encoding.BinaryAppender
	})
	return b
}

// add hashes a node, and leaves the result in h.sum.
func (h *hasher) add(node string) {
	if len(node) == h.nameLength {
		// Most node names in a cluster have the same length, so reuse the suffix and the padding.
		copy(h.padded, node)
	} else {
		h.nameLength = len(node)
		h.padded = pad(append(append(h.padded[:0], node...), h.suffix...))
	}
	h.hash.Reset()
	h.hash.Write(h.padded)
	var err error
	h.state, err = h.hash.AppendBinary(h.state[:0])
	if err != nil {
		panic(err) // marshalling a SHA-256 state cannot fail
	}
	h.sum = h.state[stateHeaderSize:][:sha256.Size]
}

// score pairs node with the hash that the last call of add computed.
func (h *hasher) score(node string) score { return score{[sha256.Size]byte(h.sum), node} }

// stateHeaderSize is the number of bytes before the sum in a marshalled SHA-256 state.
const stateHeaderSize = 4

// pad appends SHA-256's padding: a one bit, zeros, and the length of the text in bits. The result
// is a whole number of blocks.
func pad(text []byte) []byte {
	const lengthSize = 8 // bytes
	bits := 8 * uint64(len(text))
	text = append(text, 0x80)
	fill := -(len(text) + lengthSize) & (sha256.BlockSize - 1) // up to the next multiple of the block size
	text = append(text, zeros[:fill]...)
	return binary.BigEndian.AppendUint64(text, bits)
}

var zeros [sha256.BlockSize]byte

func compare(a, b score) int { return bytes.Compare(a.sum[:], b.sum[:]) }

func names(scores []score) []string {
	out := make([]string, len(scores))
	for i, s := range scores {
		out[i] = s.node
	}
	return out
}
