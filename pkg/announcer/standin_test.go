package announcer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestMachineThatStaysHandsNothingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		r.o.Stays = func() bool { return true }
		r.end()
		time.Sleep(standInWithin - 1)
		if said := r.lastSaid(); !said.Restarting || said.Draining {
			t.Errorf("published %+v", said)
		}
		wantAnswering(t, r, mine+" (yielding)")
		if err := <-r.done; err != nil {
			t.Fatal(err)
		}
		wantAnswering(t, r, "")
	})
}

func TestResumingIsNoMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.world.change(func(s *plan.Snapshot) { s.Members[0].Passive, s.Members[0].Away = false, true })
		r.start(t)
		defer r.finish()
		wantAnswering(t, r, mine)
		if changes := r.observed(); len(changes) > 0 || slices.ContainsFunc(r.wire.Answering(), func(a plan.Announcement) bool { return a.First }) {
			t.Errorf("changes %v, announcements %+v", changes, r.wire.Answering())
		}
	})
}

func TestMembershipLearnsWhomThisNodeBacksUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		if got := r.lastSaid().BackupFor; len(got) != 1 || !got["n2"] {
			t.Errorf("backs up %v, want n2", got)
		}
	})
}
