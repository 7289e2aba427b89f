package gather

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func assignAll(f reports.Set) map[string][]*probeSet {
	verdicts := plan.Decide(f.Snapshot)
	var probes []model.Probe
	for _, v := range verdicts {
		probes = append(probes, model.Probe{Verdict: v})
	}
	return assign(f, plan.Advertising(limitedTo(f.Snapshot, verdicts)), probes)
}

func TestAssignUsesOnlyReachableNodes(t *testing.T) {
	const withoutN1 = "n2: false [n3] [n2 n1]; n3: false [n2] [n3 n1]"
	for name, test := range map[string]struct {
		change func(*reports.Set)
		want   string // per node: whether it is the client, its entries, and the pods' nodes
	}{
		"all run":         {func(*reports.Set) {}, "n1: false [n2 n3] [n1]; " + withoutN1},
		"not Ready":       {func(f *reports.Set) { f.Snapshot.Nodes[0].Ready = false }, withoutN1},
		"has not replied": {func(f *reports.Set) { f.Unread["n1"] = "timeout" }, withoutN1},
		"away":            {func(f *reports.Set) { f.Snapshot.Members[0].Away = true }, withoutN1},
		"policy Local": {func(f *reports.Set) {
			f.Snapshot.Services[0].Local = true
			f.Snapshot.Services[0].Endpoints.Ready = []string{"n3"}
		}, "n1: false [n3] []; n2: false [n3] []; n3: false [] [n3]"},
	} {
		p := samples.Plan(t)
		p.Document += "advertisements: [{bgp: {}}]\nbgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}\n"
		p.World.Services = p.World.Services[:1]
		p.World.Services[0].Endpoints.Ready = []string{"n1"} // which is excluded from load balancers
		f := reports.FromPlan(p)
		test.change(&f)
		byNode := assignAll(f)
		var got []string
		for _, node := range slices.Sorted(maps.Keys(byNode)) {
			q := byNode[node][0]
			got = append(got, fmt.Sprint(node, ": ", q.AsClient, q.Through, q.PodsOn))
		}
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestAssignStaysWithinTheLimitsInALargeCluster(t *testing.T) {
	p := samples.Plan(t)
	p.Document += "advertisements: [{bgp: {}, layer2: {}}]\nbgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}\n"
	var nodes []string
	for i := range 200 {
		node, member := p.World.Nodes[1], p.World.Members[1]
		node.Name = fmt.Sprintf("w%03d", i)
		member.Name = node.Name
		p.World.Nodes, p.World.Members = append(p.World.Nodes, node), append(p.World.Members, member)
		nodes = append(nodes, node.Name)
	}
	for i := range p.World.Services {
		p.World.Services[i].Endpoints.Ready = nodes
	}
	byNode := assignAll(reports.FromPlan(p))
	through := map[string]bool{}
	for node, questions := range byNode {
		for _, q := range questions {
			if _, err := debugapi.ParseCheckQuery(debugapi.CheckQuery([]debugapi.Question{q.Question})); err != nil {
				t.Errorf("%s refuses its question: %v", node, err)
			}
			for _, entry := range q.Through {
				through[entry] = true
			}
		}
	}
	if len(byNode) > cluster.MaxConcurrentRequests+debugapi.MaxThrough+1 || len(through) < 3*debugapi.MaxThrough {
		t.Errorf("%d nodes are asked, and requests go through %d", len(byNode), len(through))
	}
}
