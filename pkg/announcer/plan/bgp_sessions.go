package plan

import (
	"crypto/sha256"
	"encoding/base32"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file determines whether a node's route reaches a router, from the peers and families that the
// node gossips as lost. The result is only for reports, and every count of advertising nodes uses it.
// Whatever decides a route, or predicts that decision, reads Standing.NoSession instead, because the
// previous release does. That field means that the node has no session at all.

// PeerFamily is one IP family of a node's session with a BGP peer.
type PeerFamily struct {
	Peer   string // the peer's name
	Family config.Family
}

const (
	peerFamilyIDLength = 5 // 25 bits
	maxPeerFamilies    = 32

	// MaxPeerFamiliesLength is the length of the longest PeerFamilies.
	MaxPeerFamiliesLength = maxPeerFamilies * peerFamilyIDLength
)

// id returns a short hash of p in letters and digits. Unlike a position in the configuration, it has
// the same meaning on nodes that have different configurations. It is part of the wire format.
func (p PeerFamily) id() string {
	sum := sha256.Sum256([]byte(string(p.Family) + "/" + p.Peer))
	return base32.StdEncoding.EncodeToString(sum[:5])[:peerFamilyIDLength]
}

// PeerFamilies is a set of PeerFamily values in the form in which it is gossiped: their IDs,
// concatenated. The zero value is the empty set.
type PeerFamilies string

// NewPeerFamilies returns the set of the first 32 elements of list.
func NewPeerFamilies(list ...PeerFamily) PeerFamilies {
	var ids []string
	for _, p := range list[:min(len(list), maxPeerFamilies)] {
		ids = append(ids, p.id())
	}
	return PeerFamilies(strings.Join(sortedUnique(ids), ""))
}

// Has reports whether p is in the set.
func (set PeerFamilies) Has(p PeerFamily) bool {
	if set == "" {
		return false
	}
	id := PeerFamilies(p.id())
	for rest := set; len(rest) >= len(id); rest = rest[len(id):] {
		if rest[:len(id)] == id {
			return true
		}
	}
	return false
}

// HasSession reports whether the node counts as having a session with the named peer that carries
// family.
func (s Standing) HasSession(peer string, family config.Family) bool {
	return !s.NoSession && !s.LostSessions.Has(PeerFamily{peer, family})
}

// HasAllSessions reports whether the node reports no BGP session as lost.
func (s Standing) HasAllSessions() bool { return !s.NoSession && s.LostSessions == "" }

// disconnected returns the nodes at indices that have no session for family with any peer of
// the given advertisements.
func (v *view) disconnected(indices, advertisements []int, family config.Family) (out []int) {
	for _, index := range indices {
		n := &v.nodes[index]
		connects := func(i int) bool {
			return contains(v.bgpNodes[i][family], index) && n.hasSessionFor(v.config.Advertisements[i], family)
		}
		if !n.member.HasAllSessions() && !slices.ContainsFunc(advertisements, connects) {
			out = append(out, index)
		}
	}
	return out
}

// hasSessionFor reports whether node n has a session for family with a peer that receives the routes of
// advertisement a.
func (n *node) hasSessionFor(a config.Advertisement, family config.Family) bool {
	return slices.ContainsFunc(n.peers, func(p *config.Peer) bool {
		return a.SendsTo(*p) && slices.Contains(p.Families, family) && n.member.HasSession(p.Name, family)
	})
}

// NodesLackingSessions returns the sorted names of the nodes that should advertise some address, but
// have no session for it with any peer.
func NodesLackingSessions(s Snapshot) (names []string) {
	if !slices.ContainsFunc(s.Members, func(m Member) bool { return !m.HasAllSessions() }) {
		return nil // avoid indexing the Services
	}
	v := newView(s, 0)
	lacking := make([]bool, len(v.nodes))
	for _, address := range v.addresses {
		pool, _ := v.config.PoolOf(address)
		for _, h := range v.byAddress[address].holders {
			if !h.active() || !h.usable || v.forbiddenReason(address) != "" {
				continue
			}
			c, _ := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(address))
			for _, index := range c.bestDisconnected {
				lacking[index] = true
			}
		}
	}
	for index, lacks := range lacking {
		if lacks {
			names = append(names, v.names[index])
		}
	}
	return names
}
