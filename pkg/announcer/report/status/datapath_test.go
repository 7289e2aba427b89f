package status

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestDatapathMetrics(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.100")
	r := newRig()
	r.o.Datapath = func() *debugapi.Datapath {
		return &debugapi.Datapath{
			DeadNodes: []debugapi.DeadNode{{Name: "n3", Services: map[string]decide.Outcome{"a/a": decide.Protected, "a/b": decide.Protected, "a/c": decide.LastEndpoint}}},
			Lingering: []debugapi.Lingering{{Address: address, Node: "n1", Connections: new(3)}, {Address: address, Node: "n2"}},
			LeftOut:   []debugapi.LeftOut{{Part: debugapi.PartPing}},
		}
	}
	const want = `
# HELP announcer_datapath_left_out 1 for each part of the nftables table that the kernel refuses.
# TYPE announcer_datapath_left_out gauge
announcer_datapath_left_out{part="ping"} 1
# HELP announcer_datapath_ok Whether the nftables table is in place. Only with --datapath.
# TYPE announcer_datapath_ok gauge
announcer_datapath_ok 1
# HELP announcer_dead_node_services Services with a ready endpoint on a dead node. New connections avoid it if the outcome is Protected. Only with --datapath.
# TYPE announcer_dead_node_services gauge
announcer_dead_node_services{node="n3",outcome="LastEndpoint"} 1
announcer_dead_node_services{node="n3",outcome="Protected"} 2
# HELP announcer_lingering_connections TCP connections that are still draining after their address left this node.
# TYPE announcer_lingering_connections gauge
announcer_lingering_connections{address="192.0.2.100"} 3
`
	collect := func(ch chan<- prometheus.Metric) { collector{r.Status}.collectDatapath(ch, &Pass{}) }
	if err := testutil.CollectAndCompare(prometheus.CollectorFunc(collect), strings.NewReader(want)); err != nil {
		t.Error(err)
	}
}

func TestNoConnectionsAreReportedOnlyIfConntrackHasThemAll(t *testing.T) {
	for _, x := range []struct {
		link           string
		kubeProxy      plan.ProxyState
		count, samples int
	}{
		{"flannel.1", "", 0, 1},
		{"cilium_host", plan.ProxyAnswers, 0, 1},
		{"cilium_host", "", 0, 0},
		{"cilium_host", "", 3, 1},
		{"ovn-k8s-mp0", plan.ProxyAnswers, 0, 0},
	} {
		r := newRig()
		r.o.LeftOut = func() map[string]string { return map[string]string{x.link: "Virtual"} }
		r.o.Datapath = func() *debugapi.Datapath {
			return &debugapi.Datapath{Lingering: []debugapi.Lingering{{Address: netip.MustParseAddr("192.0.2.101"), Node: "n1", Connections: &x.count}}}
		}
		s := testSnapshot(t)
		s.Self.Proxy = x.kubeProxy
		r.Observe(pass(s, nil))
		if got, err := testutil.GatherAndCount(r.registry, "announcer_lingering_connections"); err != nil || got != x.samples {
			t.Errorf("%+v: %d samples: %v", x, got, err)
		}
	}
}

func TestConditionShowsWhichPodsHaveEgressAndWarnsOnce(t *testing.T) {
	c, err := config.Load([]byte("apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{addresses: [192.0.2.100], egress: true}]"))
	if err != nil {
		t.Fatal(err)
	}
	here, there := plan.Pod{Address: netip.MustParseAddr("10.244.1.2"), Node: "n1"}, plan.Pod{Address: netip.MustParseAddr("10.244.2.2"), Node: "n2"}
	works := func() bool { return true }
	for _, x := range []struct {
		table    func() bool
		pods     []plan.Pod
		contains string
		warnings int
	}{
		{works, []plan.Pod{here}, "from n1, eth0; egress with 192.0.2.100 for 1 of 1 pods", 0},
		{works, []plan.Pod{here, there}, "for 1 of 2 pods: the others are not on n1", 1},
		{nil, []plan.Pod{here}, "no egress with 192.0.2.100: it needs the nftables rules (Helm value datapath=true)", 1},
		{func() bool { return false }, []plan.Pod{here}, "cannot set its nftables table", 1},
	} {
		s := plan.Snapshot{
			Node: "n1", Config: c, Nodes: []plan.Node{{Name: "n1"}}, Members: []plan.Member{{Name: "n1"}},
			Links: []plan.Link{{Name: "eth0", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}},
			Services: []plan.Service{{
				Namespace: "mail", Name: "smtp", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")}, Allocated: true,
				Local: true, Endpoints: plan.Endpoints{Ready: []string{"n1"}}, Egress: true, Pods: x.pods,
			}},
		}
		var written Condition
		var warnings []string
		conditions := NewConditions(ConditionOptions{
			Observed: func(string) Condition { return written }, EgressWorks: x.table, Log: slog.New(slog.DiscardHandler),
			Warn: func(_, reason, _ string) { warnings = append(warnings, reason) },
		})
		p := Pass{Snapshot: s, Verdicts: plan.Decide(s), Started: time.Now()}
		conditions.Observe(p, samples.Announcements(p.Verdicts, s), nil)
		written = conditions.pending["mail/smtp"].want
		for range 3 {
			conditions.Observe(p, samples.Announcements(p.Verdicts, s), nil)
		}
		if !strings.Contains(written.Message, x.contains) || !slices.Equal(warnings, slices.Repeat([]string{reasonEgressIncomplete}, x.warnings)) {
			t.Errorf("it says %q and warns of %v, want %q and %d warnings", written.Message, warnings, x.contains, x.warnings)
		}
	}
}
