package inspect

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A SubnetSource is a Cluster that can also ask announcers.
type SubnetSource interface {
	// Subnets returns those of the nodes' links, none if no announcer tells them.
	Subnets(ctx context.Context) []netip.Prefix
}

// subnetWarnings says what is in no node's subnet. If the subnets are not known,
// it goes by what announcers have written about the addresses in use, and by the Nodes.
func (j judge) subnetWarnings(c config.Config) []config.Error {
	if len(j.subnets) > 0 {
		return config.SubnetWarnings(c, j.subnets)
	}
	var found []string
	reported := map[string]bool{} // pools
	for _, svc := range j.survey.Services {
		announced := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced)
		if announced == nil {
			continue
		}
		for address, report := range config.ParseOwnerReports(announced.Message) {
			pool, ok := c.PoolOf(address)
			reported[pool.Name] = true
			if ok && report.NoSubnet && c.ChoosesLinkBySubnet(pool.Name) {
				found = append(found, address.String()+" ("+svc.Namespace+"/"+svc.Name+")")
			}
		}
	}
	warnings := j.farFromNodes(c, reported)
	if len(found) == 0 {
		return warnings
	}
	slices.Sort(found)
	return append(warnings, config.Error{Path: "pools", Message: "have addresses in no candidate's subnet, and clients need a route to them: " + firstOf(found)})
}

// farFromNodes warns of the pools about which no announcer has reported, and that are not in
// the /24 or /64 of a Node's address. A Node does not say how large its subnet is.
func (j judge) farFromNodes(c config.Config, reported map[string]bool) (out []config.Error) {
	var near []netip.Prefix
	for address := range j.survey.Cluster.NodeAddresses {
		bits := 64
		if address.Is4() {
			bits = 24
		}
		near = append(near, netip.PrefixFrom(address, bits).Masked())
	}
	for i, p := range c.Pools {
		isNear := slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool {
			return slices.ContainsFunc(near, func(n netip.Prefix) bool { return r.Overlaps(netipx.RangeOfPrefix(n)) })
		})
		if len(near) > 0 && !isNear && !reported[p.Name] && !p.AnnouncedByOthers && c.ChoosesLinkBySubnet(p.Name) {
			out = append(out, config.Error{Path: fmt.Sprintf("pools[%d] (%s)", i, p.Name), Message: "may be in no node's subnet: no Node has an address in the same /24 or /64; " +
				"kubectl baremetal check-config --cluster knows the nodes' subnets"})
		}
	}
	return out
}
