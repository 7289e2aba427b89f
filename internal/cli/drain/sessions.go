package drain

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// refuseLastSession returns an error if draining node would leave IPs without a route, because no
// other node that could advertise them has a BGP session. It returns nil if p is empty or unusable.
func refuseLastSession(p debugapi.Plan, node string) error {
	before, err := p.Snapshot()
	if err != nil || len(before.Config.BGP.Peers) == 0 {
		return nil
	}
	after := plan.Drain(before, node)
	after.Nodes = slices.Clone(after.Nodes)
	for i := range after.Nodes {
		after.Nodes[i].Drain = after.Nodes[i].Drain || after.Nodes[i].Name == node
	}
	was, is, later := plan.Decide(before), plan.Decide(after), plan.Decide(afterEviction(after, node))
	var lost []string
	for i := range was {
		if isAdvertised(&was[i]) && is[i].Owner == "" && !isAdvertised(&is[i]) && !isAdvertised(&later[i]) {
			lost = append(lost, was[i].Address.String())
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("node %s has the last BGP session for %s, so a drain would cut clients off: "+
		"bring up a session on another node (kubectl baremetal doctor shows why they are down), or drain with --force", node, output.ShortList(lost))
}

func isAdvertised(v *plan.Verdict) bool {
	return slices.ContainsFunc(v.Services, func(service string) bool { return v.Advertising(service) > 0 })
}

// afterEviction returns a copy of s as if the pods on node had been evicted: any node may serve the
// Local Services that have no pods elsewhere. Their IPs follow the pods, so they are no reason to
// refuse a drain while some node has a BGP session.
func afterEviction(s plan.Snapshot, node string) plan.Snapshot {
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		svc := &s.Services[i]
		svc.Local = svc.Local && slices.ContainsFunc(svc.Endpoints.Ready, func(n string) bool { return n != node })
	}
	return s
}
