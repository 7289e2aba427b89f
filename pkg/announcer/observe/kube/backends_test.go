package kube

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestBackendsAreOurServicesWithAnEndpointOnTheNodes(t *testing.T) {
	notifications := 0
	w := New(Options{Node: "n1", Namespace: "kube-system", Notify: func() { notifications++ }, Log: (&logBuffer{}).logger()})
	w.activeConfig.offer([]byte(configFor("192.0.2.0/24")), nil)
	at := func(address, node string, ready bool) discoveryv1.Endpoint {
		return discoveryv1.Endpoint{Addresses: []string{address}, NodeName: &node, Conditions: discoveryv1.EndpointConditions{Ready: &ready}}
	}
	addSlice := func(service, name string, endpoints ...discoveryv1.Endpoint) {
		o := endpointSlice("shop", service, name)
		o.Endpoints = endpoints
		o.Ports = []discoveryv1.EndpointPort{{Protocol: new(corev1.ProtocolUDP), Port: new(int32(53))}, {Port: new(int32(8080))}}
		must(t, w.slices.Add(o))
	}
	web, far, ignored := balancer("shop", "web", "192.0.2.1"), balancer("shop", "far", "192.0.2.2"), balancer("shop", "ignored", "192.0.2.3")
	web.Spec.SessionAffinity, web.Spec.Ports = corev1.ServiceAffinityClientIP, []corev1.ServicePort{{Port: 80}}
	web.Annotations = map[string]string{config.AnnotationMarkDeadPods: "flase"}
	ignored.Annotations = map[string]string{config.AnnotationIgnore: "true"}
	for _, o := range []*corev1.Service{web, far, ignored} {
		must(t, w.services.Add(o))
	}
	addSlice("web", "web-a", at("10.244.2.9", "n2", false))
	hinted := at("10.244.1.2", "n1", true)
	hinted.Hints = &discoveryv1.EndpointHints{ForZones: []discoveryv1.ForZone{{Name: "a"}}}
	addSlice("web", "web-b", hinted, at("10.244.2.3", "n2", true))
	addSlice("far", "far-a", at("10.244.1.2", "n1", true))
	addSlice("ignored", "ignored-a", at("10.244.2.3", "n2", true))
	addSlice("backend", "backend-a", at("10.244.2.2", "n3", true), at("10.244.2.3", "", true))
	notifications = 0
	if addSlice("web", "web-a", at("10.244.2.2", "n2", false)); notifications > 0 {
		t.Error("another address of an endpoint has caused a pass")
	}

	address := netip.MustParseAddr
	want := plan.Backends{Elsewhere: map[netip.Addr]bool{address("10.244.2.2"): true}, Services: []plan.Backed{{
		Name: "shop/web", Addresses: []netip.Addr{address("192.0.2.1")}, Ports: []plan.Port{{Protocol: plan.TCP, Number: 80}}, Affinity: true, OptedOut: true,
		Endpoints: []plan.Endpoint{
			{Address: address("10.244.2.2"), Node: "n2", TCPPort: 8080},
			{Address: address("10.244.1.2"), Node: "n1", Ready: true, TCPPort: 8080, ForZones: []string{"a"}},
			{Address: address("10.244.2.3"), Node: "n2", Ready: true, TCPPort: 8080},
		},
	}}}
	if diff := cmp.Diff(want, w.Backends(map[string]bool{"n2": true}), compareNet); diff != "" {
		t.Error(diff)
	}
}
