package diagnose

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

func TestLANInPodRange(t *testing.T) {
	for name, tt := range map[string]struct {
		change         func(*scenario)
		nodes, service bool // which of the two warn
	}{
		"it overlaps":    {func(*scenario) {}, true, true},
		"another range":  {func(s *scenario) { s.KubeProxy.Value.ClusterCIDR = "10.244.0.0/16" }, false, false},
		"by the Node's":  {func(s *scenario) { s.KubeProxy.Value.DetectLocalMode = "NodeCIDR" }, false, false},
		"no kube-proxy":  {func(s *scenario) { withCilium(s, "true") }, false, false},
		"policy Cluster": {func(s *scenario) { s.Services.Value[0].Spec.ExternalTrafficPolicy = "Cluster" }, true, false},
		"one node":       {func(s *scenario) { s.pages[0].World.Services[0].Endpoints.Ready = []string{"n1"} }, true, false},
		"a routed address": {func(s *scenario) {
			s.Services.Value[0].Status.LoadBalancer.Ingress[0].IP = "192.0.3.1"
		}, true, false},
	} {
		s := healthy(t)
		s.KubeProxy.Value.ClusterCIDR = "fd00::/48, 192.0.0.0/16"
		s.Nodes.Value[0].Status.Addresses = []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "192.0.2.11"}}
		s.service("").Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
		s.everywhere(func(p *debugapi.Plan) { p.World.Services[0].Endpoints.Ready = []string{"n1", "n2"} })
		tt.change(s)
		if c := find(Doctor(s.read()), "pod-range"); (c.Verdict == finding.Warn) != tt.nodes {
			t.Errorf("%s: doctor says %+v", name, c)
		}
		if c := Status(s.read()).Served; strings.Contains(c.Seen, "overlaps kube-proxy's clusterCIDR 192.0.0.0/16") != tt.service {
			t.Errorf("%s: status says %+v", name, c)
		}
	}
}

func TestExitedProxyIsReportedUnlessItWasReplaced(t *testing.T) {
	for name, test := range map[string]struct {
		n2, others plan.ProxyState
		proxy      serviceproxy.Proxy
		want       string
	}{
		"it runs":             {plan.ProxyAnswers, plan.ProxyAnswers, serviceproxy.NFTables, ""},
		"there never was one": {"", "", serviceproxy.Unknown, ""},
		"on one node":         {plan.ProxyEnded, plan.ProxyAnswers, serviceproxy.NFTables, "exited on n2:"},
		"on all nodes":        {plan.ProxyEnded, plan.ProxyEnded, serviceproxy.NFTables, "exited on n1, n2"},
		"Cilium replaces it":  {plan.ProxyEnded, plan.ProxyEnded, serviceproxy.Cilium, ""},
	} {
		obs := observed.New(healthy(t).read())
		obs.ServiceProxy = test.proxy
		members := obs.Reports.Plan.World.Members
		members[0].Proxy, members[1].Proxy, members[2].Proxy = test.others, test.n2, test.others
		found := exitedProxies(obs)
		if (len(found) > 0) != (test.want != "") || (len(found) > 0 && !strings.Contains(found[0].Seen, test.want)) {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
