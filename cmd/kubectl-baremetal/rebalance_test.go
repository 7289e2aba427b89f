package main

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// planWithHomes returns a sample report in which the first moved IPs are assigned to n2, and the
// rest to n3.
func planWithHomes(t *testing.T, moved int) debugapi.Plan {
	p := samples.Plan(t)
	for i := range p.World.Members {
		p.World.Members[i].Rules = election.Rules
	}
	for i := range p.World.Services {
		svc := &p.World.Services[i]
		if svc.Homes = (config.Homes{{Address: svc.Addresses[0], Node: "n3"}}); i < moved {
			svc.Homes[0].Node = "n2"
		}
	}
	s, err := p.Snapshot()
	if err != nil {
		t.Error(err)
	}
	p.Verdicts = plan.Decide(s)
	p.Answering = samples.Announcements(p.Verdicts, s)
	return p
}

func TestRebalance(t *testing.T) {
	for name, c := range map[string]struct {
		flag            string
		follows, writes int // the numbers of moves that the announcer makes, and that rebalance requests
		says            string
	}{
		"dry run": {"--dry-run", 2, 0, "2/2 192.0.2.101 (shop/s1) would move from n3 to n2\n"},
		"moves":   {"--timeout=1m", 2, 2, "2/2 192.0.2.101 (shop/s1) moved from n3 to n2\n"},
		"stuck":   {"--timeout=3s", 0, 1, "move 192.0.2.100 to n2: the new node did not start to announce"},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAPI(t)
			for _, name := range []string{"s0", "s1"} {
				path, svc := "/api/v1/namespaces/shop/services/"+name, v1.Service{ObjectMeta: meta("shop", name)}
				a.objects[path], a.objects[path+"/status"] = svc, svc
			}
			url := samples.Announcer(t, func(int) debugapi.Plan { return planWithHomes(t, min(c.follows, len(a.writes()))) })
			out, err := command(t, "--kubeconfig", a.serve(t), "--announcer-url", url, "rebalance", c.flag)
			if err != nil {
				out = err.Error()
			}
			writes := a.writes()
			if !strings.Contains(out, c.says) || len(writes) != c.writes {
				t.Fatalf("it says %q and writes %q", out, writes)
			}
			if c.writes > 0 && !strings.Contains(writes[0], "192.0.2.100 has its home on n2") {
				t.Errorf("the first write is %s", writes[0])
			}
		})
	}
}

func TestRebalanceNamesMembersInTheWay(t *testing.T) {
	for _, c := range []struct {
		standing      plan.Standing
		timeout, want string
	}{
		{plan.Standing{NoAPI: true}, "0", "n2 cannot read from the API server"},
		{plan.Standing{NoAPI: true, Settling: true}, "5s", "n2 cannot read from the API server"}, // waiting cannot help
		{plan.Standing{Settling: true}, "0", "n2 is still settling"},
	} {
		a, p := newAPI(t), planWithHomes(t, 0)
		p.World.Members[1].Standing = c.standing
		out, err := command(t, "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }), "rebalance", "--settle-timeout="+c.timeout)
		if err != nil {
			out = err.Error()
		}
		if !strings.Contains(out, c.want) || (err != nil) != c.standing.NoAPI {
			t.Errorf("want %q: %s", c.want, out)
		}
	}
}

func TestRebalanceDoesNotWaitForADrainedNode(t *testing.T) {
	a, p := newAPI(t), planWithHomes(t, 0)
	p.World.Nodes[2].Drain = true // not the node that reports
	p.World.Members[2].Draining = true
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	out, err := command(t, "--kubeconfig", a.serve(t), "--announcer-url", url, "rebalance", "--dry-run")
	if err != nil || strings.Contains(out, "not eligible yet") {
		t.Errorf("%v: %s", err, out)
	}
}
