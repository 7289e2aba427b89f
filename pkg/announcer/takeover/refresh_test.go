package takeover

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestSignsOfAPartitionShortenTheRefreshInterval(t *testing.T) {
	type changes = []func(*step)
	absent := func(cause plan.Cause) func(*step) {
		return func(s *step) { s.Snapshot.Absent = []plan.Absence{{Name: "n3", Cause: cause, Since: s.now}} }
	}
	lost, stopped := absent(plan.CauseMachineSilent), absent(plan.CauseAnnouncerStopped)
	alone := func(s *step) { s.Snapshot.Members = s.Snapshot.Members[:1] }
	starts := func(s *step) { s.started = s.now }
	linkDown := func(s *step) { s.Snapshot.Members[1].Links[0].Up = false }
	failover := func(s *step) { s.Changes = []plan.Change{{Cause: plan.LinkDown}} }
	const untilExpiry, always = hintTimeout + 2*quickRefreshInterval, time.Hour
	for name, c := range map[string]struct {
		changes changes
		want    time.Duration // how long the interval stays short
	}{
		"a member is lost":                      {changes{lost}, untilExpiry},
		"a member stops":                        {changes{stopped}, 0},
		"the last other member stops":           {changes{stopped, alone}, untilExpiry},
		"members are missing at the start":      {changes{starts, alone}, untilExpiry},
		"an interface fails with an address":    {changes{linkDown, failover}, untilExpiry},
		"an interface fails without an address": {changes{linkDown}, 0},
		"the interface is back":                 {changes{failover}, 0},
		"no neighbour is reachable":             {changes{func(s *step) { s.Snapshot.Links[0].NoNeighbour = true }}, always},
		"no neighbour reaches this node":        {changes{func(s *step) { s.Snapshot.Links[0].Unheard = true }}, always},
	} {
		s := addressAfter(t, "0s: 192.0.2.10 appears with home n1\n1h: nothing happens").step
		for _, change := range c.changes {
			change(s)
		}
		began := s.now
		for s.now.Sub(began) < always && s.refresh.step(s) == quickRefreshInterval {
			s.now, s.Changes = s.now.Add(quickRefreshInterval), nil
		}
		if got := s.now.Sub(began); got != c.want {
			t.Errorf("%s: the interval is short for %s, want %s", name, got, c.want)
		}
	}
}
