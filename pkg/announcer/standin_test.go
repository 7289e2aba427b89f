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

func TestRestartWithStandInsHandsNothingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		r.o.KeepsAddresses = func() bool { return true }
		r.end()
		sleep(standInGrace - 1)
		if published := r.lastPublished(); !published.Restarting || published.Draining {
			t.Errorf("published %+v", published)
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
		r.source.change(func(s *plan.Snapshot) { s.Members[0].Passive, s.Members[0].Away = false, true })
		r.start(t)
		defer r.finish()
		wantAnswering(t, r, mine)
		if changes := r.observed(); len(changes) > 0 || slices.ContainsFunc(r.speaker.Answering(), func(a plan.Announcement) bool { return a.First }) {
			t.Errorf("changes %v, announcements %+v", changes, r.speaker.Answering())
		}
	})
}

func TestMembershipLearnsWhomThisNodeBacksUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		if got := r.lastPublished().BackupFor; len(got) != 1 || !got["n2"] {
			t.Errorf("backs up %v, want n2", got)
		}
	})
}

// A member that was cut off may have announced the address while its owner was stalled.
func TestStandInAnnouncesAfterARejoin(t *testing.T) {
	for since, silent := range map[time.Duration]bool{time.Second: false, longAfterAMove: true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, theirs)
			r.source.change(func(s *plan.Snapshot) {
				s.Members[1].Links = []plan.Link{{Name: "eth0", MAC: "02:00:00:00:00:02", Up: true, NodeIP: true, Default: true}}
			})
			r.start(t)
			defer r.finish()
			sleep(longAfterAMove)
			r.source.change(func(s *plan.Snapshot) { s.Returns++ })
			r.triggerAndWait()
			sleep(since)
			r.source.change(func(s *plan.Snapshot) { s.Members[1].Away, s.Members[2].Away = true, true })
			r.triggerAndWait()
			if got := r.speaker.Answering(); len(got) != 1 || got[0].OwnerMACs == nil || got[0].Known != silent {
				t.Errorf("%s after a rejoin: %+v, want a stand-in with Known %t", since, got, silent)
			}
		})
	}
}
