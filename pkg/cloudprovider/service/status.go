package service

import (
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ConditionAllocated is the type of the condition that shows whether a Service has its address, and
// if not, why.
const ConditionAllocated = config.ConditionAllocated

// maxMessageBytes bounds the condition's message. The API allows 32,768 bytes, but nobody reads
// that much, and the announcers' condition needs room too.
const maxMessageBytes = 8 << 10

// A status is the desired state of a Service: its ingress, its Allocated and Placed conditions (nil
// removes them), and whether to remove the Announced condition or a leftover upstream finalizer.
type status struct {
	ingress       []v1.LoadBalancerIngress
	condition     *metav1.Condition
	placed        *metav1.Condition
	announced     *metav1.Condition // set only for announcedByOthers; nil leaves it unchanged
	dropAnnounced bool
	dropFinalizer bool
}

// grantedStatus returns the desired status of a managed Service for the allocator's answer.
func grantedStatus(svc *v1.Service, answer balancer.Answer, now time.Time) status {
	allocated := allocatedCondition(svc, answer, now)
	return status{
		ingress:       ingress(svc, answer.Decision),
		condition:     allocated,
		dropFinalizer: balancer.HasFinalizer(svc) && !balancer.IsForeign(allocated),
	}
}

// currentStatus returns the status that svc already has, which results in no patch.
func currentStatus(svc *v1.Service) status {
	return status{ingress: svc.Status.LoadBalancer.Ingress, condition: balancer.Allocated(svc), placed: balancer.Placed(svc)}
}

// deletingStatus returns the desired status of a managed Service that is being deleted. The Service
// keeps its IP until it is gone, but loses a leftover finalizer that would block the deletion.
func deletingStatus(svc *v1.Service) status {
	s := currentStatus(svc)
	s.dropFinalizer = balancer.HasFinalizer(svc)
	return s
}

// unmanagedStatus returns the desired status of a Service that we no longer manage. It drops our
// conditions, and also the ingress if that contains only IPs in given, which we allocated. It drops
// Announced even if that arrives after Allocated is gone, because announcers now ignore the Service
// and would never remove it.
func unmanagedStatus(svc *v1.Service, given []netip.Addr) status {
	s := status{ingress: svc.Status.LoadBalancer.Ingress, dropAnnounced: balancer.Announced(svc) != nil}
	c := balancer.Allocated(svc)
	if c == nil {
		return s
	}
	if balancer.IsForeign(c) {
		return s
	}
	s.dropFinalizer = balancer.HasFinalizer(svc)
	foreign := func(a netip.Addr) bool { return !slices.Contains(given, a) }
	if !slices.ContainsFunc(balancer.IngressIPs(svc), foreign) {
		s.ingress = nil
	}
	return s
}

// ingress returns the ingress entries for d. A closed IP has ipMode Proxy, so that kube-proxy
// ignores it. ingress returns the current entries if they already match, or belong to another
// controller.
func ingress(svc *v1.Service, d ipam.Decision) []v1.LoadBalancerIngress {
	current := svc.Status.LoadBalancer.Ingress
	closed := balancer.ClosedIPs(svc, d.Addresses)
	out := make([]v1.LoadBalancerIngress, 0, len(d.Addresses))
	for _, a := range d.Addresses {
		mode := v1.LoadBalancerIPModeVIP
		if slices.Contains(closed, a) && !dropsIPMode(svc, a) {
			mode = v1.LoadBalancerIPModeProxy
		}
		out = append(out, v1.LoadBalancerIngress{IP: a.String(), IPMode: &mode})
	}
	if d.Foreign || sameIngress(current, out) {
		return current
	}
	return out
}

// allocatedCondition returns the Allocated condition for answer. Its transition time changes only when
// its status changes or all IPs are replaced. That time shows how long a Service has had its IPs,
// which decides between two Services that list the same IP. observedGeneration is omitted, because
// it would cost a write for every spec change.
func allocatedCondition(svc *v1.Service, answer balancer.Answer, now time.Time) *metav1.Condition {
	c := metav1.Condition{
		Type:               ConditionAllocated,
		Status:             metav1.ConditionFalse,
		Reason:             string(answer.Reason),
		Message:            answer.Message,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	}
	if answer.Reason.OK() {
		c.Status = metav1.ConditionTrue
	}
	for _, notice := range notices(svc, answer) {
		c.Message = condition.WithNote(c.Message, notice.message)
	}
	c.Message = sanitize.Cut(c.Message, maxMessageBytes) // the confirmed IPs come first, and are never cut
	old := balancer.Allocated(svc)
	kept := c.Status == metav1.ConditionFalse || slices.ContainsFunc(balancer.IngressIPs(svc), func(a netip.Addr) bool {
		return slices.Contains(answer.Addresses, a)
	})
	if old != nil && old.Status == c.Status && kept {
		c.LastTransitionTime = old.LastTransitionTime
	}
	return &c
}

// sameIngress reports whether two ingress lists have equal entries in the same order. A missing
// ipMode counts as VIP: an API server without that field drops it, and we would rewrite the status
// forever. Only the number of ports is compared.
func sameIngress(a, b []v1.LoadBalancerIngress) bool {
	return slices.EqualFunc(a, b, func(x, y v1.LoadBalancerIngress) bool {
		return x.IP == y.IP && x.Hostname == y.Hostname && mode(x) == mode(y) && len(x.Ports) == len(y.Ports)
	})
}

func mode(entry v1.LoadBalancerIngress) v1.LoadBalancerIPMode {
	if entry.IPMode == nil {
		return v1.LoadBalancerIPModeVIP
	}
	return *entry.IPMode
}

// patch returns the status patch that brings svc to the state want, or nil if nothing needs to
// change.
func patch(svc *v1.Service, want status) ([]byte, error) {
	p := balancer.Patch{DropFinalizer: want.dropFinalizer}
	if !sameIngress(svc.Status.LoadBalancer.Ingress, want.ingress) {
		p.SetIngress(want.ingress)
	}
	p.ChangeCondition(balancer.Allocated(svc), want.condition)
	p.ChangeCondition(balancer.Placed(svc), want.placed)
	if want.announced != nil {
		p.ChangeCondition(balancer.Announced(svc), want.announced)
	}
	if want.dropAnnounced {
		p.RemoveCondition(config.ConditionAnnounced)
	}
	return p.For(svc)
}
