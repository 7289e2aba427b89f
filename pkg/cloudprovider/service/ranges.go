package service

import (
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sourceranges"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// rangeNotices returns the warnings about the source ranges of svc, which has the IPs in d.
func rangeNotices(svc *v1.Service, d ipam.Decision) (out []event) {
	if open := openDespiteRanges(svc, d.Addresses); open != "" {
		out = append(out, event{v1.EventTypeWarning, reasonRangesIgnored, open})
	}
	closed := balancer.ClosedIPs(svc, d.Addresses)
	if len(closed) == 0 || d.Foreign {
		return out
	}
	family := config.FamilyOf(closed[0])
	cause, remedy := balancer.WhyClosed(closed[0])
	if dropsIPMode(svc, closed[0]) {
		text := fmt.Sprintf("without the nftables rules any %s client can connect, because %s, and the API server drops ipMode: %s", family, cause, remedy)
		return append(out, event{v1.EventTypeWarning, reasonRangesIgnored, text})
	}
	text := fmt.Sprintf("it serves nobody over %s, because %s: %s", family, cause, remedy)
	return append(out, event{v1.EventTypeWarning, reasonFamilyClosed, text})
}

// openDespiteRanges returns a warning if the source ranges of svc may not be enforced on addresses,
// and otherwise "". The controller cannot see whether the nftables rules are in place. Users search
// the conditions for "any client can connect" and "any client may be able to connect".
func openDespiteRanges(svc *v1.Service, addresses []netip.Addr) string {
	ignored := balancer.IgnoredRanges(svc)
	i := slices.IndexFunc(addresses, ignored.Contains)
	if i < 0 {
		return ""
	}
	consequence := "so only the nftables rules enforce the ranges, and without the rules"
	if sourceranges.Of(svc).DenyList { // the rules leave it alone
		consequence = "so"
	}
	if len(ignored.Families) > 0 {
		return fmt.Sprintf("kube-proxy ignores the annotation %s, %s any client can connect: use spec.loadBalancerSourceRanges",
			v1.AnnotationLoadBalancerSourceRangesKey, consequence)
	}
	return fmt.Sprintf("kube-proxy does not apply loadBalancerSourceRanges to spec.externalIPs, %s any client may be able to connect to %s: "+
		"request the address with the annotation ccm-baremetal.io/addresses instead", consequence, addresses[i])
}

// dropsIPMode reports whether the API server has dropped the ipMode that we wrote for a closed IP,
// together with the note in the condition. It does so if the feature gate LoadBalancerIPMode is off.
func dropsIPMode(svc *v1.Service, closed netip.Addr) bool {
	allocated, entry := balancer.Allocated(svc), balancer.Ingress(svc, closed)
	written := allocated != nil && condition.NoRangeForIn(allocated.Message, closed) && entry.IP != ""
	return written && entry.IPMode == nil
}
