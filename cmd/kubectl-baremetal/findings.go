package main

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// addFindings adds to a view what may leave the node's links dark.
func addFindings(v *diagnose.View, p debugpage.Plan) {
	v.Unaddressed, v.Detours = map[string]bool{}, detours(p)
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

// detours names the links on which a node announces addresses while its default route is elsewhere.
func detours(p debugpage.Plan) []string {
	if !slices.ContainsFunc(p.World.Links, func(l plan.Link) bool { return l.Default }) {
		return nil
	}
	var out []string
	for _, a := range p.Answering {
		for _, l := range a.Links {
			if a.Owns() && !l.Default {
				out = append(out, l.Name)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
