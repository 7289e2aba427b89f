package gather

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// addFindings adds to a view what may leave the node's links dark.
func addFindings(v *diagnose.View, p debugpage.Plan) {
	v.Unaddressed, v.Detours = map[string]bool{}, detours(p)
	v.HeldLong, v.WereHeldLong = heldLong(p, time.Now())
	for _, l := range p.Host {
		if l.NoIPv4 {
			v.Unaddressed[l.Name] = false
		}
	}
	for _, l := range p.World.Links {
		where := v.Node + " (" + l.Name + ")"
		if l.DropsIPv4 {
			v.Unaddressed[l.Name] = true
		}
		if l.Unheard {
			v.Unheard = append(v.Unheard, where)
		}
		if l.NoStandIn {
			v.NoStandIn = append(v.NoStandIn, where)
		}
	}
}

// detours names the links on which a node announces addresses while its default route is
// elsewhere, and no gateway takes the replies.
func detours(p debugpage.Plan) []string {
	if !slices.ContainsFunc(p.World.Links, func(l plan.Link) bool { return l.Default }) {
		return nil
	}
	gateways := gatewaysByLink(p)
	var out []string
	for _, a := range p.Answering {
		for _, l := range a.Links {
			sameFamily := func(g netip.Addr) bool { return g.Is4() == a.Address.Is4() }
			if a.Owns() && !l.Default && !slices.ContainsFunc(gateways[l.Name], sameFamily) {
				out = append(out, l.Name)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// gatewaysByLink returns those of the advertisements, by the name of the node's link.
func gatewaysByLink(p debugpage.Plan) map[string][]netip.Addr {
	c, _, _ := config.LoadAccepted([]byte(p.Document)) // other checks report a faulty one
	out := map[string][]netip.Addr{}
	for _, ad := range c.Advertisements {
		if ad.Layer2 == nil {
			continue
		}
		for _, g := range ad.Layer2.Gateways {
			if l, ok := plan.GatewayLink(p.World.Links, *ad.Layer2, g.Address); ok {
				out[l.Name] = append(out[l.Name], g.Address)
			}
		}
	}
	return out
}

// heldLong returns the owners whose stand-in has lasted long by now, and those that lost their
// addresses within the last hour because a long one ran out.
func heldLong(p debugpage.Plan, now time.Time) (lasting, ended []string) {
	s, err := p.Snapshot()
	if err != nil || s.Config.Membership.StandIn <= diagnose.LongStandIn {
		return nil, nil
	}
	standsIn := plan.StandsInFor(p.Verdicts, s.Node)
	for _, o := range p.Outages {
		if standsIn[o.Node] > 0 && now.Sub(o.Since) > diagnose.LongStandIn {
			lasting = append(lasting, o.Node)
		}
	}
	// A stand-in that is not heard ends at once, with the same cause.
	unheard := slices.ContainsFunc(s.Members, func(m plan.Member) bool {
		return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return l.NoStandIn })
	})
	for _, m := range p.Moves {
		if m.Why == plan.CauseStandInEnded && now.Sub(m.Time) < time.Hour && !unheard {
			ended = append(ended, m.From)
		}
	}
	return lasting, ended
}

// outsideSubnets names the pools with addresses in no live member's subnet.
func outsideSubnets(p debugpage.Plan) diagnose.Known[[]string] {
	subnets := cluster.SubnetsOf(p)
	if len(subnets) == 0 {
		return diagnose.Known[[]string]{Why: "it does not know the links of all members"}
	}
	c, _, err := config.LoadAccepted([]byte(p.Document))
	var pools []string
	for _, w := range config.SubnetWarnings(c, subnets) {
		pools = append(pools, w.Error())
	}
	if len(pools) > 0 {
		pools = append(pools, "the nodes are in "+printable.Few(subnetNames(subnets)))
	}
	return known(pools, err)
}

// subnetNames returns each subnet once, without the link-local ones.
func subnetNames(subnets []netip.Prefix) (names []string) {
	for _, p := range subnets {
		if !p.Addr().IsLinkLocalUnicast() {
			names = append(names, p.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
