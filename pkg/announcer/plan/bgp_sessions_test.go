package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Other releases compute the same IDs.
func TestPeerFamiliesHaveAFixedWireFormat(t *testing.T) {
	if got := NewPeerFamilies(PeerFamily{"tor", config.IPv6}, PeerFamily{"tor", config.IPv4}); got != "FR4NCWUUSG" {
		t.Errorf("got %s", got)
	}
}

func TestSessionsBeyondTheLimitCountAsUp(t *testing.T) {
	var lost []PeerFamily
	for i := range 40 {
		lost = append(lost, PeerFamily{fmt.Sprint("r", i), config.IPv4})
	}
	s := Standing{LostSessions: NewPeerFamilies(lost...)}
	for i, p := range lost {
		if s.HasSession(p.Peer, config.IPv4) != (i >= 32) || !s.HasSession(p.Peer, config.IPv6) {
			t.Errorf("peer %s is wrong in %s", p.Peer, s.LostSessions)
		}
	}
}

// withLostSessions returns a copy of s in which each member has lost random sessions.
func withLostSessions(s Snapshot, seed uint64) Snapshot {
	r := rand.New(rand.NewPCG(seed, 16))
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		var lost []PeerFamily
		for _, p := range s.Config.BGP.Peers {
			for _, family := range p.Families {
				if r.IntN(2) == 0 {
					lost = append(lost, PeerFamily{p.Name, family})
				}
			}
		}
		s.Members[i].LostSessions = NewPeerFamilies(lost...)
	}
	return s
}

// The previous release only reports them, and must compute the same owners and routes.
func TestLostSessionsChangeNoDecision(t *testing.T) {
	for seed := range uint64(60) {
		s := variedCluster(t, seed, true)
		if decisionDigest(s) != decisionDigest(withLostSessions(s, seed)) {
			t.Errorf("seed %d: the decisions differ", seed)
		}
	}
}

// A Verdict judges the nodes once for each group of advertisements, and Advertising judges each route.
func TestCountOfAdvertisersAgreesWithTheRoutes(t *testing.T) {
	reduced := 0
	for seed := range uint64(300) {
		s := withLostSessions(variedCluster(t, seed, true), seed)
		routed, advertising, lacking := Routed(s), Advertising(s), NodesLackingSessions(s)
		for _, v := range Decide(s) {
			if len(v.Services) > 1 {
				continue
			}
			if got, want := v.Advertising(v.Services[0]), advertising[v.Address]; got != len(want) {
				t.Errorf("seed %d: %d nodes advertise %s, want %v", seed, got, v.Address, want)
			}
			for _, node := range routed[v.Address] {
				if slices.Contains(advertising[v.Address], node) {
					continue
				}
				reduced++
				if !slices.Contains(lacking, node) {
					t.Errorf("seed %d: %s has no session for %s, and is not in %v", seed, node, v.Address, lacking)
				}
			}
		}
	}
	if reduced == 0 {
		t.Error("no node lacked a session")
	}
}

func BenchmarkDecideWithBGPOn500Nodes(b *testing.B) {
	for name, lost := range map[string]PeerFamilies{"up": "", "lost": NewPeerFamilies(PeerFamily{"r1", config.IPv4})} {
		b.Run(name, func(b *testing.B) {
			s := largeCluster(b, 5000, 500, false)
			var err error
			s.Config, err = config.Load([]byte(documentHead + randomPools + `bgp:
  localASN: 64500
  peers: [{name: r1, address: 203.0.113.1, asn: 64501}, {name: r2, address: "2001:db8:f::1", asn: 64501}]
advertisements: [{name: tor, bgp: {}}]
`))
			if err != nil {
				b.Fatal(err)
			}
			for i := range s.Members {
				s.Members[i].LostSessions = lost
			}
			for b.Loop() {
				Decide(s)
			}
		})
	}
}
