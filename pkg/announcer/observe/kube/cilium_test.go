package kube

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Cilium gives its Ingress and Gateway Services a single endpoint without a node name.
func TestCiliumsGatewayOfPolicyLocalIsAnnounced(t *testing.T) {
	c, err := config.Load([]byte("apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{name: public, addresses: [192.0.2.100]}]"))
	if err != nil {
		t.Fatal(err)
	}
	placeholder, _ := convertSlice(&discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{discoveryv1.LabelServiceName: "gateway"}},
		Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.192"}}},
	})
	for name, x := range map[string]struct {
		labels, selector map[string]string
		owner            string
	}{
		"an Ingress":                    {labels: map[string]string{"cilium.io/ingress": "true"}, owner: "n1"},
		"a Gateway":                     {labels: map[string]string{"io.cilium.gateway/owning-gateway": "web"}, owner: "n1"},
		"one that kube-proxy drops":     {},
		"one with pods, and that label": {labels: map[string]string{"cilium.io/ingress": "true"}, selector: map[string]string{"app": "web"}},
	} {
		o := balancer("shop", "gateway", "192.0.2.100")
		o.Labels, o.Spec.Selector, o.Spec.ExternalTrafficPolicy = x.labels, x.selector, corev1.ServiceExternalTrafficPolicyLocal
		svc, _ := convertService(o)
		svc.Endpoints = merge(slices.Values([]slice{placeholder}))
		verdicts := plan.Decide(plan.Snapshot{
			Node: "n1", Config: c, Services: []plan.Service{svc.Service}, Nodes: []plan.Node{{Name: "n1"}}, Members: []plan.Member{{Name: "n1"}},
			Links: []plan.Link{{Name: "eth0", Up: true, Default: true}},
		})
		if v := verdicts[0]; v.Owner != x.owner {
			t.Errorf("%s: the owner is %q (%s), want %q", name, v.Owner, v.Reason, x.owner)
		}
	}
}
