package detector

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestAbsenceOfASilentHost(t *testing.T) {
	for _, n := range []int{2, 3, 12} {
		inLAN(t, n, func(l *simLAN) {
			l.hosts[0].off = true
			cut := *l.hosts[1].now
			l.run(time.Second)
			l.lose(l.hosts[0])
			l.run(3 * time.Second)
			for _, h := range l.hosts[1:] {
				got := h.view().Absent
				if len(got) != 1 || got[0].Cause != plan.CauseMachineSilent || got[0].Since.Sub(cut).Abs() > time.Second {
					t.Errorf("%s of %d: %v, and the power went at %v", h.name, n, got, cut)
				}
			}
		})
	}
}

func TestAbsenceOfAnAnnouncer(t *testing.T) {
	r := newRig("a")
	r.joinAll("b", "c", "d")
	r.state("b", metadata{instanceID: 1, seq: 1, leaving: true})
	r.sleep(2 * grace)
	r.lose("c")
	got := r.view().Absent
	if len(got) != 2 || got[0].Cause != plan.CauseAnnouncerStopped || got[1] != (plan.Absence{Name: "c", Cause: plan.CauseAnnouncerLost, Since: *r.now}) {
		t.Errorf("%v", got)
	}
	r.state("d", metadata{instanceID: 1, seq: 1, draining: true, terminating: true})
	if d := r.member(t, "d"); !d.Ending {
		t.Errorf("%+v", d)
	}
}

// Gossip drops a member some time after its good-bye, and the journal does not wait for that.
func TestAbsenceBeginsWithTheGoodBye(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	r.sleep(time.Hour)
	r.state("b", metadata{instanceID: 1, seq: 1, leaving: true})
	want := plan.Absence{Name: "b", Cause: plan.CauseAnnouncerStopped, Since: *r.now}
	if got := r.view().Absent; len(got) != 1 || got[0] != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The member that ends a hold may not be the member that takes over the IPs.
func TestAbsenceHasTheSameCauseOnAllMembers(t *testing.T) {
	for why, want := range map[ReleaseReason]plan.Cause{NotForwarding: plan.CauseNotForwarding, StandInUnheard: plan.CauseStandInEnded} {
		inLAN(t, 4, func(l *simLAN) {
			l.hosts[0].stopped = true
			l.run(time.Second)
			l.lose(l.hosts[0])
			l.act(l.hosts[1], l.hosts[1].do(Release{Name: "A", Reason: why}))
			l.run(time.Second)
			for _, h := range l.hosts[1:] {
				if got := h.view().Absent; len(got) != 1 || got[0].Cause != want {
					t.Errorf("%s, on %s: %v", why, h.name, got)
				}
			}
		})
	}
}
