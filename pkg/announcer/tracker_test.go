package announcer

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestGainIsReportedOnceWhenASpeakerAnswers(t *testing.T) {
	address := netip.MustParseAddr(mine)
	won, lost := plan.Change{Address: address, From: "n2", To: "n1"}, plan.Change{Address: address, From: "n1", To: "n2"}
	tr := newTracker()
	for i, step := range []struct {
		changes      []plan.Change
		answers      bool
		gained, lost int
	}{
		{[]plan.Change{won}, false, 0, 0},
		{nil, true, 1, 0},
		{nil, true, 0, 0},
		{[]plan.Change{lost}, false, 0, 1},
		{[]plan.Change{won}, false, 0, 0},
		{[]plan.Change{lost}, false, 0, 0}, // it never answered
		{nil, true, 0, 0},
	} {
		lost := tr.noteChanges(Pass{Snapshot: plan.Snapshot{Node: "n1"}, Changes: step.changes})
		gained := tr.confirm(func() map[netip.Addr]bool { return map[netip.Addr]bool{address: step.answers} })
		if len(gained) != step.gained || len(lost) != step.lost {
			t.Errorf("step %d: gained %v, lost %v", i, gained, lost)
		}
	}
}

// No kick comes when the settling is over.
func TestLoopEndsItsSettlingInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.world.change(func(s *plan.Snapshot) { s.Arrival.Preceded, s.Config.Membership.Settle = true, 7*time.Second })
		r.start(t)
		defer r.finish()
		for _, step := range []struct {
			after    time.Duration
			settling bool
		}{{7*time.Second - 1, true}, {1, false}} {
			sleep(step.after)
			synctest.Wait()
			if said := r.lastSaid(); said.Settling != step.settling || said.Established == step.settling {
				t.Errorf("it says %+v, want settling %t", said, step.settling)
			}
		}
	})
}
