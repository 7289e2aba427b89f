package plan

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func naiveSpreads(s Snapshot) bool {
	return s.Config.Placement == config.PlaceSpread
}

// naiveHome returns the home (assigned node) of address a, or "" if it has none or homes are
// ignored.
func naiveHome(s Snapshot, a netip.Addr) (home string) {
	for _, svc := range naiveHolders(s, a) {
		if svc.Allocated && !svc.Deleting && s.Config.Placement == config.PlaceSpread {
			home = cmp.Or(home, svc.Homes.Of(a))
		}
	}
	return home
}

// naiveOrder re-sorts v's candidates, which are in hash order, by preference weight and home
// (assigned node).
func naiveOrder(s Snapshot, v *Verdict, deciding []Service) {
	v.Home = naiveHome(s, v.Address)
	advertisements := map[string]config.Advertisement{}
	for _, svc := range deciding {
		for _, ad := range naiveMatching(s, v.Address, svc) {
			if len(ad.Layer2.Prefer) > 0 {
				advertisements[ad.Name], v.Weights = ad, map[string]int{}
			}
		}
	}
	for _, ad := range advertisements {
		for _, n := range s.Nodes {
			if w := ad.Layer2.Weight(n.Labels); w > 0 && ad.NodeSelector.Matches(n.Labels) && slices.Contains(v.Candidates, n.Name) {
				v.Weights[n.Name] += w
			}
		}
	}
	slices.SortStableFunc(v.Candidates, func(a, b string) int { return cmp.Or(naiveCompare(v, a, b), trueFirst(a == v.Home, b == v.Home)) })
}

// naiveCompare orders candidates a and b by health tier and preference weight, best first. It
// returns 0 if they are equally good.
func naiveCompare(v *Verdict, a, b string) int {
	return cmp.Or(slices.Index(tierReasons[:], v.Behind[a])-slices.Index(tierReasons[:], v.Behind[b]), v.Weights[b]-v.Weights[a])
}

// naiveSpread moves the addresses of each Service to different nodes, starting with the oldest
// Service.
func naiveSpread(s Snapshot, verdicts []Verdict) {
	done := map[netip.Addr]bool{}
	byAge := func(a, b Service) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name)) }
	for _, svc := range slices.SortedFunc(slices.Values(s.Services), byAge) {
		for _, v4 := range []bool{true, false} {
			var group []*Verdict
			for i, v := range slices.Backward(verdicts) {
				if v.Address.Is4() == v4 && slices.Contains(svc.Addresses, v.Address) {
					group = append(group, &verdicts[i])
				}
			}
			if naiveSpreads(s) && svc.Allocated && !svc.Deleting && len(group) > 1 {
				naiveSeparate(s, group, done)
			}
		}
	}
}

func naiveSeparate(s Snapshot, group []*Verdict, done map[netip.Addr]bool) {
	group = slices.DeleteFunc(group, func(v *Verdict) bool { return len(v.Candidates) == 0 })
	free := func(v *Verdict, node string) bool {
		return !slices.ContainsFunc(group, func(other *Verdict) bool { return other != v && other.Candidates[0] == node })
	}
	takes := func(v *Verdict, node string) bool {
		drained := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Name == node && n.Drains(s.Config) })
		return free(v, node) && (node == v.Candidates[0] || !drained)
	}
	movable := slices.DeleteFunc(slices.Clone(group), func(v *Verdict) bool { return done[v.Address] })
	slices.SortStableFunc(movable, func(a, b *Verdict) int { return trueFirst(a.Candidates[0] != a.Home, b.Candidates[0] != b.Home) })
	for _, v := range movable {
		c := v.Candidates
		if i := slices.IndexFunc(c, func(node string) bool { return takes(v, node) && naiveCompare(v, node, c[0]) == 0 }); i > 0 {
			v.Candidates = slices.Concat(c[i:i+1], c[:i], c[i+1:])
		}
	}
	for _, v := range movable {
		done[v.Address] = true
		slices.SortStableFunc(v.Candidates[1:], func(a, b string) int { return cmp.Or(naiveCompare(v, a, b), trueFirst(free(v, a), free(v, b))) })
	}
}

// withoutSiblings returns s with a separate Service for each address. Two addresses of one Service
// that are both off their assigned nodes can displace each other. The controller prevents that, and
// package placement tests it.
func withoutSiblings(s Snapshot) Snapshot {
	all := s.Services
	s.Services = nil
	for _, svc := range all {
		for _, a := range distinct(svc.Addresses) {
			one := svc
			one.Name, one.Addresses = svc.Name+" "+a.String(), []netip.Addr{a}
			s.Services = append(s.Services, one)
		}
	}
	return s
}

// withHomes merges the Services of a largeCluster into Services with size addresses each. It gives
// every address a home (assigned node), and prefers nine nodes in ten.
func withHomes(s Snapshot, size int) Snapshot {
	configs, _ := loadDocuments() // largeCluster has checked them
	s.Config, s.Nodes = configs[len(configs)-1], slices.Clone(s.Nodes)
	for i := range s.Nodes {
		s.Nodes[i].Ready = true
		if i%10 > 0 && s.Nodes[i].Labels == nil {
			s.Nodes[i].Labels = map[string]string{"rack": "a"}
		}
	}
	all := s.Services
	s.Services = nil
	for i, one := range all {
		if i%size == 0 {
			s.Services = append(s.Services, one)
			s.Services[i/size].Addresses = nil
		}
		svc := &s.Services[i/size]
		svc.Addresses = append(svc.Addresses, one.Addresses[0])
		svc.Homes = append(svc.Homes, config.Home{Address: one.Addresses[0], Node: nodeName(i % len(s.Nodes))})
	}
	return s
}

