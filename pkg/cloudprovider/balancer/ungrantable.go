package balancer

import (
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Ungrantable returns the current IPs of each Service whose explicit request c would not grant
// again. Such a Service works until it is recreated, and then waits for some or all of its IPs.
//
// It deletes and recreates each such Service on a new Balancer, while all others keep their IPs. The
// decision for the existing Service would miss rules that apply only to new allocations, such as a
// draining pool.
func (s Snapshot) Ungrantable(c config.Config, now time.Time) map[ipam.Key][]netip.Addr {
	out := map[ipam.Key][]netip.Addr{}
	b := s.balancer(c)
	served := b.served(s.Services)
	for _, svc := range s.Services {
		has := served[KeyOf(svc)]
		if len(has) == 0 || !b.hasExplicitRequest(svc) {
			continue
		}
		answer := b.recreate(svc, now)
		granted := answer.Reason.OK() && answer.Unmet == ""
		if granted && slices.Equal(answer.Addresses, has) {
			continue // nothing to undo
		}
		b.alloc.Undo(b.request(svc), now)
		// An unmet request alone is no loss: PreferDualStack may never have had a second family.
		if !granted && isFewer(answer.Addresses, has) {
			out[KeyOf(svc)] = has
		}
	}
	return out
}

// hasExplicitRequest reports whether svc requests addresses, pools or a number of addresses, or has
// an invalid request.
func (b *Balancer) hasExplicitRequest(svc *v1.Service) bool {
	r := b.request(svc)
	return len(r.Addresses)+len(r.Pools)+r.Count > 0 || r.Invalid != ""
}

// recreate frees the IPs of svc, and returns the decision for a new Service with the same spec.
// It omits the source ranges, because no configuration can lift a refusal that they cause.
func (b *Balancer) recreate(svc *v1.Service, now time.Time) Answer {
	recreated := *svc
	recreated.Status = v1.ServiceStatus{}
	recreated.Spec.LoadBalancerSourceRanges = []string{"0.0.0.0/0"} // overrides the annotation too
	b.Release(KeyOf(svc), now)
	answer, _ := b.Decide(&recreated, now) // fails only before Restore
	return answer
}

// isFewer reports whether got has fewer IPs than had, in either family.
func isFewer(got, had []netip.Addr) bool {
	countIPv4 := func(ips []netip.Addr) int { return len(slices.DeleteFunc(slices.Clone(ips), netip.Addr.Is6)) }
	got4, had4 := countIPv4(got), countIPv4(had)
	return got4 < had4 || len(got)-got4 < len(had)-had4
}
