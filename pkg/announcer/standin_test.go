package announcer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// longAfterAMove is a time after which clients are assumed to have the new owner's MAC.
const longAfterAMove = 20 * time.Second

func TestMachineThatStaysHandsNothingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		r.o.KeepsAddresses = func() bool { return true }
		r.end()
		sleep(standInGrace - 1)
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

// A member that was cut off may have announced the address while its owner was stalled.
func TestStandInAnnouncesAfterARejoin(t *testing.T) {
	for since, silent := range map[time.Duration]bool{time.Second: false, longAfterAMove: true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, theirs)
			r.world.change(func(s *plan.Snapshot) {
				s.Members[1].Links = []plan.Link{{Name: "eth0", MAC: "02:00:00:00:00:02", Up: true, NodeIP: true, Default: true}}
			})
			r.start(t)
			defer r.finish()
			sleep(longAfterAMove)
			r.world.change(func(s *plan.Snapshot) { s.Returns++ })
			r.kickAndWait()
			sleep(since)
			r.world.change(func(s *plan.Snapshot) { s.Members[1].Away, s.Members[2].Away = true, true })
			r.kickAndWait()
			if got := r.wire.Answering(); len(got) != 1 || got[0].OwnerMACs == nil || got[0].Known != silent {
				t.Errorf("%s after a rejoin: %+v, want a stand-in with Known %t", since, got, silent)
			}
		})
	}
}
