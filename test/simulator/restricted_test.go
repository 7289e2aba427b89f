package simulator

import (
	"fmt"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// Services with source ranges, which are probed at their node ports.

// office is a source range that contains no machine.
const office = "203.0.113.0/24"

// restricted returns l with node ports and source ranges for all Services.
func (l layout) restricted() layout {
	l.sourceRange, l.nodePorts = office, true
	return l
}

func TestOwnerOfRestrictedServicesLosesItsAddresses(t *testing.T) {
	for name, test := range map[string]struct {
		layout layout
		fault  func(*node)
	}{
		"it drops packets":    {layout{workers: 3}, func(n *node) { n.dropsForwarded = true }},
		"its firewall resets": {layout{workers: 3}, func(n *node) { n.dropsForwarded, n.resets = true, true }},
		"it has no rules":     {layout{workers: 3}, func(n *node) { n.noRules = true }},
		"second link":         {layout{workers: 3, secondLink: true}, func(n *node) { n.dropsForwarded = true }},
		"two candidates":      {layout{workers: 2, controlPlanes: 1}, func(n *node) { n.dropsForwarded = true }},
	} {
		// The fault begins at different times between two baselines.
		for _, wait := range []time.Duration{3 * sec, 7 * sec} {
			atRest(t, fmt.Sprint(name, " after ", wait), test.layout.restricted(), func(t *testing.T, s *scene) {
				time.Sleep(wait)
				n := s.ownerOfLocal()
				s.change(func() { test.fault(n) })
				s.recovers(t, promises.OwnerStopsForwarding.Figure)
				s.movesOnlyFrom(t, n)
				s.logged(t, ":80 through "+n.name+", but got one through") // the Service's port, and not the node port
			})
		}
	}
}

func TestFailedNodePortsAloneMoveNothing(t *testing.T) {
	for name, fault := range map[string]func(s *scene, owner *node){
		"closed on the owner": func(_ *scene, owner *node) { owner.noNodePorts = true },
		"closed everywhere": func(s *scene, _ *node) {
			for _, n := range s.nodes {
				n.noNodePorts = true
			}
		},
		"a firewall admits no node": func(s *scene, _ *node) { s.wiring.podsDrop = func(*machine) bool { return true } },
		"only cluster IPs answer, and only through other nodes": func(s *scene, owner *node) {
			s.wiring.podsDrop = func(m *machine) bool { return m == owner.machine }
			for _, n := range s.nodes {
				n.noNodePorts = true
			}
		},
	} {
		atRest(t, name, layout{workers: 3}.restricted(), func(t *testing.T, s *scene) {
			owner := s.ownerOfLocal()
			s.change(func() { fault(s, owner) })
			time.Sleep(45 * sec)
			s.movesOnlyFrom(t)
		})
		atRest(t, name+" as the announcer restarts", layout{workers: 3}.restricted(), func(t *testing.T, s *scene) {
			owner := s.ownerOfLocal()
			f := restart(s.cluster, owner, nil)
			s.change(func() { fault(s, owner); f.begin() })
			time.Sleep(20 * sec)
			s.change(f.end)
			time.Sleep(35 * sec)
			s.movesOnlyFrom(t)
		})
	}
}

func TestRestrictedServicesAreNotProbedWithoutKubeProxy(t *testing.T) {
	atRest(t, "", layout{workers: 3, withoutProxy: 1}.restricted(), func(t *testing.T, s *scene) {
		if !s.owns(s.nodes[0]) {
			t.Fatalf("%s owns nothing", s.nodes[0])
		}
		s.change(func() { s.wiring.podsDrop = func(m *machine) bool { return m == s.nodes[0].machine } })
		time.Sleep(45 * sec)
		s.movesOnlyFrom(t)
	})
}

func TestOwnerWithClosedNodePortsLosesItsAddressesWhenItStopsForwarding(t *testing.T) {
	atRest(t, "", layout{workers: 3}.restricted(), func(t *testing.T, s *scene) {
		n := s.ownerOfLocal()
		s.change(func() { n.noNodePorts = true })
		time.Sleep(70 * sec)
		s.change(func() { n.dropsForwarded = true })
		s.recovers(t, promises.NewOwnerDoesNotForward.Figure)
		s.movesOnlyFrom(t, n)
	})
}

func TestHoldOfRestrictedServicesEndsWhenForwardingStops(t *testing.T) {
	atRest(t, "", layout{workers: 3}.restricted(), func(t *testing.T, s *scene) {
		n := s.nodeOf(s.served()[s.addresses[0]])
		s.change(func() {
			n.dropsForwarded = true
			crash(s.cluster, n, nil).begin()
		})
		s.recovers(t, maxOutage)
	})
}
