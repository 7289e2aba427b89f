package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// loads returns the number of IPs on each live, undrained node, in ascending order.
func (c *cluster) loads(now owners) []int {
	count := map[string]int{}
	for name, m := range c.machines {
		if !m.unreachable && !m.drained {
			count[name] = 0
		}
	}
	for _, node := range now {
		count[node]++
	}
	return slices.Sorted(maps.Values(count))
}

func (c *cluster) checkEven(now owners) {
	c.t.Helper()
	if loads := c.loads(now); loads[len(loads)-1]-loads[0] > 1 {
		c.t.Fatalf("addresses by node: %v", loads)
	}
}

// nodesOf returns the number of distinct nodes that announce the IPs of s.
func nodesOf(s *Service, now owners) int {
	nodes := map[string]bool{}
	for _, a := range s.Addresses {
		nodes[now[a]] = true
	}
	return len(nodes)
}

func equalNodes(t testing.TB, nodes int) *cluster {
	c := newCluster(t)
	for i := range nodes {
		c.machines[fmt.Sprint("n", i)] = &machine{}
	}
	return c
}

func TestNewServicesAreEvenAndCostOneWrite(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		c := equalNodes(t, 1+r.IntN(9))
		for i := range 20 {
			if r.IntN(5) == 0 {
				c.restart()
			}
			c.resize(fmt.Sprint("s", i), 1+r.IntN(5))
			if c.checkEven(c.settle()); c.writes != i+1 {
				t.Fatalf("seed %d: %d writes for %d Services", seed, c.writes, i+1)
			}
		}
	}
}

// An IP moves only off an unreachable or drained node, or away from another IP of its Service to a
// free node. Rebalancing evens out any outcome.
func TestNoMoveWithoutCause(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			c := equalNodes(t, 2+r.IntN(6))
			before := c.settle()
			for range 40 {
				c.randomChange(r)
				after := c.settle()
				c.checkMoves(before, after)
				before = after
			}
			c.rebalance()
			c.checkEven(c.settle())
			if again := c.rebalance(); len(again) > 0 {
				t.Errorf("a second run moves %v", again)
			}
		})
	}
}

// randomChange applies one random change to the cluster. The nodes n0 and n1 never die.
func (c *cluster) randomChange(r *rand.Rand) {
	node, service := fmt.Sprint("n", 2+r.IntN(6)), fmt.Sprint("s", r.IntN(12))
	switch r.IntN(10) {
	case 0:
		c.machines[node] = &machine{unreachable: true, lost: true}
	case 1:
		delete(c.machines, node)
	case 2:
		c.machines[node] = &machine{}
	case 3:
		c.remove(service)
	case 4:
		c.restart()
	case 5:
		c.machines["n2"] = &machine{unreachable: true} // only one, or the others could be a minority
	case 6:
		c.machines[node] = &machine{drained: true}
	default:
		c.resize(service, 1+r.IntN(4))
	}
}

func (c *cluster) checkMoves(before, after owners) {
	c.t.Helper()
	for _, s := range c.services {
		if got, want := nodesOf(s, after), min(len(s.Addresses), len(c.loads(after))); got != want {
			c.t.Fatalf("%s is on %d nodes, want %d", s.Key, got, want)
		}
		moved := 0
		for _, a := range s.Addresses {
			if m := c.machines[before[a]]; m != nil && !m.unreachable && !m.drained && after[a] != before[a] {
				moved++
			}
		}
		if moved > max(0, nodesOf(s, after)-nodesOf(s, before)) {
			c.t.Fatalf("%s moved without cause:\n%v\n%v", s.Stored, before, after)
		}
	}
}

// Nodes are drained in turn. The load on the others stays even, and AfterDrain predicts each
// outcome.
func TestDrainsKeepTheOthersEven(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 4))
		c := equalNodes(t, 2+r.IntN(6))
		for i := range 1 + r.IntN(30) {
			c.resize(fmt.Sprint("s", i), 1)
		}
		c.settle()
		for _, node := range slices.Sorted(maps.Keys(c.machines)) {
			predicted := AfterDrain(c.snapshot(), []string{node})
			c.machines[node].drained = true
			after := c.settle()
			c.checkEven(after)
			for _, s := range predicted {
				if home := s.Homes[0]; after[home.Address] != home.Node {
					t.Fatalf("seed %d: %s went to %s, predicted was %s", seed, home.Address, after[home.Address], home.Node)
				}
			}
			c.machines[node].drained = false
		}
	}
}

func TestFirstHomesMoveNothing(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 3))
		c := equalNodes(t, 6)
		for i := range 6 {
			c.machines[fmt.Sprint("n", i)] = &machine{lost: r.IntN(4) == 0, unreachable: r.IntN(4) == 0, otherSubnet: r.IntN(4) == 0}
		}
		c.configure("placement: hash")
		for i := range 20 {
			c.resize(fmt.Sprint("s", i), 1)
		}
		before := c.settle()
		c.configure("")
		c.restart()
		if after := c.settle(); !maps.Equal(before, after) {
			t.Fatalf("seed %d:\n%v\n%v", seed, before, after)
		}
	}
}

func TestReleasedServicesLeaveNothing(t *testing.T) {
	c := equalNodes(t, 3)
	c.play("> service a 3; share b a\n> service a 1\n> delete a; delete b\n")
	if n := len(c.table.holders) + len(c.table.addresses) + len(c.table.load); n > 0 {
		t.Errorf("%d entries are left", n)
	}
}

func BenchmarkPlace10000AddressesOn1000Nodes(b *testing.B) {
	c := equalNodes(b, 1000)
	for i := range 10000 {
		c.resize(fmt.Sprint("s", i), 1)
	}
	for b.Loop() {
		for _, s := range c.services {
			s.Ingress, s.Stored = nil, nil
		}
		c.restart()
		c.control()
	}
}
