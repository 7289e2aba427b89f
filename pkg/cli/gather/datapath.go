package gather

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// datapathOf returns what doctor needs to know of a node's table.
func datapathOf(p debugpage.Plan) diagnose.Datapath {
	var out diagnose.Datapath
	if s, err := p.Snapshot(); err == nil {
		if slices.ContainsFunc(s.Config.Advertisements, func(a config.Advertisement) bool { return a.Layer2 != nil && len(a.Layer2.Gateways) > 0 }) {
			out.NeededFor = append(out.NeededFor, string(debugpage.PartGateways))
		}
		if slices.ContainsFunc(s.Services, func(svc plan.Service) bool { return svc.Egress }) {
			out.NeededFor = append(out.NeededFor, string(debugpage.PartEgress))
		}
	}
	if p.Datapath == nil {
		return out
	}
	out.On, out.Error, out.Resets, out.LeftOut = true, p.Datapath.Error, p.Datapath.Resets, map[string][]string{}
	out.AvoidsDeadNodes = p.Datapath.AvoidsDeadNodes
	for _, l := range p.Datapath.LeftOut {
		out.LeftOut[l.Cause] = append(out.LeftOut[l.Cause], string(l.Part))
	}
	for _, g := range p.Datapath.Gateways {
		if g.Unnumbered && g.Address.Is4() {
			out.Unnumbered = append(out.Unnumbered, g.Link)
		}
	}
	return out
}
