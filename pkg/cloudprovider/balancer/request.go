package balancer

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Prefix is the prefix of our annotation names and condition types.
const Prefix = "ccm-baremetal.io/"

// KeyOf returns the allocator's key for svc: namespace/name.
func KeyOf(svc *v1.Service) ipam.Key {
	return ipam.Key(svc.Namespace + "/" + svc.Name)
}

// IsManaged reports whether this controller allocates IPs for svc, based on its type, class and
// ignore annotation. It does not check whether svc is being deleted.
func IsManaged(svc *v1.Service, rules config.Services) bool {
	if svc.Spec.Type != v1.ServiceTypeLoadBalancer {
		return false
	}
	if ignore, err := ignored(svc); err == nil && ignore {
		return false
	}
	return servesClass(svc, rules)
}

func servesClass(svc *v1.Service, rules config.Services) bool {
	if svc.Spec.LoadBalancerClass == nil {
		return rules.HandleUnclassed
	}
	return *svc.Spec.LoadBalancerClass == rules.LoadBalancerClass
}

func ignored(svc *v1.Service) (bool, error) {
	value := strings.TrimSpace(svc.Annotations[config.AnnotationIgnore])
	if value == "" {
		return false, nil
	}
	ignore, err := strconv.ParseBool(value)
	if err != nil {
		return false, fmt.Errorf("%s: %s is neither true nor false", config.AnnotationIgnore, sanitize.Quote(value))
	}
	return ignore, nil
}

// RequestOf translates svc into an allocator request. namespace contains the labels of its
// namespace, and dialects selects which other products' annotations are read. Parse errors are
// collected in the result's Invalid field.
func RequestOf(svc *v1.Service, namespace map[string]string, dialects []config.Dialect) ipam.Request {
	addresses := lbrequest.Addresses(svc.Annotations, svc.Spec.LoadBalancerIP, dialects)
	pools, key := lbrequest.Pools(svc.Annotations, dialects), lbrequest.SharingKey(svc.Annotations, dialects)
	count := lbrequest.AddressCount(svc.Annotations)
	_, ignoreErr := ignored(svc)
	r := ipam.Request{
		Key:             KeyOf(svc),
		Namespace:       svc.Namespace,
		Name:            svc.Name,
		Created:         svc.CreationTimestamp.Time,
		Labels:          svc.Labels,
		NamespaceLabels: namespace,
		Families:        families(svc),
		Policy:          policy(svc),
		Addresses:       addresses.Value,
		Pools:           pools.Value,
		Count:           count.Value.PerFamily,
		PerPool:         count.Value.PerPool,
		Invalid:         joinErrors(addresses.Err(), pools.Err(), count.Err(), key.Err(), ignoreErr),
		SharingKey:      key.Value,
		Ports:           ports(svc),
		Local:           svc.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal,
		Selector:        labels.Set(svc.Spec.Selector).String(),
		Held:            IngressIPs(svc),
		IgnoredRanges:   IgnoredRanges(svc),

		SharingKeyInvalid: key.Err() != nil,
	}
	if unknown := lbrequest.UnknownNames(svc.Annotations, dialects); len(unknown) > 0 {
		r.UnknownAnnotation = unknown[0] + lbrequest.NameHint(unknown[0], dialects)
	}
	if c := Allocated(svc); recordsAllocation(c) {
		r.Given, r.HeldSince = condition.Confirmed(c.Message), c.LastTransitionTime.Time
		r.PartsAt = condition.SharingEndsIn(c.Message)
		r.KeptNextHops = condition.KeptNextHopsIn(c.Message)
	}
	if c := Announced(svc); c != nil {
		r.NextHops = condition.NextHopsIn(c.Message)
		r.Evidence = config.EvidenceIn(c.Message, time.Time{})
		if c.Status == metav1.ConditionTrue {
			r.Evidence.Since = config.ServedSince(r.HeldSince, c.LastTransitionTime.Time)
		}
		r.Declined = declined(svc, c.Message)
		r.Boundaries = boundaries(c.Message)
		r.Overruled = condition.OverruledIn(c.Message)
	}
	return r
}

func joinErrors(errs ...error) string {
	err := errors.Join(errs...)
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}

// families returns the IP families of svc. It defaults to IPv4, which only matters for objects that
// no real API server has defaulted.
func families(svc *v1.Service) []ipam.Family {
	if len(svc.Spec.IPFamilies) == 0 {
		return []ipam.Family{ipam.IPv4}
	}
	out := make([]ipam.Family, 0, len(svc.Spec.IPFamilies))
	for _, f := range svc.Spec.IPFamilies {
		out = append(out, ipam.Family(f))
	}
	return out
}

func policy(svc *v1.Service) ipam.FamilyPolicy {
	if svc.Spec.IPFamilyPolicy == nil {
		return ipam.SingleStack
	}
	return ipam.FamilyPolicy(*svc.Spec.IPFamilyPolicy)
}

func ports(svc *v1.Service) []ipam.Port {
	out := make([]ipam.Port, 0, len(svc.Spec.Ports))
	for _, p := range svc.Spec.Ports {
		protocol := p.Protocol
		if protocol == "" {
			protocol = v1.ProtocolTCP
		}
		out = append(out, ipam.Port{Protocol: string(protocol), Number: uint16(p.Port)})
	}
	return out
}

// IngressIPs returns the IPs in status.loadBalancer.ingress, in order.
func IngressIPs(svc *v1.Service) []netip.Addr { return IPsOf(svc.Status.LoadBalancer.Ingress) }

// IPsOf returns the IPs in ingress, in order.
func IPsOf(ingress []v1.LoadBalancerIngress) []netip.Addr {
	var out []netip.Addr
	for _, entry := range ingress {
		if a, err := netip.ParseAddr(entry.IP); err == nil {
			out = append(out, a.Unmap())
		}
	}
	return out
}

// Allocated returns the Allocated condition of svc, or nil.
func Allocated(svc *v1.Service) *metav1.Condition {
	return meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAllocated)
}

// ConfirmedBy returns the IPs that the Allocated condition c lists as allocated. It returns nil if
// c is nil or not True.
func ConfirmedBy(c *metav1.Condition) []netip.Addr {
	if c == nil || c.Status != metav1.ConditionTrue {
		return nil
	}
	return addressesIn(c)
}

// Given returns the IPs that a new leader would restore for svc from its Allocated condition.
// Unlike ConfirmedBy, it includes an IP that is withdrawn because a Node has it.
func Given(svc *v1.Service) []netip.Addr {
	if c := Allocated(svc); recordsAllocation(c) {
		return addressesIn(c)
	}
	return nil
}

// recordsAllocation reports whether the Allocated condition c, which may be nil, can list IPs that
// we have allocated.
func recordsAllocation(c *metav1.Condition) bool {
	return c != nil && (c.Status == metav1.ConditionTrue || c.Reason == string(ipam.NodeAddress))
}

func addressesIn(allocated *metav1.Condition) []netip.Addr {
	var out []netip.Addr
	for _, confirmed := range condition.Confirmed(allocated.Message) {
		out = append(out, confirmed.Address)
	}
	return out
}

// Announced returns the Announced condition of svc, or nil.
func Announced(svc *v1.Service) *metav1.Condition {
	return meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced)
}
