package healthcheck

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestPeerCheckReports(t *testing.T) {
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
		"the host is paused":        {control: Open, paused: true},
		"it is repaired":            {web: Open, mail: Open, rankedDown: true, want: plan.ReportCleared},
		"one Service answers again": {mail: Open, control: Open, rankedDown: true, want: plan.ReportCleared},
		"nothing shows a repair":    {rankedDown: true},
	} {
		var w PeerCheck
		w.Update(Suspect{
			Name: "a", HasAnswered: true, RankedDown: test.rankedDown, OnHost: map[netip.Addr]bool{web.To.Addr(): test.onHost},
			Targets: []Target{web, mail}, Controls: []Control{{web, "b"}, {mail, "b"}},
		})
		now := time.Unix(0, 0)
		for i := range failureThreshold {
			if r, _ := w.Report(); r.Kind == plan.ReportAccused {
				t.Errorf("%s: it reports after %d rounds", name, i)
			}
			now = now.Add(maxBaselineInterval)
			round, _ := w.Next(now)
			targets := slices.Repeat([]PortResult{test.web, test.mail}, len(round.Targets)/2)
			controls := slices.Repeat([]PortResult{test.control}, len(round.Controls))
			w.Record(now, round, slices.Concat(targets, controls), !test.paused)
		}
		if r, _ := w.Report(); r.Kind != test.want {
			t.Errorf("%s: got %+v, want %q", name, r, test.want)
		}
	}
}

// peerCheckRig is a PeerCheck with its clock.
type peerCheckRig struct {
	PeerCheck
	now time.Time
}

func newPeerCheckRig(hasAnswered bool) *peerCheckRig {
	w := &peerCheckRig{now: time.Unix(0, 0)}
	w.Update(Suspect{Name: "a", HasAnswered: hasAnswered, Targets: someTargets(1), Controls: []Control{{someTargets(1)[0], "b"}}})
	return w
}

// try runs the next probe round, in which all SYNs through the suspect time out.
func (w *peerCheckRig) try(control PortResult) PeerRound {
	w.now = w.now.Add(maxBaselineInterval)
	round, _ := w.Next(w.now)
	w.Record(w.now, round, append(make([]PortResult, len(round.Targets)), slices.Repeat([]PortResult{control}, len(round.Controls))...), true)
	return round
}

func TestPeerCheckIsQuickOnlyIfTheSuspectAloneHasStoppedAnswering(t *testing.T) {
	for name, test := range map[string]struct {
		stopped, allFailed bool
		want               int
	}{
		"it has stopped answering":  {stopped: true, want: failureThreshold},
		"it has never answered":     {want: slowThreshold},
		"the workload was repaired": {stopped: true, allFailed: true, want: slowThreshold},
	} {
		w := newPeerCheckRig(test.stopped)
		if test.allFailed {
			w.try(Silent)
		}
		rounds := 0
		for ; w.report.Kind != plan.ReportAccused && rounds < 100; rounds++ {
			w.try(Open)
		}
		if rounds != test.want {
			t.Errorf("%s: it reports after %d rounds, want %d", name, rounds, test.want)
		}
	}
}

func TestPeerCheckGivesKubeProxyManyChoices(t *testing.T) {
	if round := newPeerCheckRig(true).try(Open); len(round.Targets) != synsThroughSuspect || len(round.Controls) != synsPerRetry {
		t.Errorf("%d SYNs go through the suspect, and %d through the control", len(round.Targets), len(round.Controls))
	}
}

func TestNewAddressOfASuspectDoesNotWaitForTheBackoff(t *testing.T) {
	w := newPeerCheckRig(false)
	w.try(Silent)
	suspect := w.suspect
	for _, targets := range [][]Target{someTargets(1), someTargets(1, 2)} {
		suspect.Targets = targets
		w.Update(suspect)
		if _, due := w.Next(w.now); due != (len(targets) == 2) {
			t.Errorf("with %d targets, due is %t", len(targets), due)
		}
	}
}
