package installed

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// The node of the CCM that leads dies, and then the next: each time two CCMs are ready
// again on the nodes that are left, also when that is one.
func TestDeadNodeLeavesTwoCCMs(t *testing.T) {
	atRest(t)
	var dead []string
	for range len(cluster.Nodes()) - 1 {
		leader, err := installed.Leader(expect.Bounded(t))
		expect.Must(t, err)
		kill(t, leader.Spec.NodeName)
		dead = append(dead, leader.Spec.NodeName)
		begin := time.Now()
		waitCCMs(t, 2*time.Minute, 2, dead...)
		t.Logf("without %v two are ready after %.1f s", dead, time.Since(begin).Seconds())
	}
}