func TestMoreSiblingsThanAVerdictNamesCandidates(t *testing.T) {
	s := withHomes(largeCluster(t, 35, 40, false), 35) // 35 nodes are preferred and fit
	s.Services[0].Homes = nil
	used := map[string]bool{}
	for _, v := range Decide(s) {
		used[v.Owner] = true
		if long, _ := Explain(s, v.Address); !slices.Equal(v.Candidates, long.Candidates[:Ranked]) {
			t.Errorf("%s: candidates %v, explained %v", v.Address, v.Candidates, long.Candidates)
		}
	}
	if len(used) != 35 {
		t.Errorf("35 addresses are on %d nodes", len(used))
	}
}

func TestExplainSeesSiblingsAndTheirHolders(t *testing.T) {
	for seed := range uint64(seeds) {
		s := randomSnapshot(t, seed)
		for _, v := range Decide(s) {
			if got, _ := Explain(s, v.Address); !slices.Equal(got.Candidates, v.Candidates) {
				t.Fatalf("seed %d, %s: explained %v, decided %v", seed, v.Address, got.Candidates, v.Candidates)
			}
		}
	}
}

func TestRebalanceRefusesWhatWouldNotWork(t *testing.T) {
	for name, spoil := range map[string]func(*Snapshot){
		"":           func(*Snapshot) {},
		"plain hash": func(s *Snapshot) { s.Config.Placement = config.PlaceByHash },
		"isolated":   func(s *Snapshot) { s.Isolated = true },
		"minority":   func(s *Snapshot) { *s = Lose(Lose(*s, nodeName(1)), nodeName(2)) },
	} {
		s := withHomes(largeCluster(t, 4, 4, false), 1)
		spoil(&s)
		_, err := Rebalance(s)
		blamesMinority := err != nil && strings.Contains(err.Error(), "half of the announcers")
		if (err != nil) != (name != "") || blamesMinority != (name == "minority") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestSurplusIsWhatANodeCouldGiveAway(t *testing.T) {
	for name, c := range map[string]struct {
		homes []int // how many addresses each node has
		spoil func(*Snapshot)
		want  int // the surplus of the first node
	}{
		"all on one node":      {homes: []int{30, 0, 0}, want: 20},
		"one node is empty":    {homes: []int{22, 8, 0}, want: 12},
		"even":                 {homes: []int{11, 10, 10}},
		"another node is full": {homes: []int{0, 30, 0}},
		"the others drain": {homes: []int{30, 0, 0}, spoil: func(s *Snapshot) {
			s.Members[1].Draining, s.Members[2].Draining = true, true
		}},
		"the pods are here": {homes: []int{30, 0, 0}, spoil: func(s *Snapshot) {
			for i := range s.Services {
				s.Services[i].Local, s.Services[i].Endpoints.Ready = true, []string{s.Node}
			}
		}},
		"a sibling is on the other node": {homes: []int{8, 0, 0}, spoil: func(s *Snapshot) {
			s.Members = s.Members[:2]
			s.Services[0].Addresses = append(s.Services[0].Addresses, s.Services[7].Addresses...)
			s.Services = s.Services[:7]
			for i := 1; i < len(s.Services); i++ {
				s.Services[i].Local, s.Services[i].Endpoints.Ready = true, []string{s.Node}
			}
		}},
	} {
		s := largeCluster(t, c.homes[0]+c.homes[1]+c.homes[2], len(c.homes), false)
		s.Config.Placement = config.PlaceSpread
		next := 0
		for node, count := range c.homes {
			s.Nodes[node].Ready = true
			for range count {
				s.Services[next].Homes = config.Homes{{Address: s.Services[next].Addresses[0], Node: nodeName(node)}}
				next++
			}
		}
		if c.spoil != nil {
			c.spoil(&s)
		}
		if got := Surplus(s, Decide(s)); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// Placement by hash is uneven, but a rebalance cannot change it.
func TestSurplusIsZeroWhileHomesAreIgnored(t *testing.T) {
	for placement, want := range map[config.Placement]bool{config.PlaceSpread: true, config.PlaceByHash: false} {
		s := largeCluster(t, 300, 3, false)
		s.Config.Placement = placement
		for i := range s.Nodes {
			s.Nodes[i].Ready = true
		}
		verdicts, surplus := Decide(s), 0
		for _, m := range s.Members {
			s.Node = m.Name
			surplus += Surplus(s, verdicts)
		}
		if (surplus > 0) != want {
			t.Errorf("with the placement %v the surplus is %d", placement, surplus)
		}
	}
}

func TestSurplusIsThereExactlyIfRebalanceMovesSomething(t *testing.T) {
	lopsided := 0
	for seed := range uint64(seeds) {
		s := randomSnapshot(t, seed)
		s.Config.Placement = config.PlaceSpread
		for i := range s.Nodes {
			s.Nodes[i].Ready = true
		}
		steps, _ := Rebalance(s) // none after an error
		verdicts, surplus := Decide(s), 0
		for _, m := range s.Members {
			s.Node = m.Name
			surplus += Surplus(s, verdicts)
		}
		if (surplus > 0) != (len(steps) > 0) {
			t.Fatalf("seed %d: a surplus of %d, and the steps %v", seed, surplus, steps)
		}
		lopsided += min(surplus, 1)
	}
	if lopsided == 0 {
		t.Error("no snapshot was lopsided")
	}
}

func BenchmarkRebalance10000AddressesOn1000Nodes(b *testing.B) {
	s := withHomes(largeCluster(b, 10000, 1000, false), 4)
	for b.Loop() {
		if steps, err := Rebalance(s); err != nil || len(steps) == 0 {
			b.Fatal(len(steps), err)
		}
	}
}
