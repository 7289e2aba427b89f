package diagnose

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

func TestExitedProxyIsReportedUnlessItWasReplaced(t *testing.T) {
	for name, test := range map[string]struct {
		n2, others plan.ProxyState
		proxy      serviceproxy.Proxy
		want       string
	}{
		"it runs":             {plan.ProxyAnswers, plan.ProxyAnswers, serviceproxy.NFTables, ""},
		"there never was one": {"", "", serviceproxy.Unknown, ""},
		"on one node":         {plan.ProxyEnded, plan.ProxyAnswers, serviceproxy.NFTables, "ended on n2:"},
		"on all nodes":        {plan.ProxyEnded, plan.ProxyEnded, serviceproxy.NFTables, "ended on n1, n2"},
		"Cilium replaces it":  {plan.ProxyEnded, plan.ProxyEnded, serviceproxy.Cilium, ""},
	} {
		f := factsOf(healthy(t).read())
		f.serviceProxy = test.proxy
		members := f.Reports.Plan.World.Members
		members[0].Proxy, members[1].Proxy, members[2].Proxy = test.others, test.n2, test.others
		found := exitedProxies(f)
		if (len(found) > 0) != (test.want != "") || (len(found) > 0 && !strings.Contains(found[0].Seen, test.want)) {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
