package kube

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// bypassOf returns plan.Service.Bypass for a Restricted Service, or nil if it has no TCP node port.
func bypassOf(o *corev1.Service) *plan.Bypass {
	nodePorts := map[uint16]uint16{}
	for _, p := range o.Spec.Ports {
		if protocolOf(p) == plan.TCP && p.NodePort != 0 {
			nodePorts[uint16(p.Port)] = uint16(p.NodePort)
		}
	}
	if len(nodePorts) == 0 {
		return nil
	}
	policy := o.Spec.InternalTrafficPolicy
	return &plan.Bypass{
		NodePorts:     nodePorts,
		ClusterIPs:    parseAddrs(o.Spec.ClusterIPs),
		InternalLocal: policy != nil && *policy == corev1.ServiceInternalTrafficPolicyLocal,
	}
}
