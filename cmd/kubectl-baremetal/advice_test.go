package main

import (
	"net/netip"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// virtualAPIAddress puts the API server's virtual IP, 192.0.2.50, on an interface of n2, as
// keepalived would.
func virtualAPIAddress(s *stage) {
	s.on(func(p *debugapi.Plan) {
		p.Host[0].Addresses = append(p.Host[0].Addresses, netip.MustParseAddr("192.0.2.50"))
	}, "n2")
	s.objects["/api/v1/namespaces/kube-public/configmaps/cluster-info"] = v1.ConfigMap{Data: map[string]string{
		"kubeconfig": `{apiVersion: v1, kind: Config, clusters: [{name: "", cluster: {server: "https://192.0.2.50:6443"}}]}`,
	}}
}

// adviceScreens are scenarios in which the obvious advice would be wrong, or in which nothing seems
// wrong.
var adviceScreens = map[string]screen{
	"service-asks-for-the-api-address": {func(s *stage) {
		virtualAPIAddress(s)
		s.allocate()
		s.service.Spec.LoadBalancerIP = "192.0.2.50"
		s.service.Status.Conditions = []metav1.Condition{{
			Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "AddressNotInPool", Message: "192.0.2.50 is not in any pool",
		}}
	}, "status; explain shop/web; check"},
	"pool-has-the-api-address": {func(s *stage) {
		virtualAPIAddress(s)
		s.configure("pools: [{name: lan, addresses: [192.0.2.11-192.0.2.103]}]\n")
	}, "check-config --cluster FILE; status --exit-code"},
	"lan-inside-the-pod-range": {func(s *stage) {
		s.objects["/api/v1/namespaces/kube-system/configmaps/kube-proxy"] = v1.ConfigMap{Data: map[string]string{
			"config.conf": "kind: KubeProxyConfiguration\nclusterCIDR: 192.0.0.0/16\n",
		}}
		s.service.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
		s.plan.World.Services[0].Local = true
		s.plan.World.Services[0].Endpoints.Ready = []string{"n1", "n2"}
	}, "status; doctor; explain shop/web"},
	"webhook-is-down": {func(s *stage) {
		s.allocate()
		s.service.Status.Conditions = nil
		s.objects["/api/v1/namespaces/shop/events"] = v1.EventList{Items: []v1.Event{{
			InvolvedObject: v1.ObjectReference{Name: "web", UID: s.service.UID},
			Message:        `the API server keeps failing to write the status of this Service: Internal error occurred: failed calling webhook "policy.example"`,
		}}}
	}, "status; explain shop/web"},
	"pool-on-another-interface": {func(s *stage) {
		s.configure("pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}]\n" +
			"advertisements: [{layer2: {interfaces: [vlan20], gateways: [198.51.100.1/24]}}]\n")
	}, "check-config --cluster FILE; status"},
}

func TestAdviceScreens(t *testing.T) {
	for name, screen := range adviceScreens {
		t.Run(name, func(t *testing.T) { screen.check(t, name) })
	}
}
