package e2e

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestBroadcastAddressOfTheLANIsReplaced(t *testing.T) {
	atRest(t)
	temporarily(t, document+"- {name: end, autoAssign: false, addresses: [198.51.100.254/31]}\n")
	pods := serve(t, "boundary", "web")
	first := create(t, asking("boundary", "first", "pool", "end"))
	has(t, first, "198.51.100.254")
	second := create(t, asking("boundary", "second", "pool", "end"))
	saysAnnounced(t, second, metav1.ConditionFalse, "SubnetBoundary", "broadcast address, 198.51.100.0/24")
	waitEvent(t, "boundary", "second", "Warning PoolExhausted", "first or last address of its subnet")

	remove(t, first)
	waitEvent(t, "boundary", "second", "Warning AddressDeclined", "198.51.100.254 replaces 198.51.100.255")
	saysAnnounced(t, second, metav1.ConditionTrue, "Layer2", "announcing 198.51.100.254")
	answeredBy(t, netip.MustParseAddr("198.51.100.254"), pods)
}

func TestSharedBroadcastAddressIsNotReportedAsAnnounced(t *testing.T) {
	atRest(t)
	temporarily(t, document+"- {name: end, autoAssign: false, addresses: [198.51.100.255/32]}\n")
	serve(t, "shared-boundary", "web")
	var sharers []*corev1.Service
	for i, name := range []string{"first", "second"} {
		s := asking("shared-boundary", name, "pool", "end")
		s.Annotations["ccm-baremetal.io/sharing-key"] = "boundary"
		s.Spec.Ports = []corev1.ServicePort{{Port: int32(80 + i)}}
		sharers = append(sharers, create(t, s))
	}
	for _, s := range sharers {
		saysAnnounced(t, s, metav1.ConditionFalse, "SubnetBoundary", "exclude it from its pool, and recreate the Service")
		has(t, s, "198.51.100.255")
	}
}
