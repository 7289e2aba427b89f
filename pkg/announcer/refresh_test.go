package announcer

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestRefreshIsQuickAfterAnIsolationHoweverLong(t *testing.T) {
	var r refresh
	began := time.Now()
	for _, step := range []struct {
		at       time.Duration
		isolated bool
		want     time.Duration
	}{
		{0, false, time.Minute},
		{time.Second, true, refreshWhileSplit},
		{time.Minute, true, time.Minute},
		{2 * time.Minute, false, refreshWhileSplit},
		{2*time.Minute + 2*refreshWhileSplit, false, time.Minute},
	} {
		want := make([]plan.Announcement, 1)
		want[0].Layer2.GratuitousRefresh = time.Minute
		r.apply(Pass{Started: began.Add(step.at), Snapshot: plan.Snapshot{Isolated: step.isolated}}, want)
		if got := want[0].Layer2.GratuitousRefresh; got != step.want {
			t.Errorf("after %s it announces every %s, want %s", step.at, got, step.want)
		}
	}
}
