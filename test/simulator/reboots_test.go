package simulator

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// rebootsCleanly shuts a node down and starts it again. It returns when the announcer has run
// for a few seconds.
func (s *scenario) rebootsCleanly(n *node) {
	stop, off := shutdown(s.cluster, n, nil), powerOff(s.cluster, n, nil)
	for _, step := range []func(){stop.begin, off.begin, func() { off.end(); stop.end() }} {
		s.change(step)
		time.Sleep(agreeTimeout)
	}
}

// shares returns how many addresses each node has.
func (s *scenario) shares() map[*node]int {
	shares := map[*node]int{}
	for _, owner := range s.owners() {
		shares[s.nodeOf(owner)]++
	}
	return shares
}

// The next node is drained in the moment in which the one before is released.
func TestRebootsWithoutAPauseKeepTwoNodesServing(t *testing.T) {
	for _, prepare := range []nodeFault{drain, cordon} {
		runScenario(t, layout{workers: 3, drainOnCordon: true}, func(s *scenario) {
			release := func() {}
			for _, n := range s.nodes {
				f := prepare(s.cluster, n, nil)
				s.movesOnce(func() { s.change(func() { release(); f.begin() }); time.Sleep(2 * sec) }, n)
				if got := slices.Sorted(maps.Values(s.shares())); !slices.Equal(got, []int{3, 3}) {
					t.Errorf("with %s drained the others own %v", n, got)
				}
				s.movesOnce(func() { s.rebootsCleanly(n) })
				release = f.end
			}
		})
	}
}

// Without drainOnCordon the addresses move only when the announcer stops, and the hash spreads
// them. A node that still settled would get none but the one with the policy Local.
func TestRebootAfterAPlainCordonMovesAddressesToTheNodeBefore(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		for _, n := range s.nodes[:2] {
			f := cordon(s.cluster, n, nil)
			s.movesOnce(func() { s.change(f.begin); time.Sleep(sec); s.rebootsCleanly(n); s.change(f.end) }, n)
		}
		if shares := s.shares(); shares[s.nodes[0]] < 2 {
			t.Errorf("the nodes own %v", shares)
		}
	})
}

// The Node has been Ready all the time, but kube-proxy is late.
func TestRebootedNodeTakesNothingUntilItForwards(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		late, first, second := s.nodes[2], drain(s.cluster, s.nodes[2], nil), drain(s.cluster, s.nodes[0], nil)
		s.change(first.begin)
		time.Sleep(2 * sec)
		s.change(func() { late.noRules = true })
		s.rebootsCleanly(late)
		s.change(func() { first.end(); second.begin() })
		time.Sleep(agreeTimeout)
		if n := s.shares()[late]; n > 0 {
			t.Errorf("it has taken %d addresses", n)
		}
	})
}

// Its own connection works, but its link to the clients has come up in the wrong VLAN.
func TestRebootedNodeThatClientsCannotReachKeepsNoAddress(t *testing.T) {
	keepsPromises(t, layout{workers: 3, secondLink: true}, func(c *cluster) episode {
		return episode{spans: append(c.reboot(c.nodes[2], drain, 0, 4*sec),
			span{serviceLinkDeaf(c, c.nodes[2], nil), 8 * sec, 40 * sec}, span{drain(c, c.nodes[0], nil), 15 * sec, 40 * sec},
		)}
	})
}
