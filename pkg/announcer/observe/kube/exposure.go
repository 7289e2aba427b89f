package kube

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sourceranges"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// exposureOf returns plan.Service.Exposure for a Service with the given source ranges.
func exposureOf(o *corev1.Service, ranges sourceranges.Ranges) *plan.Exposure {
	families := sourceranges.Families(o)
	unserved := func(a netip.Addr) bool { return !slices.Contains(families, config.FamilyOf(a)) }
	e := plan.Exposure{ExternalIPs: slices.DeleteFunc(parseAddrs(o.Spec.ExternalIPs), unserved)}
	for _, p := range o.Spec.Ports {
		if p.NodePort != 0 {
			e.NodePorts = append(e.NodePorts, plan.Port{Protocol: protocolOf(p), Number: uint16(p.NodePort)})
		}
	}
	if slices.ContainsFunc(families, ranges.Filters) && !sourceranges.Foreign(o) {
		e.Admitted = map[config.Family][]netip.Prefix{}
		for _, f := range families {
			if ranges.Filters(f) {
				e.Admitted[f] = ranges.In(f)
			}
		}
	}
	if len(e.ExternalIPs)+len(e.NodePorts)+len(e.Admitted) == 0 {
		return nil
	}
	return new(e)
}

// proxyLimitsClients reports whether the service proxy may drop a node's probe because of a Service's
// source ranges. It does not read the annotation, and our nftables rules exempt nodes.
func proxyLimitsClients(o *corev1.Service, ranges sourceranges.Ranges) bool {
	inField := len(ranges.Prefixes) > 0 && !ranges.Annotated
	return inField && (ranges.DenyList || slices.ContainsFunc(sourceranges.Families(o), ranges.Limits))
}
