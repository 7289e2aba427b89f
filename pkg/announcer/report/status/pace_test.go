package status

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestWarningIsRepeatedWhileTheProblemLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPair(t, func(one, two *writer, see func(plan.Snapshot, time.Duration)) {
			well := testSnapshot(t)
			well.Services = well.Services[:1]
			for _, s := range []plan.Snapshot{unannouncedSnapshot(t), well} {
				see(s, 100*time.Minute)
				if got := slices.Concat(one.warnings, two.warnings); !slices.Equal(got, slices.Repeat([]string{"web/s101 NoEligibleNode"}, 3)) {
					t.Errorf("warned %q", got)
				}
			}
		})
	})
}

func TestInheritedWarningIsRepeatedBeforeItsEventExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left Condition
		withPair(t, func(one, _ *writer, see func(plan.Snapshot, time.Duration)) {
			see(unannouncedSnapshot(t), time.Minute)
			left = one.o.Observed("web/s101")
		})
		withPair(t, func(one, two *writer, see func(plan.Snapshot, time.Duration)) {
			one.set("web/s101", left)
			see(unannouncedSnapshot(t), 14*time.Minute)
			one.wantWritten(t)
			if got := slices.Concat(one.warnings, two.warnings); !slices.Equal(got, []string{"web/s101 NoEligibleNode"}) {
				t.Errorf("warned %q", got)
			}
		})
	})
}

// The first announcer to sync announces every address until the others have synced too.
func TestStartOfAllAnnouncersWritesNoCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPair(t, func(one, _ *writer, see func(plan.Snapshot, time.Duration)) {
			s := testSnapshot(t)
			s.Services = s.Services[2:3]
			one.set("web/s103", Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.103 from n2, eth0"})
			s.Members[1].Passive = true
			see(s, 8*time.Second)
			s.Members[1].Passive = false
			see(s, time.Minute)
			one.wantWritten(t)
		})
	})
}
