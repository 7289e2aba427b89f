package poolcheck

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// OnOtherInterfaces warns about each pool that lies in the subnet of one interface, but that layer
// 2 announces only on other interfaces. ARP and NDP requests from that subnet then get no reply.
func OnOtherInterfaces(c config.Config, members []plan.Member) (warnings []Warning) {
	var links []plan.Link
	for i := range members {
		links = append(links, members[i].Links...)
	}
	for i, pool := range c.Pools {
		ads := slices.DeleteFunc(slices.Clone(c.Advertisements), func(ad config.Advertisement) bool {
			return ad.Layer2 == nil || !ad.CoversPool(pool.Name)
		})
		if len(ads) == 0 {
			continue
		}
		for _, r := range pool.Ranges {
			subnetLink, subnet, found := linkOf(r, links)
			reached := slices.ContainsFunc(ads, func(ad config.Advertisement) bool {
				meantForPool := len(ad.Pools) > 0 || len(c.Pools) == 1
				return mayReach(*ad.Layer2, r, links, meantForPool)
			})
			if found && !reached {
				warnings = append(warnings, newWarning(i, pool,
					fmt.Sprintf("lies in %s, the subnet of %s, but is announced only on %s, so hosts in that subnet cannot reach it", subnet, subnetLink, namedInterfaces(ads)),
					fmt.Sprintf("give it an advertisement of its own, {pools: [%s], layer2: {}}, and list the pools of the other advertisements", pool.Name)))
				break
			}
		}
	}
	return warnings
}

// mayReach reports whether ad may announce the range r on the LAN whose subnet contains r.
// Interfaces without a subnet may be on any LAN, so for them it returns meantForPool: whether ad
// was written for this particular pool.
func mayReach(ad config.Layer2, r netipx.IPRange, links []plan.Link, meantForPool bool) bool {
	if len(ad.Interfaces) == 0 {
		return true
	}
	named := slices.DeleteFunc(slices.Clone(links), func(l plan.Link) bool { return !l.Matches(ad.Interfaces) })
	var subnets []netip.Prefix
	for _, l := range named {
		subnets = append(subnets, l.Prefixes...)
	}
	for _, g := range ad.Gateways {
		subnets = append(subnets, g.Subnet)
	}
	subnets = slices.DeleteFunc(subnets, func(p netip.Prefix) bool { return !preview.IsLAN(p) || p.Addr().Is4() != r.From().Is4() })
	if len(subnets) == 0 {
		return meantForPool
	}
	return slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return r.Overlaps(netipx.RangeOfPrefix(p)) })
}

// linkOf returns the first interface with a subnet that overlaps r, and that subnet.
func linkOf(r netipx.IPRange, links []plan.Link) (name string, subnet netip.Prefix, found bool) {
	for _, l := range links {
		for _, p := range l.Prefixes {
			if preview.IsLAN(p) && r.Overlaps(netipx.RangeOfPrefix(p)) {
				return l.Name, p.Masked(), true
			}
		}
	}
	return "", netip.Prefix{}, false
}

func namedInterfaces(ads []config.Advertisement) string {
	var names []string
	for _, ad := range ads {
		names = append(names, ad.Layer2.Interfaces...)
	}
	slices.Sort(names)
	return output.ShortList(slices.Compact(names))
}
