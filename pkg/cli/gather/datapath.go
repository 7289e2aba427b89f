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
			out.NeededFor = append(out.NeededFor, "gateways")
		}
		if slices.ContainsFunc(s.Services, func(svc plan.Service) bool { return svc.Egress }) {
			out.NeededFor = append(out.NeededFor, "egress")
		}
	}
	if p.Datapath == nil {
		return out
	}
	out.On, out.Error = true, p.Datapath.Error
	for _, g := range p.Datapath.Gateways {
		if g.Unnumbered && g.Address.Is4() {
			out.Unnumbered = append(out.Unnumbered, g.Link)
		}
	}
	return out
}
