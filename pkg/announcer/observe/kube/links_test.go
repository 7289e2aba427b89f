package kube

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestPlanGetsOnLinkRoutesButNoUnnamedVirtualBridge(t *testing.T) {
	subnet := []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}
	table := &links.Table{Links: []links.Link{
		{Link: plan.Link{Name: "br-1a2b3c4d5e6f", Up: true, Prefixes: subnet}, Virtual: true},
		{Link: plan.Link{Name: "eth0", Up: true, Default: true}},
		{Link: plan.Link{Name: "eth1", Up: true}, OnLink: subnet},
	}}
	for pattern, want := range map[string]string{"*": "eth1", "eth*": "eth1", "br-*": "br-1a2b3c4d5e6f"} {
		w := New(Options{Node: "n1"})
		usableLinks := w.linksView(table, config.Config{Advertisements: []config.Advertisement{{Layer2: &config.Layer2{Interfaces: []string{pattern}}}}})
		if got := plan.FixedLinks(usableLinks, netip.MustParseAddr("203.0.113.7"), config.Layer2{}); len(got) != 1 || got[0].Name != want {
			t.Errorf("beside an advertisement on %s it is announced on %+v, want %s", pattern, got, want)
		}
	}
}
