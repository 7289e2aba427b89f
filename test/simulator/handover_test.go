package simulator

import (
	"fmt"
	"testing"
	"time"
)

// drainedWhileBlind drains w1 while another node has only just lost the API server.
func (s *scenario) drainedWhileBlind(blind *node) {
	s.change(cutAPI(s.cluster, blind, nil).begin)
	time.Sleep(2 * sec)
	s.change(drain(s.cluster, s.nodes[0], nil).begin)
}

// The node without an API server never receives the new homes. It may ignore an address that it
// should take, or claim by hash an address that went to a third node.
func TestDrainLosesNothingWhileANodeHasNoAPIServer(t *testing.T) {
	for _, workers := range []int{3, 4} {
		for blind := 1; blind < workers; blind++ {
			t.Run(fmt.Sprintf("w%d of %d", blind+1, workers), func(t *testing.T) {
				runScenario(t, layout{workers: workers}, func(s *scenario) {
					s.drainedWhileBlind(s.nodes[blind])
					s.staysAnswered(45 * sec)
					for a, owner := range s.owners() {
						if owner == s.nodes[0].machine {
							t.Errorf("the drained node still has %s", a)
						}
					}
				})
			})
		}
	}
}

// The former owner waits for a successor that will never take over.
func TestHandOverGoesToAnotherNodeWhenThePendingSuccessorDies(t *testing.T) {
	runScenario(t, layout{workers: 3}, func(s *scenario) {
		s.drainedWhileBlind(s.nodes[1])
		time.Sleep(5 * sec)
		s.change(powerOff(s.cluster, s.nodes[1], nil).begin)
		time.Sleep(sec)
		s.staysAnswered(5 * sec)
		for a, owner := range s.owners() {
			if local := a == s.addresses[len(s.addresses)-1]; !local && owner != s.nodes[2].machine {
				t.Errorf("%s has %s", owner, a)
			}
		}
	})
}
