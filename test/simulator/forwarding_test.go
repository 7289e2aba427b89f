package simulator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// Nodes that have their announcer and do not forward, and faults that only look like that.

var hardened = plan.Sysctls{IPv4: "net.ipv4.ip_forward", IPv6: "net.ipv6.conf.all.forwarding"}

func forwardingOff(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.hardened, func() {})
	return n.fault("has its forwarding sysctls set to 0", checker.ForwardingOff, begin, end)
}

func dropForwarded(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.dropsForwarded, func() {})
	return n.fault("drops what it should forward", checker.DropForwarded, begin, end)
}

// shutOut simulates a NetworkPolicy, or a firewall on the probing node.
func shutOut(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.shutOut, func() {})
	return n.fault("gets no answer from any Service", checker.Decoy, begin, end)
}

// podsRefuse simulates a rollout without readiness probes. The checker sees no outage, because it
// considers only whether a node forwards.
func podsRefuse(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.podsRefuse, func() {})
	return n.fault("reaches only pods that do not listen yet", checker.Decoy, begin, end)
}

func brokenEverywhere(c *cluster, _ *rand.Rand) fault {
	begin, end := toggle(&c.broken, func() {})
	return fault{name: "no Service answers through any node", kind: checker.Decoy, begin: begin, end: end}
}

func forwardingOffEverywhere(c *cluster, _ *rand.Rand) fault {
	begin, end := toggle(&c.wiring.hardened, func() {})
	return fault{name: "all nodes have their forwarding sysctls set to 0", kind: checker.Decoy, begin: begin, end: end}
}

// owns reports whether the first client's neighbour cache maps any address to n.
func (s *scene) owns(n *node) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(s.clients[0].cache)), n.machine)
}

// logged checks that the timeline contains words.
func (s *scene) logged(t *testing.T, words string) {
	t.Helper()
	if !strings.Contains(s.timeline.whole(), words) {
		t.Errorf("nothing says %q", words)
	}
}

func TestOwnerThatDropsPacketsLosesItsAddresses(t *testing.T) {
	for name, l := range map[string]layout{
		"three nodes":    {workers: 3},
		"IPv6":           {workers: 4, ipv6: true},
		"second link":    {workers: 3, secondLink: true},
		"two candidates": {workers: 2, controlPlanes: 1},
		"slow gossip":    {workers: 4, bystanders: 36},
		"a /0 range":     {workers: 3, sourceRange: "0.0.0.0/0"},
	} {
		// The fault begins at different times between two baselines.
		for _, wait := range []time.Duration{3 * sec, 7 * sec} {
			atRest(t, fmt.Sprint(name, " after ", wait), l, func(t *testing.T, s *scene) {
				time.Sleep(wait)
				n := s.ownerOfLocal()
				s.change(dropForwarded(s.cluster, n, nil).begin)
				s.recovers(t, promises.OwnerStopsForwarding.Figure)
				s.movesOnlyFrom(t, n)
				s.logged(t, "through "+n.name+", but got one through")
			})
		}
	}
}

func TestOwnerWhoseFirewallResetsLosesItsAddresses(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		n := s.ownerOfLocal()
		s.change(func() { n.dropsForwarded, n.resets = true, true })
		s.recovers(t, promises.OwnerStopsForwarding.Figure)
	})
}

func TestUnansweredSYNsAloneMoveNothing(t *testing.T) {
	each := func(draw nodeFault) func(*cluster) []fault {
		return func(c *cluster) (all []fault) {
			for _, n := range c.nodes[:c.workers] {
				all = append(all, draw(c, n, nil))
			}
			return all
		}
	}
	first := func(draw nodeFault) func(*cluster) []fault {
		return func(c *cluster) []fault { return each(draw)(c)[:1] }
	}
	for name, test := range map[string]struct {
		layout layout
		faults func(*cluster) []fault
	}{
		"broken workload":       {layout{workers: 3}, func(c *cluster) []fault { return []fault{brokenEverywhere(c, nil)} }},
		"rollout":               {layout{workers: 3}, first(podsRefuse)},
		"one node is shut out":  {layout{workers: 3}, first(shutOut)},
		"all are shut out":      {layout{workers: 3}, each(shutOut)},
		"all have the firewall": {layout{workers: 3}, each(dropForwarded)},
		"all have the sysctl":   {layout{workers: 3, controlPlanes: 1}, each(forwardingOff)},
		"no node ports":         {layout{workers: 3, sourceRange: office}, first(dropForwarded)},
		"two nodes":             {layout{workers: 2}, first(dropForwarded)},
		"synCheck is off":       {layout{workers: 3, settings: "synCheck: off\n"}, first(dropForwarded)},
		"dataPathCheck is off":  {layout{workers: 2, settings: "dataPathCheck: off\n"}, first(forwardingOff)},
		"one path is broken": {layout{workers: 3}, func(c *cluster) []fault {
			return []fault{c.firewall(c.nodes[0], "reaches no Service through w2", checker.Decoy, func(from, to *machine, p protocol) bool {
				return p == other && from == c.machines[0] && to == c.machines[1]
			})}
		}},
	} {
		atRest(t, name, test.layout, func(t *testing.T, s *scene) {
			faults := test.faults(s.cluster)
			for _, f := range faults {
				s.change(f.begin)
				time.Sleep(sec)
			}
			time.Sleep(45 * sec)
			for _, f := range faults {
				s.change(f.end)
				time.Sleep(sec)
			}
			time.Sleep(20 * sec)
			s.movesOnlyFrom(t)
		})
	}
}

