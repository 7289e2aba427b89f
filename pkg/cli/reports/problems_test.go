package reports

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestProblemsShowWhereTheAddressesAre(t *testing.T) {
	now := time.Date(2026, 1, 31, 3, 0, 0, 0, time.UTC)
	for want, c := range map[string]struct {
		cause    plan.Cause
		ago      time.Duration
		verdicts []plan.Verdict
	}{
		"n1: machine silent since 02:59:00; its 2 addresses are on n2 and n3":                       {plan.CauseMachineSilent, time.Minute, []plan.Verdict{{Owner: "n3"}, {Owner: "n2"}}},
		"n1: machine silent since 02:59:00; of its 2 addresses no node announces 1, and 1 is on n2": {plan.CauseMachineSilent, time.Minute, []plan.Verdict{{}, {Owner: "n2"}}},
		"n1: machine silent since 2026-01-30 23:00:00; no node announces its 1 address":             {plan.CauseMachineSilent, 4 * time.Hour, []plan.Verdict{{}}},
		"n1: announcer stopped since 03:00:00; the node keeps 1 address (stand-in: n2)":             {plan.CauseAnnouncerStopped, 0, []plan.Verdict{{Owner: "n1", StandIn: "n2"}}},
		"n1: machine silent since 03:00:00; no node announces its 1 address":                        {plan.CauseMachineSilent, -time.Hour, []plan.Verdict{{}}},
		"": {plan.CauseAnnouncerStopped, 2 * removedThreshold, nil},
	} {
		o := debugapi.Outage{Node: "n1", Cause: c.cause, Since: now.Add(-c.ago)}
		for i := range c.verdicts {
			c.verdicts[i].Address = netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
			o.Addresses = append(o.Addresses, c.verdicts[i].Address)
		}
		p := debugapi.Plan{Verdicts: c.verdicts, Outages: []debugapi.Outage{o}, World: plan.Snapshot{Nodes: []plan.Node{{Name: "n1", Ready: true}}}}
		got := ""
		for _, problem := range FromPlan(p).Problems(now) {
			got += problem.Text
		}
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestMergeNamesASharedProblemOnce(t *testing.T) {
	denied := func(resource string) string {
		return "(" + resource + ` is forbidden: User "system:serviceaccount:lb:announcer" cannot list resource "` + resource + `" in API group "" at the cluster scope)`
	}
	f := Set{Summaries: map[string]debugapi.Summary{
		"n1": {Waiting: "waiting for Services " + denied("services") + ", Nodes " + denied("nodes")},
		"n2": {Waiting: "waiting for a configuration"},
		"n3": {Waiting: "waiting for Nodes " + denied("nodes") + ", Services " + denied("services")},
	}}
	got := Merge(f.Problems(time.Now()))
	const want = "n1 and n3: the announcer runs, but has not synced: its service account has no permission to read nodes and services"
	if len(got) != 2 || got[0].Text != want || got[1].Node != "n2" {
		t.Errorf("got %+v", got)
	}
}
