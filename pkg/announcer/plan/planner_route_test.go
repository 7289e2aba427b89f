package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const fourRouters = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{name: public, addresses: [198.18.0.0/16]}]
advertisements: [{name: tor, bgp: {communities: ["64500:1"]}}]
bgp:
  localASN: 64500
  peers:
  - {name: r1, address: 192.0.15.251, asn: 64501}
  - {name: r2, address: 192.0.15.252, asn: 64501}
  - {name: r3, address: 192.0.15.253, asn: 64501}
  - {name: r4, address: 192.0.15.254, asn: 64501, localASN: 65010}
`

// routedCluster returns a largeCluster whose nodes peer with four BGP routers.
func routedCluster(t testing.TB, addresses, nodes int, local bool) Snapshot {
	t.Helper()
	s := largeCluster(t, addresses, nodes, local)
	var err error
	if s.Config, err = config.Load([]byte(fourRouters)); err != nil {
		t.Fatal(err)
	}
	return s
}

// aggregated returns the configuration of routedCluster with the given aggregation length.
func aggregated(t *testing.T, length int) config.Config {
	t.Helper()
	c, err := config.Load([]byte(strings.Replace(fourRouters, "bgp: {", fmt.Sprintf("bgp: {aggregationLength: %d, ", length), 1)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// An aggregate is advertised as long as any address in it is in use.
func TestAggregateIsAdvertisedWhileAnyAddressInItIs(t *testing.T) {
	s := routedCluster(t, 6, 3, false)
	s.Config = aggregated(t, 30)
	all := s.Services
	var p Planner
	for _, step := range []struct {
		left []Service
		want string
	}{
		{all, "198.18.0.0/30: 4, 198.18.0.4/30: 2, "},
		{all[1:], "198.18.0.0/30: 3, 198.18.0.4/30: 2, "},
		{all[3:], "198.18.0.0/30: 1, 198.18.0.4/30: 2, "},
		{all[4:], "198.18.0.4/30: 2, "},
		{all[5:], "198.18.0.4/30: 1, "},
		{nil, ""},
		{all[2:3], "198.18.0.0/30: 1, "},
	} {
		s.Services = step.left
		p.Decide(s)
		peerings := p.Peerings()
		if len(peerings) != 4 {
			t.Fatalf("%d peerings", len(peerings))
		}
		for _, peering := range peerings {
			got := ""
			for _, route := range peering.Routes {
				got += fmt.Sprintf("%s: %d, ", route.Prefix, len(route.Services))
			}
			if got != step.want {
				t.Errorf("%d Services: %s is told %q, want %q", len(step.left), peering.Peer.Name, got, step.want)
			}
		}
	}
}

func TestPlannerPeeringsMatchUncachedPeerings(t *testing.T) {
	advertised := 0
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 11))
		all := routedCluster(t, 40, 5+r.IntN(20), seed%2 == 0)
		if seed%4 > 1 {
			all.Config = aggregated(t, 29)
		}
		s := all
		var p Planner
		for step := range 25 {
			s.Config = all.Config // the random change may have replaced it
			p.Decide(s)
			want := Peerings(s)
			if got := p.Peerings(); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d: got %+v, want %+v", seed, step, got, want)
			}
			for _, peering := range want {
				advertised += len(peering.Routes)
				if peering.ASN != 64500 {
					t.Errorf("%s: the document's AS number is %d", peering.Peer.Name, peering.ASN)
				}
			}
			s = randomChange(t, r, s, all, seed)
		}
	}
	if advertised == 0 {
		t.Error("no route was compared")
	}
}

// unfit marks all members as unfit, in place.
func unfit(members []Member) {
	for i := range members {
		members[i].Unfit = [...]Reason{NodeNotReady, DataPathDown}[i%2]
	}
}

// Advertisers, computed on one node, must match the routes that each node computes for itself.
func TestAdvertisersMatchEachNodesPeerings(t *testing.T) {
	compared := 0
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 12))
		s := routedCluster(t, 20, 5+r.IntN(10), seed%2 == 0)
		for step := range 4 {
			want := map[netip.Addr][]string{}
			for _, m := range s.Members {
				seen := asSeenBy(s, m.Name)
				seen.Self = m.Standing
				for _, p := range Peerings(seen) {
					if p.Peer.Name != "r1" || p.Leaving != "" {
						continue
					}
					for _, route := range p.Routes {
						want[route.Prefix.Addr()] = append(want[route.Prefix.Addr()], m.Name)
					}
				}
			}
			got := Routed(s)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, got, want)
			}
			compared += len(want)
			s.Members = slices.Clone(s.Members)
			s.Members[r.IntN(len(s.Members))].Draining = true
			for i := range s.Members {
				s.Members[i].Unfit = [...]Reason{"", NodeNotReady, DataPathDown}[r.IntN(3-step%2)*min(step, 1)]
			}
			if step == 2 {
				unfit(s.Members)
			}
			s = Lose(s, nodeName(r.IntN(5)))
		}
	}
	if compared == 0 {
		t.Error("no address was compared")
	}
}

// The number of advertising nodes must be right for each Service, even if it shares its address and
// a node can serve only some of the Services.
func TestRoutedCountsAdvertisingNodesPerService(t *testing.T) {
	fewer := 0
	for seed := range uint64(20) {
		s := routedCluster(t, 20, 5+int(seed)%10, false)
		for i := range s.Services {
			s.Services[i].Local = (uint64(i)+seed)%3 != 0
			if i%2 == 1 {
				s.Services[i].Addresses = s.Services[i-1].Addresses
			}
		}
		want := map[string]int{}
		for _, m := range s.Members {
			for _, route := range Peerings(asSeenBy(s, m.Name))[0].Routes {
				for _, service := range route.Services {
					want[service]++
				}
			}
		}
		got := map[string]int{}
		for _, v := range Decide(s) {
			maps.Copy(got, v.Routed)
		}
		if !maps.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
		for i, svc := range s.Services {
			if svc.Local && i%2 == 1 && want[svc.Namespace+"/"+svc.Name] < len(svc.Endpoints.Ready) {
				fewer++
			}
		}
	}
	if fewer == 0 {
		t.Error("nowhere did the others on the address matter")
	}
}

func BenchmarkPlanner2000ServicesWith4Routers(b *testing.B) {
	s := routedCluster(b, 2000, 100, false)
	one := s
	one.Services = s.Services[1:]
	for _, bench := range []struct {
		name      string
		snapshots []Snapshot
	}{
		{"Unchanged", []Snapshot{s}},
		{"OneService", []Snapshot{one, s}},
	} {
		b.Run(bench.name, func(b *testing.B) {
			b.ReportAllocs()
			var p Planner
			p.Decide(s)
			for i := 0; b.Loop(); i++ {
				p.Decide(bench.snapshots[i%len(bench.snapshots)])
				if got := len(p.Peerings()); got != 4 {
					b.Fatalf("%d peerings", got)
				}
			}
		})
	}
}

// BenchmarkPlannerChangedEndpointByBGP measures a pass with 1,000 Services in which one endpoint
// has changed.
func BenchmarkPlannerChangedEndpointByBGP(b *testing.B) {
	for _, nodes := range []int{10, 100, 1000} {
		for _, policy := range []string{"Cluster", "Local"} {
			b.Run(fmt.Sprintf("%dNodes/%s", nodes, policy), func(b *testing.B) {
				pass := endpointChanger(b, nodes, policy == "Local")
				b.ReportAllocs()
				for b.Loop() {
					pass()
				}
			})
		}
	}
}

// endpointChanger returns a function that moves one endpoint in a cluster of 1,000 Services, and
// reruns the election.
func endpointChanger(t testing.TB, nodes int, local bool) func() (Snapshot, []Verdict) {
	s := routedCluster(t, 1000, nodes, local)
	other := s
	other.Services = slices.Clone(s.Services)
	other.Services[0].Endpoints.Ready = []string{nodeName(1)}
	var p Planner
	p.Decide(s)
	return func() (Snapshot, []Verdict) {
		s, other = other, s
		verdicts := p.Decide(s)
		if len(verdicts[0].Routed) != 1 {
			t.Fatalf("no node advertises %s", verdicts[0].Address)
		}
		return s, verdicts
	}
}

// The work per Service must not grow with the number of nodes. The test measures allocated bytes,
// which do not depend on CPU load. A list of 1,000 nodes per Service would take 8 MB.
func TestChangedEndpointByBGPCostsNoListOfNodesPerService(t *testing.T) {
	allocated := func(nodes int) int64 {
		pass := endpointChanger(t, nodes, false)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		Serving(pass())
		runtime.ReadMemStats(&after)
		return int64(after.TotalAlloc - before.TotalAlloc)
	}
	if few, many := allocated(10), allocated(1000); many-few > 4<<20 {
		t.Errorf("a pass allocates %d bytes with 10 nodes, and %d with 1,000", few, many)
	}
}
