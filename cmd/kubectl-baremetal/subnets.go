package main

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Subnets implements inspect.SubnetSource. It hides errors, because check-config
// has to work without the right to port-forward.
func (c *cluster) Subnets(ctx context.Context) []netip.Prefix {
	a, err := c.announcers(ctx)
	if err != nil {
		return nil
	}
	p, err := a.plan(ctx, "")
	if err != nil {
		return nil
	}
	return subnetsOf(p)
}

// subnetsOf returns those of all live members, none until each has told its links.
func subnetsOf(p debugpage.Plan) []netip.Prefix {
	if slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Links == nil && m.Name != p.World.Node }) {
		return nil
	}
	return plan.Subnets(append([]plan.Member{{Links: p.World.Links}}, p.World.Members...))
}

// outsideSubnets names the pools with addresses in no live member's subnet.
func outsideSubnets(p debugpage.Plan) diagnose.Known[[]string] {
	subnets := subnetsOf(p)
	if len(subnets) == 0 {
		return diagnose.Known[[]string]{Why: "it does not know the links of all members"}
	}
	c, _, err := config.LoadAccepted([]byte(p.Document))
	var pools []string
	for _, w := range config.SubnetWarnings(c, subnets) {
		pools = append(pools, w.Error())
	}
	return known(pools, err)
}
