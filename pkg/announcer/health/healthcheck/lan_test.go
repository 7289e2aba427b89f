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

func TestInterfaceIsNotAtFaultIfHalfOfTheLANIsReported(t *testing.T) {
	member := func(name string, misses ...string) plan.Member {
		link := plan.Link{Name: "eth0", MAC: "mac-" + name, Up: true}
		link.Misses = misses
		return plan.Member{Name: name, Links: []plan.Link{link}}
	}
	for want, misses := range map[bool][]string{true: {"mac-n1"}, false: {"mac-n1", "mac-n2"}} {
		s := plan.Snapshot{Node: "n1", Members: []plan.Member{member("n1"), member("n2"), member("n3", misses...), member("n4", misses...)}}
		if got := DescribeLAN(s, s.Members[0].Links[0]).Reported; got != want {
			t.Errorf("two of four members miss %v: Reported is %t, want %t", misses, got, want)
		}
	}
}
