package healthcheck

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestHellosOutlastTheRunningGossip(t *testing.T) {
	for name, test := range map[string]struct {
		nodes        int
		gossip, want time.Duration
	}{
		"small cluster":           {32, 2300 * time.Millisecond, 3 * time.Second},
		"cluster that has shrunk": {32, 10 * time.Second, 10 * time.Second},
		"500 members":             {500, 15 * time.Second, 15 * time.Second},
	} {
		s := plan.Snapshot{Nodes: make([]plan.Node, test.nodes), Gossip: plan.GossipTimes{Detection: test.gossip}}
		s.Config.Membership.Detection = config.Fast
		if got := time.Duration(DescribeLAN(s, plan.Link{}).MissThreshold) * TickInterval; got != test.want {
			t.Errorf("%s: a neighbour may be silent for %s, want %s", name, got, test.want)
		}
	}
}
