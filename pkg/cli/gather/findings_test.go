package gather

import (
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestGatewayEndsTheDetourOfItsFamily(t *testing.T) {
	for gateways, want := range map[string][]string{
		"":                               {"eth1"},
		`, gateways: ["2001:db8::1/64"]`: {"eth1"},
		", gateways: [192.0.2.1/24]":     nil,
	} {
		p, second := samples.Plan(t), plan.Link{Name: "eth1", Index: 3, Up: true}
		p.Document += "advertisements: [{layer2: {interfaces: [eth1]" + gateways + "}}]\n"
		p.World.Links = append(p.World.Links, second)
		p.Answering = []plan.Announcement{{Address: p.Verdicts[0].Address, Links: []plan.Link{second}}}
		if got := detours(p); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", gateways, got, want)
		}
	}
}

func TestOnlyALongStandInIsReported(t *testing.T) {
	now := time.Now()
	holds := func(long time.Duration) func(*debugpage.Plan) {
		return func(p *debugpage.Plan) {
			p.Verdicts[0].Owner, p.Verdicts[0].StandIn = "n3", p.World.Node
			p.Outages = []debugpage.Outage{{Node: "n3", Since: now.Add(-long)}}
		}
	}
	moved := func(why plan.Cause, ago time.Duration) func(*debugpage.Plan) {
		return func(p *debugpage.Plan) { p.Moves = []debugpage.Move{{From: "n3", Why: why, Time: now.Add(-ago)}} }
	}
	ranOut := moved(plan.CauseStandInEnded, time.Minute)
	for name, test := range map[string]struct {
		edit           func(*debugpage.Plan)
		lasting, ended []string
	}{
		"at rest":       {edit: func(*debugpage.Plan) {}},
		"a restart":     {edit: holds(5 * time.Second)},
		"a slow pull":   {edit: holds(40 * time.Second), lasting: []string{"n3"}},
		"a dead node":   {edit: func(p *debugpage.Plan) { holds(time.Minute)(p); p.Verdicts[0].StandIn = "" }},
		"it ran out":    {edit: ranOut, ended: []string{"n3"}},
		"long ago":      {edit: moved(plan.CauseStandInEnded, 2*time.Hour)},
		"another cause": {edit: moved(plan.CauseMachineSilent, time.Minute)},
		"it was unheard": {edit: func(p *debugpage.Plan) {
			ranOut(p)
			p.World.Members[0].Links = []plan.Link{{Findings: plan.Findings{NoStandIn: true}}}
		}},
		"the remedy": {edit: func(p *debugpage.Plan) { ranOut(p); p.Document += "membership: {standIn: 30s}\n" }},
	} {
		p := samples.Plan(t)
		test.edit(&p)
		if v := view(cluster.PageResult{Plan: p}); !slices.Equal(v.HeldLong, test.lasting) || !slices.Equal(v.WereHeldLong, test.ended) {
			t.Errorf("%s: %v last and %v have ended, want %v and %v", name, v.HeldLong, v.WereHeldLong, test.lasting, test.ended)
		}
	}
}
