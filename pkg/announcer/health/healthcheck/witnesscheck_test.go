package healthcheck

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestWitnessCheckReports(t *testing.T) {
	web := Target{To: netip.MustParseAddrPort("192.0.2.100:80")}
	mail := Target{To: netip.MustParseAddrPort("192.0.2.101:25")}
	for name, test := range map[string]struct {
		web, mail, control         PortResult // Silent unless given
		onHost, paused, rankedDown bool
		want                       plan.ReportKind
	}{
		"only others answer":        {control: Open, want: plan.ReportAccused},
		"nobody answers":            {},
		"others refuse":             {control: Closed},
		"one Service answers":       {mail: Open, control: Open},
		"a pod refuses":             {web: Closed, control: Open},
		"the firewall refuses":      {web: Rejected, control: Open, want: plan.ReportAccused},
		"a pod on the host refuses": {web: Rejected, control: Open, onHost: true},
		"the machine is paused":     {control: Open, paused: true},
		"it is repaired":            {web: Open, mail: Open, control: Open, rankedDown: true, want: plan.ReportCleared},
		"it is partly repaired":     {mail: Open, control: Open, rankedDown: true},
		"nothing shows a repair":    {rankedDown: true},
	} {
		var w WitnessCheck
		w.Update(Suspect{
			Name: "a", RankedDown: test.rankedDown, OnHost: map[netip.Addr]bool{web.To.Addr(): test.onHost},
			Targets: []Target{web, mail}, Controls: []Control{{web, "b"}, {mail, "b"}},
		})
		now := time.Unix(0, 0)
		for i := range failureThreshold {
			if r, _ := w.Report(); r.Kind == plan.ReportAccused {
				t.Errorf("%s: it accuses after %d trials", name, i)
			}
			now = now.Add(maxBaselineInterval)
			trial, _ := w.Next(now)
			targets := slices.Repeat([]PortResult{test.web, test.mail}, len(trial.Targets)/2)
			controls := slices.Repeat([]PortResult{test.control}, len(trial.Controls))
			w.Record(now, trial, slices.Concat(targets, controls), !test.paused)
		}
		if r, _ := w.Report(); r.Kind != test.want {
			t.Errorf("%s: got %+v, want %q", name, r, test.want)
		}
	}
}
