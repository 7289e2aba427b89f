package balancer

import (
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Traces lists everything that ccm-baremetal has left on a Service, for cleanup.
type Traces struct {
	Conditions []string     // the types of the controller's and announcers' conditions
	Finalizer  bool         // our Service has a leftover upstream finalizer; see IsForeign
	Given      []netip.Addr // ingress IPs that the Allocated condition confirms
	Foreign    []netip.Addr // other ingress IPs, if the Service has one of our conditions

	svc *v1.Service
}

// TracesOn returns the conditions, finalizer and IPs that a cleanup could remove from svc. A
// Service counts as ours only if it has one of our conditions or, for the finalizer, our
// loadBalancerClass. So Services of other load balancers are not touched.
func TracesOn(svc *v1.Service, rules config.Services) Traces {
	t := Traces{svc: svc}
	for _, c := range svc.Status.Conditions {
		if strings.HasPrefix(c.Type, Prefix) {
			t.Conditions = append(t.Conditions, c.Type)
		}
	}
	class := svc.Spec.LoadBalancerClass
	ours := len(t.Conditions) > 0 || class != nil && *class == rules.LoadBalancerClass
	t.Finalizer = ours && HasFinalizer(svc) && !IsForeign(Allocated(svc))
	if len(t.Conditions) == 0 {
		return t
	}
	for _, a := range IngressIPs(svc) {
		if Confirms(svc, a) {
			t.Given = append(t.Given, a)
		} else {
			t.Foreign = append(t.Foreign, a)
		}
	}
	return t
}

// Confirms reports whether the Allocated condition of svc is True and lists a. Announcers apply the
// same check before they announce an IP.
func Confirms(svc *v1.Service, a netip.Addr) bool {
	return slices.Contains(ConfirmedBy(Allocated(svc)), a)
}

// Service returns the Service, which must not be modified.
func (t Traces) Service() *v1.Service { return t.svc }

// Any reports whether there is a condition or finalizer to remove.
func (t Traces) Any() bool { return len(t.Conditions) > 0 || t.Finalizer }

// Removal returns a strategic merge patch for the status subresource that removes our conditions
// and the leftover finalizer. If release is set, it also removes the IPs that we allocated. The
// patch fails with a conflict if the Service has changed since it was read.
func (t Traces) Removal(release bool) ([]byte, error) {
	p := Patch{DropFinalizer: t.Finalizer}
	for _, name := range t.Conditions {
		p.RemoveCondition(name)
	}
	if release && len(t.Given) > 0 {
		p.SetIngress(slices.DeleteFunc(slices.Clone(t.svc.Status.LoadBalancer.Ingress), func(entry v1.LoadBalancerIngress) bool {
			a, err := netip.ParseAddr(entry.IP)
			return err == nil && slices.Contains(t.Given, a.Unmap())
		}))
	}
	return p.For(t.svc)
}
