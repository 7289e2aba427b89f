package diagnose

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
)

func TestDeadNodeCostFollowsTheInstallation(t *testing.T) {
	noTable := func(f *Facts) { f.Views[0].Datapath = Datapath{} }
	for name, c := range map[string]struct {
		change  func(*Facts)
		verdict Verdict
		seen    string
	}{
		"all is there":   {func(*Facts) {}, OK, "also without a control plane. Some take a second or more for about 3 s"},
		"unknown proxy":  {func(f *Facts) { f.Proxy.Why = "no ConfigMap" }, OK, "(if kube-proxy runs in nftables or iptables mode)"},
		"no table":       {noTable, OK, "fail for about 3 s, and longer if the control plane dies with it. Nothing avoids those pods sooner, because there is no nftables table on n1"},
		"lb-only":        {func(f *Facts) { noTable(f); f.Marking.Value.Off = "--controllers" }, OK, "fail for about 50 s (--controllers turns marks off)"},
		"no rights":      {func(f *Facts) { noTable(f); f.Marking.Value.Denied = MarkingRights("lb") }, OK, "fail for about 50 s"},
		"two Nodes":      {func(f *Facts) { noTable(f); f.Nodes.Value = f.Nodes.Value[:2] }, OK, "fail for about 15 s"},
		"IPVS":           {func(f *Facts) { f.Proxy.Value.Mode = "ipvs" }, OK, "because kube-proxy runs in IPVS mode"},
		"Cilium":         {func(f *Facts) { f.Cilium.Value = Cilium{Installed: true, ReplacesProxy: true} }, OK, "because Cilium replaces kube-proxy"},
		"turned off":     {func(f *Facts) { f.Views[0].Datapath.AvoidsDeadNodes = false }, OK, "datapath.avoidDeadNodes is false"},
		"left out":       {func(f *Facts) { f.Views[0].Datapath.LeftOut = map[string][]string{"no module": {"dead nodes"}} }, OK, "does not work on n1"},
		"only edge":      {func(f *Facts) { f.Announcers.Value.Wanted = 2 }, Warn, "1 of 3 Nodes run no announcer"},
		"a Windows Node": {func(f *Facts) { f.Nodes.Value = append(f.Nodes.Value, Node{Windows: true}) }, OK, "the nftables table keeps"},
	} {
		f := Facts{Views: []View{{Node: "n1", Datapath: Datapath{On: true, AvoidsDeadNodes: true}}}}
		f.Nodes.Value, f.Announcers.Value.Wanted = make([]Node, 3), 3
		c.change(&f)
		if got := find(t, Run(f), "dead-node-cost"); got.Verdict != c.verdict || !strings.Contains(got.Seen, c.seen) {
			t.Errorf("%s: got %+v, want %s and %q", name, got, c.verdict, c.seen)
		}
	}
}

func TestStrandedPodsFailRequestsUnlessTheTableAvoidsThem(t *testing.T) {
	type outcomes = map[string]decide.Outcome
	both := outcomes{"n2": decide.Protected, "n3": decide.Protected}
	for name, c := range map[string]struct {
		table   Avoidance
		verdict Verdict
		end     string
	}{
		"no table":     {Avoidance{}, Fail, "has 2 of the 5 pods"},
		"both avoided": {Avoidance{Outcomes: both}, Warn, "keeps them away from n2 and n3, whose machine is silent and has 2 of the 5 pods"},
		"one avoided":  {Avoidance{Outcomes: outcomes{"n2": decide.Protected}}, Fail, "has 2 of the 5 pods"},
		"affinity":     {Avoidance{Outcomes: outcomes{"n2": decide.SessionAffinity}}, Fail, "because the Service has sessionAffinity"},
		"IPVS":         {Avoidance{Outcomes: both, Proxy: Known[Proxy]{Value: Proxy{Mode: "ipvs"}}}, Fail, "because kube-proxy runs in IPVS mode"},
	} {
		got := Stranded{Nodes: []string{"n2", "n3"}, Pods: 2, Ready: 5, Cluster: 5, Silent: 2, Table: c.table}.Finding()
		if got.Verdict != c.verdict || !strings.HasSuffix(got.Seen, c.end) {
			t.Errorf("%s: got %+v, want %s and %q", name, got, c.verdict, c.end)
		}
	}
}
