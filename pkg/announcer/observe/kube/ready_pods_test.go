package kube

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestReadyPodsAreSelectedOnesAtTheirTargetPort(t *testing.T) {
	w := New(Options{Node: "n1", Namespace: "kube-system", Notify: func() {}, Log: (&logBuffer{}).logger()})
	web := balancer("shop", "web", "192.0.2.1")
	web.Spec.Ports = []corev1.ServicePort{{Name: "dns", Port: 53, Protocol: corev1.ProtocolUDP}, {Name: "http", Port: 80}, {Name: "https", Port: 443}}
	must(t, w.services.Add(web))
	add := func(name, manager, address string, ready bool, ports map[string]int32) {
		o := endpointSlice("shop", "web", name)
		o.Labels[discoveryv1.LabelManagedBy] = manager
		o.Endpoints = []discoveryv1.Endpoint{{
			Addresses: []string{address}, NodeName: new("n2"), Conditions: discoveryv1.EndpointConditions{Ready: &ready},
			TargetRef: &corev1.ObjectReference{Kind: "Pod", Namespace: "shop"},
		}}
		for name, number := range ports {
			o.Ports = append(o.Ports, discoveryv1.EndpointPort{Name: &name, Port: &number})
		}
		must(t, w.slices.Add(o))
	}
	both := map[string]int32{"http": 8080, "https": 8443}
	add("both", sliceController, "10.244.2.3", true, both)
	add("moving", sliceController, "10.244.2.3", true, both)
	add("one", sliceController, "10.244.2.2", true, map[string]int32{"https": 9443})
	add("starting", sliceController, "10.244.2.4", false, both)
	add("by-hand", "somebody", "203.0.113.9", true, both)

	for port, want := range map[uint16]string{80: "10.244.2.3:8080 ", 443: "10.244.2.2:9443 10.244.2.3:8443 ", 53: "", 22: ""} {
		got := ""
		for _, p := range w.ReadyPods("shop/web", port) {
			got += fmt.Sprint(p.Address, ":", p.TCPPort, " ")
		}
		if got != want {
			t.Errorf("port %d: got %q, want %q", port, got, want)
		}
	}
}
