package simulator

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// A kube-proxy that ends on one node, and events that only look like that.

// setProxies ends or starts kube-proxy on one node after the other.
func (s *scene) setProxies(nodes []*node, run bool, pause time.Duration) {
	for _, n := range nodes {
		s.change(func() { n.noProxy = !run })
		time.Sleep(pause)
	}
}

// Without homes, the addresses show the node's rank.
func TestOwnerWhoseKubeProxyEndsHandsItsAddressesOver(t *testing.T) {
	atRest(t, "", layout{workers: 2, hash: true}, func(t *testing.T, s *scene) {
		n, other := s.nodesOfLocal()
		s.setProxies([]*node{n}, false, 2*time.Minute-sec)
		s.movesOnlyFrom(t)
		for began := time.Now(); time.Since(began) < promises.KubeProxyEnds.Figure-2*time.Minute+sec; time.Sleep(20 * ms) {
			if s.served(); s.unanswered() {
				t.Fatal("the move leaves an address unanswered")
			}
		}
		if s.owns(n) {
			t.Fatalf("%s has kept its addresses", n)
		}
		s.restartAll()
		s.setProxies([]*node{other}, false, 20*sec)
		s.setProxies([]*node{other}, true, 50*sec)
		s.setProxies([]*node{n}, true, time.Minute-sec)
		s.movesOnlyFrom(t, n)
		if time.Sleep(7 * sec); !s.owns(n) {
			t.Errorf("%s has got no address back", n)
		}
	})
}

// unanswered reports whether any of the first client's latest requests got no reply.
func (s *scene) unanswered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.addresses {
		if len(s.clients[0].answers[a]) == 0 {
			return true
		}
	}
	return false
}

func TestKubeProxyThatEndsOnPurposeMovesNothing(t *testing.T) {
	for name, test := range map[string]struct {
		layout layout
		plot   func(s *scene)
	}{
		"a rollout with a slow registry": {layout{workers: 2}, func(s *scene) {
			s.setProxies(s.nodes[:1], false, 100*sec)
			s.setProxies(s.nodes[:1], true, 0)
			s.setProxies(s.nodes[1:], false, 30*sec)
		}},
		"it is removed from all nodes, and installed again": {layout{workers: 2}, func(s *scene) {
			s.setProxies(s.nodes, false, 70*sec)
			s.setProxies(s.nodes, true, 20*sec)
		}},
		"it stays only on the control plane": {layout{workers: 2, controlPlanes: 1}, func(s *scene) {
			s.setProxies(s.nodes[:2], false, 70*sec)
		}},
	} {
		atRest(t, name, test.layout, func(t *testing.T, s *scene) {
			test.plot(s)
			s.movesOnlyFrom(t)
		})
	}
}

// Another service proxy runs on the first node, and has no such port.
func TestNodeThatNeverHadKubeProxyKeepsItsAddresses(t *testing.T) {
	atRest(t, "", layout{workers: 2, withoutProxy: 1}, func(t *testing.T, s *scene) {
		time.Sleep(promises.KubeProxyEnds.Figure)
		s.movesOnlyFrom(t)
	})
}
