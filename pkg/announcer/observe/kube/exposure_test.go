package kube

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestConvertServiceReadsExposureAndRestriction(t *testing.T) {
	const office = "203.0.113.0/24"
	inField := func(o *corev1.Service) { o.Spec.LoadBalancerSourceRanges = []string{office} }
	for name, c := range map[string]struct {
		change     func(*corev1.Service)
		admitted   string
		restricted bool
	}{
		"no ranges": {func(*corev1.Service) {}, "map[]", false},
		"the field": {inField, "map[IPv4:[" + office + "]]", true},
		"the annotation": {func(o *corev1.Service) {
			o.Annotations = map[string]string{corev1.AnnotationLoadBalancerSourceRangesKey: office}
		}, "map[IPv4:[" + office + "]]", false},
		"only the other family": {func(o *corev1.Service) { o.Spec.LoadBalancerSourceRanges = []string{"2001:db8::/32"} }, "map[IPv4:[]]", true},
		"a waiting Service":     {func(o *corev1.Service) { inField(o); o.Status = corev1.ServiceStatus{} }, "map[IPv4:[" + office + "]]", true},
		"another's status":      {func(o *corev1.Service) { inField(o); o.Status.Conditions = nil }, "map[]", true},
	} {
		o := balancer("web", "shop", "192.0.2.10")
		o.Spec.IPFamilies, o.Spec.ExternalIPs = []corev1.IPFamily{"IPv4"}, []string{"198.51.100.1", "2001:db8::1"}
		o.Spec.Ports = []corev1.ServicePort{{Port: 80}, {Port: 53, NodePort: 30053, Protocol: corev1.ProtocolUDP}}
		o.Spec.HealthCheckNodePort = 31000
		c.change(o)
		s, _ := convertService(o)
		want := "{[198.51.100.1] [{17 30053}] " + c.admitted + "}"
		if got := fmt.Sprint(*s.Exposure); got != want || s.Restricted != c.restricted {
			t.Errorf("%s: %s, and Restricted is %t; want %s and %t", name, got, s.Restricted, want, c.restricted)
		}
	}
}
