package query

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestExplainShowsZeroConnectionsOnlyIfConntrackHasThemAll(t *testing.T) {
	const address = "192.0.2.101"
	for _, x := range []struct {
		link      string
		kubeProxy plan.ProxyState
		count     *int
		want      string
	}{
		{"flannel.1", "", new(0), ": 0 left"},
		{"flannel.1", "", nil, "the announcer on n1 counts them"},
		{"cilium_host", plan.ProxyAnswers, new(0), ": 0 left"},
		{"cilium_host", "", new(3), ": 3 left"},
		{"cilium_host", "", new(0), "not counted, because Cilium"},
		{"cilium_host", "", nil, "not counted, because Cilium"},
		{"ovn-k8s-mp0", plan.ProxyAnswers, new(0), "not counted, because OVN"},
	} {
		p := page(t)
		p.LeftOut, p.World.Self.Proxy = map[string]string{x.link: "Virtual"}, x.kubeProxy
		p.Datapath = &debugapi.Datapath{Lingering: []debugapi.Lingering{{Address: netip.MustParseAddr(address), Node: "n1", Connections: x.count}}}
		out, err := runAgainst(t, p, "explain", address)
		if err != nil || !strings.Contains(strings.Join(strings.Fields(out), " "), x.want) {
			t.Errorf("%+v: %v\n%s", x, err, out)
		}
	}
}
