//go:build !race

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// An announcer's election is measured here too, because it needs the same two clusters.
func TestPeersForEachNodeCostAtMostTwiceSharedPeers(t *testing.T) {
	const nodes = 200
	const head = "advertisements: [{name: routed, bgp: {}}]\nbgp:\n  localASN: 64500\n  peers:\n"
	shared := head + "  - {name: a, address: 10.1.200.1, asn: 64501}\n  - {name: b, address: 10.1.201.1, asn: 64501}\n"
	var own strings.Builder
	own.WriteString(head)
	for i := range 2 * nodes {
		fmt.Fprintf(&own, "  - {name: tor-%d, address: 10.1.%d.%d, asn: 64501, nodeSelector: kubernetes.io/hostname=%s}\n",
			i, 200+i%2, 1+i/2, largeName(i/2))
	}

	baselines, costs := measurements(t, nodes, shared), measurements(t, nodes, own.String())
	for name, cost := range costs {
		cputime.Check(t, func(sample *cputime.Sample) { sample.AtMost(name, cost(), 2*baselines[name]()) })
	}
}

// measurements returns, by name, functions that measure the CPU time of an election and of two
// commands. The cluster has five Services for each node, and the given keys in its configuration.
func measurements(t *testing.T, nodes int, keys string) map[string]func() time.Duration {
	l, a := newLargeClusterWith(t, nodes, 5, keys)
	flags := l.flags(t, a)
	command := func(want string, args ...string) func() time.Duration {
		return func() time.Duration {
			output, cpu := runMeasured(t, append(args, flags...))
			if !strings.Contains(output, want) || !strings.Contains(output, "error: <nil>") {
				t.Fatalf("%s fails, or does not print %q:\n%.3000s", args[0], want, output)
			}
			return cpu
		}
	}

	s, err := l.plan.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	s.Node = largeName(0)
	var planner plan.Planner
	elect := func() {
		s.Services = append([]plan.Service(nil), s.Services...) // as after a change of a Service
		planner.Decide(s)
		if peerings := planner.Peerings(); len(peerings) != 2 || len(peerings[1].Routes) != len(s.Services) {
			t.Fatalf("got %d peerings, want 2 with a route for each Service", len(peerings))
		}
	}
	return map[string]func() time.Duration{
		"election":     func() time.Duration { return cputime.Least(10, elect) },
		"check-config": command("0 would change", "check-config", "--cluster", fakeapi.File(t, "config.yaml", l.plan.Document+"drainOnCordon: true\n")),
		"simulate":     command(largeName(1), "simulate", "--lose", largeName(1)),
	}
}
