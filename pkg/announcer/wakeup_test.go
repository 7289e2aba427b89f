package announcer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Nothing triggers a pass when the settling ends, so the loop needs its own timer.
func TestLoopEndsItsSettlingInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.source.change(func(s *plan.Snapshot) { s.Arrival.Preceded, s.Config.Membership.Settle = true, 7*time.Second })
		r.start(t)
		defer r.finish()
		for _, step := range []struct {
			after    time.Duration
			settling bool
		}{{7*time.Second - 1, true}, {1, false}} {
			sleep(step.after)
			synctest.Wait()
			if published := r.lastPublished(); published.Settling != step.settling || published.Established == step.settling {
				t.Errorf("it says %+v, want settling %t", published, step.settling)
			}
		}
	})
}
