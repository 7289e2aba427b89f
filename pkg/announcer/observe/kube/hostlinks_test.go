package kube

import (
	"maps"
	"os"
	"testing"
	"testing/fstest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestLinkSysctlsHasOnlyThoseThatApplyAndExist(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"ipv6/conf/lan/accept_ra":        {Data: []byte("2\n")},
		"bridge/bridge-nf-call-iptables": {Data: []byte("1\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]map[debugapi.Sysctl]int{
		"bond":   {debugapi.AcceptRA: 2},
		"bridge": {debugapi.AcceptRA: 2, debugapi.BridgeFilter4: 1},
	} {
		if got := linkSysctls(dir, links.Link{Kind: kind, Link: plan.Link{Name: "lan"}}); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}
