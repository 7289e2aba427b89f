package diagnose

import (
	"fmt"
	"strings"
	"testing"
)

func TestDatapath(t *testing.T) {
	on, talos := Datapath{On: true}, Datapath{On: true, LeftOut: map[string][]string{"it lacks dup": {"lingering"}}}
	for _, c := range []struct {
		n1, n2 Datapath
		images []string
		want   string
	}{
		{want: "[]"},
		{on, on, []string{"cilium/cilium", "kube-proxy"}, "datapath ok"},
		{on, on, []string{"cilium/cilium"}, "warn Cilium serves Services in eBPF"},
		{talos, talos, nil, "[{datapath warn n1, n2: the table works without lingering, because it lacks dup docs/"},
		{on, Datapath{On: true, NeededFor: []string{"egress"}, LeftOut: map[string][]string{"it lacks NAT": {"egress"}}}, nil, "fail n2: the table works without egress"},
		{Datapath{On: true, Resets: []string{"rp_filter is 1; set it to 2"}}, on, nil, "warn n1: some lingering connections end early: rp_filter is 1 set it to 2}"},
		{on, Datapath{}, nil, "warn no nftables table on n2"},
		{Datapath{NeededFor: []string{"egress"}}, Datapath{NeededFor: []string{"egress"}}, nil, "fail no nftables table for egress on n1, n2"},
		{on, Datapath{On: true, Error: "not permitted"}, nil, "fail n2: not permitted"},
		{Datapath{On: true, Unnumbered: []string{"eth1"}}, on, nil, "without an address: n1 (eth1)"},
	} {
		f := Facts{Views: []View{{Node: "n1", Datapath: c.n1, ReversePath: map[string]int{"eth1": 2}}, {Node: "n2", Datapath: c.n2}}}
		f.Pods.Value = []Pod{{Images: c.images}}
		if got := fmt.Sprint(datapath(f)); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %q", got, c.want)
		}
	}
}
