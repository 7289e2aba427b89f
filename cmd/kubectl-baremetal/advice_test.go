package main

import (
	"net/netip"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// virtualAPIAddress puts the API server's virtual IP, 192.0.2.50, on an interface of n2, as
// keepalived would.
func virtualAPIAddress(s *stage) {
	s.on(func(p *debugapi.Plan) {
		p.Host[0].Addresses = append(p.Host[0].Addresses, netip.MustParseAddr("192.0.2.50"))
	}, "n2")
	s.publishAPIServer("https://192.0.2.50:6443")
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
	"api-server-behind-a-service": {func(s *stage) {
		s.service.Spec.Ports = []v1.ServicePort{{Port: 6443}}
		s.publishAPIServer("https://192.0.2.101:6443")
	}, "doctor; status --exit-code; check-config --cluster --exit-code FILE"},
	"lan-inside-the-pod-range": {func(s *stage) {
		s.objects["/api/v1/namespaces/kube-system/configmaps/kube-proxy"] = v1.ConfigMap{Data: map[string]string{
			"config.conf": "kind: KubeProxyConfiguration\nclusterCIDR: 192.0.0.0/16\n",
		}}
		s.service.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
		s.plan.World.Services[0].Local = true
		s.plan.World.Services[0].Endpoints.Ready = []string{"n1", "n2"}
	}, "status; doctor; explain shop/web"},
	"gateway-address-is-edited": {func(s *stage) { s.service.Spec.ExternalIPs = []string{"192.0.2.103"} }, "status --exit-code; services; doctor; explain shop/web; check"},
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

// kube-vip lets a Service use the control plane's IP. The controller adopts that IP if a pool has it.
func TestPreviewWarnsBeforeTheAPIAddressIsAdopted(t *testing.T) {
	const (
		pool    = "pools: [{name: lan, addresses: [192.0.2.50-192.0.2.103]}]\n"
		warning = "the Service shop/web has it too: add 192.0.2.50 to pools[].exclude, or an announcer takes it and cuts off the API server"
	)
	leftAlone := func(s *stage) {
		s.service.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "ForeignAddress"}}
	}
	for name, c := range map[string]struct {
		change         func(*stage)
		document, want string
	}{
		"before the installation":     {(*stage).nothingRuns, pool, warning},
		"with nodes.excludeAddresses": {(*stage).nothingRuns, pool + "nodes: {excludeAddresses: [192.0.2.50]}\n", warning},
		"after the installation":      {leftAlone, pool, warning},
		"after following the advice":  {leftAlone, "pools: [{name: lan, addresses: [192.0.2.50-192.0.2.103], exclude: [192.0.2.50]}]\n", "!API server"},
		"a Service for the API server": {func(s *stage) {
			leftAlone(s)
			s.service.Spec.Ports = []v1.ServicePort{{Port: 6443}}
		}, pool, "!API server"},
		"a Service of another class": {func(s *stage) {
			s.service.Status.Conditions, s.service.Spec.LoadBalancerClass = nil, new("kube-vip.io/kube-vip-class")
		}, pool, "!API server"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			virtualAPIAddress(s)
			c.change(s)
			s.plan.World.Services = nil
			s.service.Status.LoadBalancer.Ingress = []v1.LoadBalancerIngress{{IP: "192.0.2.50"}}
			says(t, s.serve(), "check-config --cluster "+fakeapi.File(t, "config.yaml", documentHead+c.document), c.want, "error: <nil>")
		})
	}
}

func TestHintForAForeignAddressExemptsTheControlPlane(t *testing.T) {
	s := newStage(t)
	s.allocate("192.0.2.50")
	s.plan.World.Services, s.service.Status.Conditions = nil, nil
	c, err := config.Load([]byte(s.plan.Document))
	if err != nil {
		t.Fatal(err)
	}
	b := balancer.New(func(string) map[string]string { return nil })
	b.Configure(c, ipam.Cluster{})
	decision, _ := b.Foreign(s.service)
	s.service.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: string(decision.Reason), Message: decision.Message}}
	flags := s.serve()
	for _, line := range []string{"status", "services", "doctor"} {
		says(t, flags, line, "if it does not share the control plane's IP", `clear its status: kubectl -n shop patch service web --subresource=status --type=merge -p '{"status":{"loadBalancer":null}}'`)
	}
}
