// Package sourceranges decides what a Service's source ranges mean, for the controller, the
// announcer and the plugin. It is pure.
//
// Each IP family is decided separately:
//
//	the list                                    the family admits
//	is empty, or has a /0 of the family         everybody
//	has other ranges of the family              the clients in those ranges
//	has only ranges of the other family         nobody
//	... one of which is a /0                    everybody, because charts write a /0 for "no limit"
//
// Cilium's deny list closes no family, and only Cilium enforces it.
//
// Source ranges never take an IP away. The controller closes a family that admits nobody with
// ipMode: Proxy, which both kube-proxy and the announcers read from the status. Removing the IP
// instead would renumber the Service when it gets a range, and at a rollback.
package sourceranges

import (
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	netutils "k8s.io/utils/net"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ciliumPolicy is Cilium's annotation that, with the value "deny", makes the source ranges a list of
// the clients to block.
const ciliumPolicy = "service.cilium.io/src-ranges-policy"

// Ranges are the source ranges of a Service. The zero value admits everybody.
type Ranges struct {
	Prefixes  []netip.Prefix // sorted, distinct, and without host bits
	Annotated bool           // Prefixes come from the annotation, which kube-proxy does not read
	DenyList  bool           // Cilium blocks the clients in Prefixes, and admits the others
}

// Of returns the ranges in spec.loadBalancerSourceRanges, or else the ranges in the annotation.
func Of(svc *v1.Service) Ranges {
	if field := svc.Spec.LoadBalancerSourceRanges; len(field) > 0 {
		return Ranges{Prefixes: parse(field), DenyList: isDenyList(svc)}
	}
	prefixes := parse(lbrequest.List(svc.Annotations[v1.AnnotationLoadBalancerSourceRangesKey]))
	if len(prefixes) == 0 {
		return Ranges{}
	}
	return Ranges{Prefixes: prefixes, Annotated: true, DenyList: isDenyList(svc)}
}

func isDenyList(svc *v1.Service) bool {
	return strings.EqualFold(svc.Annotations[ciliumPolicy], "deny")
}

// parse reads ranges as leniently as kube-proxy does. The API server rejects all other entries.
func parse(ranges []string) (out []netip.Prefix) {
	for _, text := range ranges {
		_, network, err := netutils.ParseCIDRSloppy(strings.TrimSpace(text))
		if err != nil {
			continue
		}
		address, _ := netip.AddrFromSlice(network.IP)
		address = address.Unmap()
		ones, size := network.Mask.Size()
		hostBits := size - ones // also right for an IPv4-mapped range
		out = append(out, netip.PrefixFrom(address, address.BitLen()-hostBits))
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

// In returns the ranges of one family, sorted.
func (r Ranges) In(f config.Family) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(r.Prefixes), func(p netip.Prefix) bool { return config.FamilyOf(p.Addr()) != f })
}

// Closes reports whether the ranges admit no client of a family, because they list only the other
// family.
func (r Ranges) Closes(f config.Family) bool {
	isLimit := len(r.Prefixes) > 0 && !r.DenyList && !slices.ContainsFunc(r.Prefixes, isEverybody)
	return isLimit && len(r.In(f)) == 0
}

// Limits reports whether the ranges exclude some clients of a family, or all.
func (r Ranges) Limits(f config.Family) bool {
	listed := r.In(f)
	return len(listed) > 0 && !slices.ContainsFunc(listed, isEverybody) || r.Closes(f)
}

// Filters reports whether our nftables rules admit only the clients in r.In(f) in a family. They
// leave a deny list alone: kube-proxy reads it as a list of admitted clients, so either reading
// would lock out the clients that one of the two proxies serves.
func (r Ranges) Filters(f config.Family) bool { return !r.DenyList && r.Limits(f) }

func isEverybody(p netip.Prefix) bool { return p.Bits() == 0 }

// Families returns the IP families in which svc can have clients. It returns both if the API server
// has not filled in spec.ipFamilies.
func Families(svc *v1.Service) []config.Family {
	return slices.DeleteFunc([]config.Family{config.IPv4, config.IPv6}, func(f config.Family) bool {
		return len(svc.Spec.IPFamilies) > 0 && !slices.Contains(svc.Spec.IPFamilies, v1.IPFamily(f))
	})
}

// Foreign reports whether another load balancer wrote the ingress of svc: it has entries, and our
// Allocated condition confirms none of them. Our nftables rules do not filter such a Service,
// because the other load balancer may reach its node ports from addresses outside the ranges.
func Foreign(svc *v1.Service) bool {
	ingress := svc.Status.LoadBalancer.Ingress
	allocated := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAllocated)
	if allocated == nil {
		return len(ingress) > 0
	}
	confirmed := condition.Confirmed(allocated.Message)
	isOurs := func(entry v1.LoadBalancerIngress) bool {
		address, _ := netip.ParseAddr(entry.IP) // a host name gives the invalid address, which is never confirmed
		return slices.ContainsFunc(confirmed, func(c condition.Confirmation) bool { return c.Address == address.Unmap() })
	}
	return len(ingress) > 0 && !slices.ContainsFunc(ingress, isOurs)
}
