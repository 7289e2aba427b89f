package migrate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// fitRoutes turns off aggregation in each advertisement whose aggregate route would extend beyond a
// pool, and reports that as a loss. MetalLB advertises such routes, but config.Load rejects them.
func (im *importer) fitRoutes(adverts []advertisement) {
	for _, a := range adverts {
		if a.BGP == nil {
			continue
		}
		for _, f := range []struct {
			family config.Family
			length *uint64
			whole  uint64
			key    string
		}{
			{config.IPv4, &a.BGP.AggregationLength, 32, "advertisements[].bgp.aggregationLength"},
			{config.IPv6, &a.BGP.AggregationLengthV6, 128, "advertisements[].bgp.aggregationLengthV6"},
		} {
			for _, p := range im.pools {
				if *f.length == 0 || *f.length == f.whole {
					break
				}
				selected := len(a.Pools) == 0 || slices.Contains(a.Pools, p.Name)
				if !selected || !p.overflows(f.family, int(*f.length)) {
					continue
				}
				r, _ := a.from.sourceOf(f.key)
				r.Message = "a route with this prefix length would extend beyond the pool " + p.sourceName + ", which is not allowed: each address is advertised as a host route instead"
				im.lose(r)
				*f.length = 0
			}
		}
	}
}

// overflows reports whether MetalLB would accept the aggregation length for p and yet advertise a
// route that extends beyond the pool. MetalLB accepts a length if each of the pool's entries of
// that family contains a whole prefix of that length.
func (p pool) overflows(family config.Family, length int) bool {
	var own []string
	for _, item := range p.Addresses {
		span, err := spanOf(item)
		if err != nil || config.FamilyOf(span.From()) != family {
			continue
		}
		if slices.MinFunc(span.Prefixes(), func(a, b netip.Prefix) int { return a.Bits() - b.Bits() }).Bits() > length {
			return false // MetalLB rejects this length too
		}
		own = append(own, item)
	}
	set := setOf(own)
	return slices.ContainsFunc(set.Prefixes(), func(part netip.Prefix) bool {
		route, err := part.Addr().Prefix(length)
		return err == nil && part.Bits() > length && !set.ContainsPrefix(route)
	})
}
