package config

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// ChoosesLinkBySubnet reports whether the interface for the named pool's addresses is chosen by
// subnet: the pool has layer 2 advertisements, and none of them lists interfaces.
func (c Config) ChoosesLinkBySubnet(pool string) bool {
	found := false
	for _, ad := range c.Advertisements {
		if ad.Layer2 == nil || !ad.CoversPool(pool) {
			continue
		}
		if len(ad.Layer2.Interfaces) > 0 {
			return false
		}
		found = true
	}
	return found
}

// SubnetWarnings returns a warning for each layer 2 pool with addresses outside all of the nodes'
// subnets, which would be announced on the interface of a default route. It skips pools whose
// advertisements list interfaces.
func SubnetWarnings(c Config, subnets []netip.Prefix) []Error {
	var b netipx.IPSetBuilder
	for _, p := range subnets {
		b.AddPrefix(p)
	}
	set, _ := b.IPSet() // invalid prefixes contain no addresses, and are skipped
	covered := set.Ranges()
	var out []Error
	for i, p := range c.Pools {
		for _, r := range p.Ranges {
			if first, found := outside(covered, r); found && !p.AnnouncedByOthers && c.ChoosesLinkBySubnet(p.Name) {
				out = append(out, Error{Path: poolPath(i, p), Message: fmt.Sprintf(
					"has addresses in no node's subnet, such as %s, so clients need a route to them", first)})
				break
			}
		}
	}
	return out
}

// BGPOnlyWarnings returns a warning for each pool that is announced only by BGP but overlaps one of
// the nodes' subnets. Hosts in that subnet use ARP or NDP instead of the router, and get no
// response.
func BGPOnlyWarnings(c Config, subnets []netip.Prefix) []Error {
	var out []Error
	for i, covered := range c.coverages() {
		p := c.Pools[i]
		if !covered.bgp || covered.layer2 || p.AnnouncedByOthers {
			continue
		}
		if subnet, found := p.overlappedSubnet(subnets); found {
			out = append(out, Error{Path: poolPath(i, p), Message: fmt.Sprintf(
				"has addresses in the nodes' subnet %s, and only BGP announces them, so hosts in that subnet cannot reach them: "+
					"add layer2: {} to its advertisement, or use addresses outside the subnet", subnet)})
		}
	}
	return out
}

// overlappedSubnet returns the first of subnets that overlaps the pool. It ignores single-address
// prefixes, such as a /32 on a loopback interface, which have no other hosts.
func (p Pool) overlappedSubnet(subnets []netip.Prefix) (netip.Prefix, bool) {
	for _, subnet := range subnets {
		if !subnet.IsSingleIP() && slices.ContainsFunc(p.Ranges, netipx.RangeOfPrefix(subnet).Overlaps) {
			return subnet.Masked(), true
		}
	}
	return netip.Prefix{}, false
}
