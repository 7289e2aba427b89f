package cluster

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Subnets implements inspect.SubnetSource. It hides errors, because check-config
// has to work without the right to port-forward.
func (c *Cluster) Subnets(ctx context.Context) []netip.Prefix {
	a, err := c.Announcers(ctx)
	if err != nil {
		return nil
	}
	p, err := a.Plan(ctx, "")
	if err != nil {
		return nil
	}
	return SubnetsOf(p)
}

// SubnetsOf returns those of all live members, none until each has told its links.
func SubnetsOf(p debugpage.Plan) []netip.Prefix {
	if slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Links == nil && m.Name != p.World.Node }) {
		return nil
	}
	return plan.Subnets(append([]plan.Member{{Links: p.World.Links}}, p.World.Members...))
}
