package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	netutils "k8s.io/utils/net"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file decides what a Service's source ranges mean for each of its IPs.

// ciliumRangesPolicy is Cilium's annotation that, with the value "deny", makes the source ranges a
// list of the clients to block.
const ciliumRangesPolicy = "service.cilium.io/src-ranges-policy"

// sourceRanges summarizes a list of source ranges.
type sourceRanges struct {
	listed    []config.Family // the families that have a range
	unlimited []config.Family // the families that have a /0
	denyList  bool
}

// parseSourceRanges reads ranges, which belong to svc, as leniently as kube-proxy does. The API
// server rejects all other entries.
func parseSourceRanges(svc *v1.Service, ranges []string) sourceRanges {
	r := sourceRanges{denyList: strings.EqualFold(svc.Annotations[ciliumRangesPolicy], "deny")}
	for _, text := range ranges {
		_, network, err := netutils.ParseCIDRSloppy(strings.TrimSpace(text))
		if err != nil {
			continue
		}
		family := config.IPv6
		if netutils.IsIPv4CIDR(network) {
			family = config.IPv4
		}
		r.listed = append(r.listed, family)
		if bits, _ := network.Mask.Size(); bits == 0 {
			r.unlimited = append(r.unlimited, family)
		}
	}
	return r
}

// admitsNobody reports whether the ranges exclude all clients of a family, because they list only
// the other family. A /0 of the other family does not, because charts write it for "no limit".
func (r sourceRanges) admitsNobody(f config.Family) bool {
	isLimit := len(r.listed) > 0 && len(r.unlimited) == 0 && !r.denyList
	return isLimit && !slices.Contains(r.listed, f)
}

// limitedFamilies returns the families in which the ranges exclude some clients, or all.
func (r sourceRanges) limitedFamilies() (out []ipam.Family) {
	for _, f := range []config.Family{config.IPv4, config.IPv6} {
		admitsSome := slices.Contains(r.listed, f) && !slices.Contains(r.unlimited, f)
		if admitsSome || r.admitsNobody(f) {
			out = append(out, ipam.Family(f))
		}
	}
	return out
}

// ClosedIPs returns the IPs among addresses at which svc must serve nobody, because
// spec.loadBalancerSourceRanges has ranges of the other family only. kube-proxy filters each family
// separately, and would admit every client there. The result has a single family.
//
// An IP in spec.externalIPs cannot be closed, because kube-proxy serves it whatever the status is.
func ClosedIPs(svc *v1.Service, addresses []netip.Addr) (closed []netip.Addr) {
	if len(svc.Spec.LoadBalancerSourceRanges) == 0 {
		return nil
	}
	ranges, ignored := parseSourceRanges(svc, svc.Spec.LoadBalancerSourceRanges), IgnoredRanges(svc)
	for _, a := range addresses {
		if ranges.admitsNobody(config.FamilyOf(a)) && !ignored.Contains(a) {
			closed = append(closed, a)
		}
	}
	return closed
}

// WhyClosed returns the cause and the remedy for closed, an IP in the result of ClosedIPs.
func WhyClosed(closed netip.Addr) (cause, remedy string) {
	family, everybody := config.FamilyOf(closed), "::/0"
	if closed.Is4() {
		everybody = "0.0.0.0/0"
	}
	return fmt.Sprintf("spec.loadBalancerSourceRanges has no %s range", family),
		fmt.Sprintf("add the %s ranges of its clients, or %s to admit every %s client", family, everybody, family)
}

// IgnoredRanges returns the addresses on which kube-proxy would admit clients that the source
// ranges of svc exclude. It ignores the source ranges annotation, which the field overrides. In
// iptables mode, it also accepts traffic to an external IP before it checks the ranges.
func IgnoredRanges(svc *v1.Service) ipam.IgnoredRanges {
	if len(svc.Spec.LoadBalancerSourceRanges) == 0 {
		annotated := lbrequest.List(svc.Annotations[v1.AnnotationLoadBalancerSourceRangesKey])
		return ipam.IgnoredRanges{Families: parseSourceRanges(svc, annotated).limitedFamilies()}
	}
	limited := parseSourceRanges(svc, svc.Spec.LoadBalancerSourceRanges).limitedFamilies()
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
