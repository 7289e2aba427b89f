package kube

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestConvertServicePairsTheTCPPortsOfARestrictedServiceWithNodePorts(t *testing.T) {
	nodePorts, clusterIPs := map[uint16]uint16{53: 30054}, addrs("10.96.0.7", "fd00::7")
	for name, c := range map[string]struct {
		change func(*corev1.ServiceSpec)
		want   *plan.Bypass
	}{
		"ranges":           {func(*corev1.ServiceSpec) {}, &plan.Bypass{NodePorts: nodePorts, ClusterIPs: clusterIPs}},
		"no ranges":        {func(s *corev1.ServiceSpec) { s.LoadBalancerSourceRanges = nil }, nil},
		"no TCP node port": {func(s *corev1.ServiceSpec) { s.Ports[1].NodePort = 0 }, nil},
		"internal policy Local": {
			func(s *corev1.ServiceSpec) { s.InternalTrafficPolicy = new(corev1.ServiceInternalTrafficPolicyLocal) },
			&plan.Bypass{NodePorts: nodePorts, ClusterIPs: clusterIPs, InternalLocal: true},
		},
	} {
		o := balancer("web", "shop", "192.0.2.10")
		o.Spec.LoadBalancerSourceRanges = []string{"203.0.113.0/24"}
		o.Spec.ClusterIPs = []string{"10.96.0.7", "fd00::7"}
		o.Spec.Ports = []corev1.ServicePort{{Port: 80}, {Port: 53, NodePort: 30054}, {Port: 53, NodePort: 30053, Protocol: corev1.ProtocolUDP}}
		c.change(&o.Spec)
		s, _ := convertService(o)
		if diff := cmp.Diff(c.want, s.Bypass, compareNet); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
