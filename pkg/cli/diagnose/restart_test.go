package diagnose

import (
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestRestartOfAllAnnouncersIsAdvisedOnlyIfARolloutWouldStall(t *testing.T) {
	const (
		port      = "membership.port 7966 (runs with 7956)"
		address   = "gossip address 10.0.0.1 (runs with 192.0.2.1)"
		family    = "gossip address 2001:db8::1 (runs with 192.0.2.1)"
		detection = "membership.detection vm (runs with fast)"

		rollout   = "kubectl -n lb rollout restart daemonset announcer"
		deleteAll = "kubectl -n lb delete pods -l app.kubernetes.io/name=announcer --wait=false"
	)
	for _, c := range []struct {
		name    string
		changes []string // by node; "": nothing needs a restart
		alone   string   // the node that exchanges no gossip with the others
		ready   string   // a node whose announcer's pod is Ready
		unread  []string
		want    string
	}{
		{name: "detection", changes: []string{detection, detection, detection}, want: rollout},
		{name: "port", changes: []string{port, port, port}, want: deleteAll},
		{name: "network", changes: []string{address, address, address}, want: deleteAll},
		{name: "port of a single node", changes: []string{port}, want: rollout},
		{name: "port, and a stalled rollout", changes: []string{port, "", port}, alone: "n2", want: deleteAll},
		{name: "port, and two new announcers", changes: []string{"", port, ""}, alone: "n2", want: rollout},
		{name: "port, and one report", changes: []string{port, port, port}, unread: []string{"n2", "n3"}, want: deleteAll},
		{name: "family, after a node has joined", changes: []string{family, family, ""}, alone: "n3", want: deleteAll},
		{name: "network, and a stalled rollout on two nodes", changes: []string{address, ""}, alone: "n2", ready: "n1", want: deleteAll},
		{name: "address of one node", changes: []string{address, "", ""}, want: rollout},
		{name: "address of one of two nodes, which is cut off", changes: []string{address, ""}, alone: "n1", ready: "n2", want: rollout},
		{name: "address, and one report", changes: []string{address, "", ""}, unread: []string{"n2", "n3"}, want: rollout},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := healthy(t)
			nodes := len(c.changes)
			s.pages = s.pages[:nodes]
			for i, change := range c.changes {
				p := &s.pages[i]
				if change != "" {
					p.NeedsRestart = []string{change}
				}
				p.World.Nodes = p.World.Nodes[:nodes]
				p.World.Members = slices.DeleteFunc(p.World.Members[:nodes], func(m plan.Member) bool {
					return (m.Name == c.alone) != (p.World.Node == c.alone)
				})
			}
			s.pod(config.AnnouncerName, c.ready, v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}})
			for _, node := range c.unread {
				s.unreachable[node] = "no answer"
			}

			checks := []string{sameConfigurationCheck}
			if c.alone != "" {
				checks = append(checks, NodesCheck, gossipCheck)
			}
			for _, name := range checks {
				if got := find(Doctor(s.read()), name); !strings.HasSuffix(got.Do, c.want) {
					t.Errorf("the advice of %+v does not end with %s", got, c.want)
				}
			}
		})
	}
}
