package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sourceranges"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file applies package sourceranges to the IPs of a Service.

// ClosedIPs returns the IPs among addresses at which svc must serve nobody, because
// spec.loadBalancerSourceRanges has ranges of the other family only. kube-proxy filters each family
// separately, and would admit every client there. The result has a single family.
//
// An IP in spec.externalIPs cannot be closed, because kube-proxy serves it whatever the status is.
func ClosedIPs(svc *v1.Service, addresses []netip.Addr) (closed []netip.Addr) {
	ranges := sourceranges.Of(svc)
	if ranges.Annotated || len(ranges.Prefixes) == 0 {
		return nil
	}
	ignored := IgnoredRanges(svc)
	for _, a := range addresses {
		if ranges.Closes(config.FamilyOf(a)) && !ignored.Contains(a) {
			closed = append(closed, a)
		}
	}
	return closed
}

// WhyClosed returns the cause and the remedy for closed, an IP in the result of ClosedIPs.
func WhyClosed(closed netip.Addr) (cause, remedy string) {
	// A /0 would drop all clients with kube-proxy in IPVS mode before Kubernetes 1.34, and with Calico's
	// eBPF mode before 3.32.
	family, halves := config.FamilyOf(closed), "::/1 and 8000::/1"
	if closed.Is4() {
		halves = "0.0.0.0/1 and 128.0.0.0/1"
	}
	remedy = fmt.Sprintf("add the %s ranges of its clients, or %s to admit every %s client", family, halves, family)
	return condition.NoRangeFor(closed), remedy
}

// IgnoredRanges returns the addresses on which kube-proxy would admit clients that the source
// ranges of svc exclude. It ignores the source ranges annotation, which the field overrides. In
// iptables mode, it also accepts traffic to an external IP before it checks the ranges.
func IgnoredRanges(svc *v1.Service) ipam.IgnoredRanges {
	ranges := sourceranges.Of(svc)
	var limited []ipam.Family
	for _, f := range []config.Family{config.IPv4, config.IPv6} {
		if ranges.Limits(f) {
			limited = append(limited, ipam.Family(f))
		}
	}
	if ranges.Annotated || len(limited) == 0 {
		return ipam.IgnoredRanges{Families: limited}
	}
	isUnlimited := func(a netip.Addr) bool { return !slices.Contains(limited, ipam.Family(config.FamilyOf(a))) }
	return ipam.IgnoredRanges{ExternalIPs: slices.DeleteFunc(ExternalIPs(svc), isUnlimited)}
}

// Ingress returns the ingress entry of svc for address, or the zero value if there is none.
func Ingress(svc *v1.Service, address netip.Addr) v1.LoadBalancerIngress {
	for _, entry := range svc.Status.LoadBalancer.Ingress {
		if a, err := netip.ParseAddr(entry.IP); err == nil && a.Unmap() == address {
			return entry
		}
	}
	return v1.LoadBalancerIngress{}
}
