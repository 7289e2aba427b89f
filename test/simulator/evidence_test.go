package simulator

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// These tests cover what probing peers may conclude when a Service responds through one node but
// not through another.

// editServices changes all Services, and then forgets the moves that this has caused.
func (s *scene) editServices(edit func(*service)) {
	s.change(func() {
		for _, svc := range s.services {
			edit(svc)
			s.putService(svc)
			s.putEndpoints(svc)
		}
	})
	time.Sleep(5 * sec)
	s.change(func() { s.moves = nil })
}

// emptyThirdWorker takes the addresses from that node, so that it gets the next Service.
func (s *scene) emptyThirdWorker() *node {
	n := s.nodes[2]
	f := drain(s.cluster, n, nil)
	s.change(f.begin)
	time.Sleep(10 * sec)
	s.change(f.end)
	time.Sleep(2 * sec)
	s.change(func() { s.moves = nil })
	return n
}

// giveNewService creates a Service, and returns how long a node has taken to answer for its address.
func (s *scene) giveNewService(t *testing.T, n *node) time.Duration {
	t.Helper()
	s.change(func() { s.addService("new", s.lanAddress(150), s.nodes[:2]) })
	took := until(t, func() bool { s.served(); return s.owns(n) })
	s.change(func() { s.moves = nil })
	return took
}

func TestPodsThatDifferByNodeMoveNothing(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 0))
	for name, test := range map[string]struct {
		edit  func(svc *service, owner *node)
		drops func() bool // a SYN through the owner
	}{
		"a NetworkPolicy admits only pods, and all are on the owner": {edit: func(svc *service, owner *node) { svc.endpoints = []*node{owner} }},
		"nine of ten are on the owner":                               {edit: func(*service, *node) {}, drops: func() bool { return chance.IntN(10) > 0 }},
		"affinity leads to a broken pod":                             {edit: func(svc *service, _ *node) { svc.local, svc.affinity = false, true }},
		"topology hints lead to a broken pod":                        {edit: func(svc *service, _ *node) { svc.local, svc.hinted = false, true }},
	} {
		atRest(t, name, layout{workers: 3}, func(t *testing.T, s *scene) {
			owner := s.ownerOfLocal()
			s.editServices(func(svc *service) { test.edit(svc, owner) })
			s.change(func() {
				s.wiring.podsDrop = func(through *machine) bool { return through == owner.machine && (test.drops == nil || test.drops()) }
			})
			time.Sleep(45 * sec)
			s.movesOnlyFrom(t)
		})
	}
}

// pinningOptions are the options that make kube-proxy prefer some pods.
var pinningOptions = map[string]func(*service){
	"affinity":       func(svc *service) { svc.affinity = true },
	"topology hints": func(svc *service) { svc.hinted = true },
}

// makeServicesLocal gives all Services the policy Local, a pod on each node and one more option.
func (s *scene) makeServicesLocal(option func(*service)) {
	s.editServices(func(svc *service) {
		svc.local = true
		svc.endpoints = s.nodes
		option(svc)
	})
	time.Sleep(10 * sec) // until the next baseline
}

func TestLocalServiceThatPinsPodsLeavesAnOwnerThatDropsPackets(t *testing.T) {
	for name, option := range pinningOptions {
		atRest(t, name, layout{workers: 3}, func(t *testing.T, s *scene) {
			s.makeServicesLocal(option)
			owner := s.ownerOfLocal()
			s.change(dropForwarded(s.cluster, owner, nil).begin)
			s.recovers(t, promises.OwnerStopsForwarding.Figure)
			s.movesOnlyFrom(t, owner)
		})
	}
}

func TestLocalServiceWithAffinityStaysOnAHealthyOwner(t *testing.T) {
	for name, begin := range map[string]func(s *scene, owner *node){
		"a NetworkPolicy admits no node": func(s *scene, _ *node) { s.wiring.podsDrop = func(*machine) bool { return true } },
		"the pod refuses in a rollout":   func(_ *scene, owner *node) { owner.podsRefuse = true },
		"another Service answers through the owner": func(s *scene, owner *node) {
			pinned := s.addresses[len(s.addresses)-1]
			s.wiring.forwards = func(m *machine, a netip.Addr) bool {
				return (m != owner.machine || a != pinned) && s.forwards(m, a)
			}
		},
	} {
		atRest(t, name, layout{workers: 3}, func(t *testing.T, s *scene) {
			s.makeServicesLocal(pinningOptions["affinity"])
			owner := s.ownerOfLocal()
			s.change(func() { begin(s, owner) })
			time.Sleep(45 * sec)
			s.movesOnlyFrom(t)
		})
	}
}

