package inspect

import (
	"context"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A SubnetSource is a Cluster that can also ask announcers.
type SubnetSource interface {
	// Subnets returns those of the nodes' links, none if no announcer tells them.
	Subnets(ctx context.Context) []netip.Prefix
}

// subnetWarnings says what is in no node's subnet. If the subnets are not known,
// it goes by what announcers have written about the addresses in use.
func (j judge) subnetWarnings(c config.Config) []config.Error {
	if len(j.subnets) > 0 {
		return config.SubnetWarnings(c, j.subnets)
	}
	var found []string
	for _, svc := range j.survey.Services {
		announced := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced)
		if announced == nil {
			continue
		}
		for address, report := range config.ParseOwnerReports(announced.Message) {
			if pool, ok := c.PoolOf(address); ok && report.NoSubnet && c.ChoosesLinkBySubnet(pool.Name) {
				found = append(found, address.String()+" ("+svc.Namespace+"/"+svc.Name+")")
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	slices.Sort(found)
	return []config.Error{{Path: "pools", Message: "have addresses in no candidate's subnet, and clients need a route to them: " + firstOf(found)}}
}
