package diagnose

import (
	"fmt"
	"strings"
	"testing"
)

func TestCiliumWithoutKubeProxy(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*Cilium, *View)
		want, lack string
	}{
		"a move":                      {func(*Cilium, *View) {}, "datapath warn Cilium serves Services in eBPF, which bypasses the nftables table: a move resets", "egress"},
		"beside kube-proxy":           {func(c *Cilium, _ *View) { c.ReplacesProxy = false }, "datapath ok", "eBPF"},
		"egress":                      {func(_ *Cilium, v *View) { v.Datapath.NeededFor = []string{"egress"} }, "egress cuts a pod off", "datapath warn"},
		"egress, LB-IPAM turned away": {func(c *Cilium, v *View) { c.ClaimsUnclassed, v.Datapath.NeededFor = false, []string{"egress"} }, "egress may have no effect", "cuts"},
		"a bare link that is used":    {func(_ *Cilium, v *View) { v.Aside = []string{"vlan20"} }, "neither TCP nor UDP on n1 (vlan20)", "kube-proxy"},
		"a bare link that is not":     {func(*Cilium, *View) {}, "cilium-ipam ok", "vlan20"},
	} {
		f := Facts{Views: []View{{Node: "n1", Datapath: Datapath{On: true}, Unaddressed: map[string]bool{"vlan20": false}}}}
		f.Cilium.Value = Cilium{Installed: true, ReplacesProxy: true, ClaimsUnclassed: true}
		c.change(&f.Cilium.Value, &f.Views[0])
		if got := fmt.Sprint(datapath(f), cilium(f)); !strings.Contains(got, c.want) || strings.Contains(got, c.lack) {
			t.Errorf("%s: got %s, want %q and not %q", name, got, c.want, c.lack)
		}
	}
}