// Such a policy drops masqueraded traffic, so the Service responds only through its pod's node.
func TestNetworkPolicyThatAdmitsOnlyTheLANMovesNothing(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		s.editServices(func(svc *service) { svc.endpoints = s.nodes[:1] })
		s.change(func() { s.wiring.podsDrop = func(through *machine) bool { return through != s.machines[0] } })
		time.Sleep(45 * sec)
		s.movesOnlyFrom(t)
	})
}

func TestSecondOwnerThatDropsPacketsLosesItsAddressesAfterTenMinutes(t *testing.T) {
	atRest(t, "", layout{workers: 4}, func(t *testing.T, s *scene) {
		first, second := s.nodes[2], s.nodes[3]
		s.change(dropForwarded(s.cluster, first, nil).begin)
		until(t, func() bool { return !s.owns(first) })
		time.Sleep(9 * time.Minute)
		s.change(dropForwarded(s.cluster, second, nil).begin)
		time.Sleep(time.Minute - sec)
		s.movesOnlyFrom(t, first)
		s.recovers(t, 2*sec)
	})
}

func TestNodeThatNeverForwardedLosesItsFirstAddress(t *testing.T) {
	for name, l := range map[string]layout{
		"three nodes": {workers: 3},
		"slow gossip": {workers: 3, bystanders: 37, ipv6: true},
	} {
		atRest(t, name, l, func(t *testing.T, s *scene) {
			n := s.emptyThirdWorker()
			s.change(dropForwarded(s.cluster, n, nil).begin)
			waited := s.giveNewService(t, n)
			s.recovers(t, promises.NewOwnerDoesNotForward.Figure-waited)
			s.movesOnlyFrom(t, n)
		})
	}
}

// A node gets a firewall after a reboot. It has settled when another one is drained, and gets
// addresses that it has never answered for.
func TestNodeThatBootsWithAFirewallKeepsNoAddress(t *testing.T) {
	keepsPromises(t, layout{workers: 3}, func(c *cluster) episode {
		return episode{spans: slices.Concat(c.reboot(c.nodes[2], drain, 0, 4*sec), []span{
			{dropForwarded(c, c.nodes[2], nil), 25 * sec, 120 * sec}, {drain(c, c.nodes[1], nil), 60 * sec, 120 * sec},
		})}
	})
}

func TestLateKubeProxyMovesNothing(t *testing.T) {
	const late = 15 * sec
	catchesUp := func(t *testing.T, s *scene, n *node, after time.Duration) {
		time.Sleep(after)
		s.change(func() { n.noRules = false })
		s.recovers(t, sec)
		s.movesOnlyFrom(t)
	}
	atRest(t, "a new Service", layout{workers: 3}, func(t *testing.T, s *scene) {
		n := s.emptyThirdWorker()
		s.change(func() { n.noRules = true })
		catchesUp(t, s, n, late-s.giveNewService(t, n))
	})
	atRest(t, "a repaired workload", layout{workers: 3}, func(t *testing.T, s *scene) {
		n := s.ownerOfLocal()
		s.change(func() { s.broken = true })
		time.Sleep(15 * sec)
		s.change(func() { s.broken, n.noRules = false, true })
		catchesUp(t, s, n, late)
	})
	atRest(t, "an address returns to a node that has rebooted", layout{workers: 3, hash: true}, func(t *testing.T, s *scene) {
		n := s.ownerOfLocal()
		off := powerOff(s.cluster, n, nil)
		s.change(off.begin)
		time.Sleep(10 * sec)
		s.change(func() { n.noRules = true; off.end() })
		until(t, func() bool { return s.owns(n) })
		time.Sleep(sec)
		s.change(func() { s.moves = nil })
		catchesUp(t, s, n, late-sec)
	})
}
