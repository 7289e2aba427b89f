package config

import (
	"fmt"
	"net/netip"

	"go4.org/netipx"
)

// ChoosesLinkBySubnet tells whether a pool has layer 2 advertisements, and none of
// them names links.
func (c Config) ChoosesLinkBySubnet(pool string) bool {
	found := false
	for _, ad := range c.Advertisements {
		if ad.Layer2 == nil || !ad.covers(pool) {
			continue
		}
		if len(ad.Layer2.Interfaces) > 0 {
			return false
		}
		found = true
	}
	return found
}

// SubnetWarnings names the pools with addresses that would be announced on the
// link of a default route, because none of the nodes' subnets holds them.
func SubnetWarnings(c Config, subnets []netip.Prefix) []Error {
	var b netipx.IPSetBuilder
	for _, p := range subnets {
		b.AddPrefix(p)
	}
	set, _ := b.IPSet() // an invalid prefix is left out: it holds nothing
	covered := set.Ranges()
	var out []Error
	for i, p := range c.Pools {
		for _, r := range p.Ranges {
			if first, found := outside(covered, r); found && !p.AnnouncedByOthers && c.ChoosesLinkBySubnet(p.Name) {
				out = append(out, Error{Path: fmt.Sprintf("pools[%d] (%s)", i, p.Name), Message: fmt.Sprintf(
					"has addresses in no node's subnet, such as %s, so clients need a route to them", first)})
				break
			}
		}
	}
	return out
}
