package simulator

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// Probes that fail through every node, because of a policy or because of an outage.

var openAndRestricted = map[string]layout{
	"open":       {workers: 3},
	"restricted": layout{workers: 3}.restricted(),
}

// blockProbesExcept simulates a NetworkPolicy or a firewall that admits the clients and no node. It is
// not enforced on the node unfiltered, which may be nil.
func (s *scene) blockProbesExcept(unfiltered *node) {
	s.change(func() {
		s.wiring.podsDrop = func(through *machine) bool { return unfiltered == nil || through != unfiltered.machine }
	})
}

// Such a node would admit every client, so it must get no IP.
func TestNodeThatLosesItsPolicyGetsNoAddress(t *testing.T) {
	needLongTimeout(t)
	for name, l := range openAndRestricted {
		atRest(t, name, l, func(t *testing.T, s *scene) {
			_, standby := s.nodesOfLocal()
			s.blockProbesExcept(nil)
			time.Sleep(promises.ProbesAreBlocked.Figure + 30*sec)
			s.blockProbesExcept(standby)
			time.Sleep(11 * time.Minute) // longer than the time between two probe rounds
			s.movesOnlyFrom(t)
		})
	}
}

func TestLastNodeThatDropsPacketsLosesItsAddresses(t *testing.T) {
	for name, l := range openAndRestricted {
		atRest(t, name, l, func(t *testing.T, s *scene) {
			owner := s.ownerOfLocal()
			s.change(func() {
				for _, n := range s.nodes {
					n.dropsForwarded = true
				}
			})
			time.Sleep(time.Minute)
			s.change(func() {
				for _, n := range s.nodes {
					n.dropsForwarded = n == owner
				}
			})
			s.recovers(t, 90*sec)
			s.movesOnlyFrom(t, owner)
		})
	}
}
