package ipam

import (
	"net/netip"
	"slices"
)

// IgnoredRanges lists the addresses on which a service proxy would ignore a Service's source
// ranges. The zero value lists none.
type IgnoredRanges struct {
	Families    []Family     // every address of these families, because the ranges are only in the annotation
	ExternalIPs []netip.Addr // these addresses, because they are in spec.externalIPs; sorted
}

// Contains reports whether the source ranges would be ignored on addr.
func (r IgnoredRanges) Contains(addr netip.Addr) bool {
	_, external := slices.BinarySearchFunc(r.ExternalIPs, addr, netip.Addr.Compare)
	return external || slices.Contains(r.Families, familyOf(addr))
}

// refusal explains why a Service does not get addr, which r contains.
func (r IgnoredRanges) refusal(addr netip.Addr) *refusal {
	if slices.Contains(r.Families, familyOf(addr)) {
		return refuse(SourceRangesIgnored, "no new address is given out: kube-proxy ignores the annotation "+
			"service.beta.kubernetes.io/load-balancer-source-ranges, so only the nftables rules would keep other clients out: move the ranges to spec.loadBalancerSourceRanges")
	}
	return refuse(SourceRangesIgnored, "kube-proxy does not apply loadBalancerSourceRanges to spec.externalIPs, so only the nftables rules would keep other clients out: "+
		"remove the address from spec.externalIPs, and request it with the annotation ccm-baremetal.io/addresses").about(addr)
}

// refuseExposure turns each address that the search has found into a refusal, if it would open the
// Service to clients that its source ranges exclude.
//
// It runs after the search, so that a Service never gets another address than it would without the
// ranges, and so that other Services still avoid an address that it requests.
func (s *search) refuseExposure(r result) result {
	for i, addr := range r.found {
		if !addr.IsValid() || !s.exposes(addr) {
			continue
		}
		r = r.refuse(familyOf(addr), s.s.ignoredRanges.refusal(addr))
		// The refused address may have used up the quota that the other family needs.
		if other := 1 - i; r.refused[other] != nil {
			q := *s
			q.slots[i] = nil
			alone := q.refuseExposure(q.find())
			r.found[other], r.refused[other] = alone.found[other], alone.refused[other]
		}
	}
	return r
}

// exposes reports whether the Service's source ranges would be ignored on addr, unless addr replaces
// an address, or they are already ignored on another address of the family.
func (s *search) exposes(addr netip.Addr) bool {
	ignored, f := s.s.ignoredRanges, familyOf(addr)
	if ignored == nil || !ignored.Contains(addr) {
		return false
	}
	replaces := s.slots[f.index()].keeps() || len(inFamily(f, s.gone)) > 0
	return !replaces && !slices.ContainsFunc(inFamily(f, s.s.assigned), ignored.Contains)
}