// Whichever node has the first address is too busy to answer any SYN.
func TestOverloadMovesAnAddressOnce(t *testing.T) {
	atRest(t, "", layout{workers: 4}, func(t *testing.T, s *scene) {
		first := s.nodeOf(s.served()[s.addresses[0]])
		s.change(func() {
			s.wiring.forwards = func(m *machine, a netip.Addr) bool {
				return m != s.clients[0].cache[s.addresses[0]] && s.forwards(m, a)
			}
		})
		time.Sleep(2 * time.Minute)
		if s.owns(first) {
			t.Fatalf("%s has kept its addresses", first)
		}
		s.movesOnlyFrom(t, first)

		// Other failovers are not delayed, and the node that was reported as failing is still the
		// last resort.
		s.change(func() { s.wiring.forwards = s.forwards })
		local := s.services[len(s.services)-1]
		s.change(s.endpointsOn([]*node{first}).begin)
		s.recovers(t, sec)
		s.change(powerOff(s.cluster, s.nodeOf(s.served()[s.addresses[0]]), nil).begin)
		s.recovers(t, promises.SlowestFailover.Figure)
		if by := s.served()[local.address]; by != first.machine {
			t.Errorf("%v serves the address that only %s can", by, first)
		}
	})
}

// Without homes, the addresses show the node's rank: they return as soon as it is normal.
func TestFailureReportEnds(t *testing.T) {
	needLongTimeout(t)
	whileReported := func(name string, test func(*testing.T, *scene, *node, fault)) {
		atRest(t, name, layout{workers: 3, hash: true}, func(t *testing.T, s *scene) {
			n := s.ownerOfLocal()
			f := dropForwarded(s.cluster, n, nil)
			s.change(f.begin)
			until(t, func() bool { return !s.owns(n) })
			test(t, s, n, f)
			s.movesOnlyFrom(t, n)
			time.Sleep(12 * sec)
			if !s.owns(n) {
				t.Errorf("%s has got no address back", n)
			}
		})
	}
	whileReported("after ten minutes", func(_ *testing.T, s *scene, _ *node, f fault) {
		s.change(f.end)
		time.Sleep(10*time.Minute - sec)
	})
	whileReported("when the node forwards, and not by restarts", func(_ *testing.T, s *scene, _ *node, f fault) {
		s.restartAll()
		time.Sleep(10*time.Minute + 20*sec)
		s.change(f.end)
	})
	whileReported("when there is nothing to ask", func(_ *testing.T, s *scene, _ *node, _ fault) {
		s.change(func() {
			s.onlyUDP = true
			for _, svc := range s.services {
				s.putService(svc)
			}
		})
		time.Sleep(10*time.Minute - sec)
	})
}

// restartAll restarts one announcer after the other.
func (s *scene) restartAll() {
	for _, n := range s.nodes[:s.workers] {
		f := restart(s.cluster, n, nil)
		s.change(f.begin)
		time.Sleep(3 * sec)
		s.change(f.end)
		time.Sleep(5 * sec)
	}
}

func TestOwnerWithForwardingOffNeedsNoPeerCheck(t *testing.T) {
	for name, l := range map[string]layout{
		"two nodes":   {workers: 2},
		"three nodes": {workers: 3},
		"only UDP":    {workers: 2, onlyUDP: true},
		"IPv6":        {workers: 2, ipv6: true},
		"slow gossip": {workers: 3, bystanders: 37},
	} {
		l.hash = true // so that addresses would go back
		atRest(t, name, l, func(t *testing.T, s *scene) {
			n := s.ownerOfLocal()
			f := forwardingOff(s.cluster, n, nil)
			s.change(f.begin)
			s.recovers(t, promises.SysctlStopsForwarding.Figure)
			s.logged(t, hardened.For(s.addresses[0])+" is 0")
			s.restartAll()
			s.movesOnlyFrom(t, n)
			s.change(f.end)
			time.Sleep(4 * sec)
			if !s.owns(n) {
				t.Errorf("%s has got no address back", n)
			}
		})
	}
}

// The node still serves the other family, and a lower rank would apply to both.
func TestForwardingOffForOneOfTwoFamiliesOnlyWarns(t *testing.T) {
	atRest(t, "", layout{workers: 2, ipv6: true}, func(t *testing.T, s *scene) {
		s.change(func() { s.addService("old", netip.MustParseAddr("192.0.2.150"), s.nodes) })
		time.Sleep(10 * sec)
		s.change(func() {
			s.moves = nil
			s.nodes[0].sysctlsOff.IPv6 = hardened.IPv6
		})
		time.Sleep(30 * sec)
		s.movesOnlyFrom(t)
		s.logged(t, hardened.IPv6+" is 0")
	})
}

// Reports and peer checks start only when an owner is suspected, so they cost a healthy cluster
// nothing.
func TestHealthyOwnersGetOnlyTheirBaselines(t *testing.T) {
	const owners, probers, baselines = 4, 2, 6
	atRest(t, "", layout{workers: owners}, func(t *testing.T, s *scene) {
		syns := 0
		s.change(func() {
			s.wiring.forwards = func(m *machine, a netip.Addr) bool {
				syns++
				return s.forwards(m, a)
			}
		})
		time.Sleep(baselines * 10 * sec)
		s.change(func() {
			if most := owners * probers * baselines; syns == 0 || syns > most {
				t.Errorf("%d SYNs, want up to %d", syns, most)
			}
		})
	})
}
