package announcer

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func (r *rig) setLink(up, recovering bool) {
	r.source.change(func(s *plan.Snapshot) {
		s.Links = []plan.Link{{Name: "eth0", Index: 2, Up: up, Recovering: recovering, NodeIP: true, Default: true}}
		s.Members[0].Links = s.Links
	})
	r.triggerAndWait()
}

// n2 takes the address, and then starts a handover, during which it ignores probes.
func TestRecoveringLinkDoesNotProbeForWhatAMemberHasTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.setLink(false, false)
		for _, claims := range [][]plan.Announcement{{{Address: netip.MustParseAddr(mine)}}, nil} {
			r.source.change(func(s *plan.Snapshot) {
				s.Members = s.Members[:2]
				s.Members[1].Claims = plan.DigestOf(claims)
				s.Members[1].Links = []plan.Link{{Name: "eth0", Index: 2, Up: true, NodeIP: true, Default: true}}
			})
			if r.setLink(false, true); r.speaker.String() == mine {
				t.Errorf("it claims %s while n2 tells of %d addresses", mine, len(claims))
			}
		}
	})
}

// n2 has taken the address and gossips that, but clients cannot reach it.
func TestRecoveringLinkIsPromotedOnceIfTheOwnerIsUnheard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.setLink(false, false)
		r.source.change(func(s *plan.Snapshot) {
			s.Members = s.Members[:2]
			s.Members[1].Claims = plan.DigestOf([]plan.Announcement{{Address: netip.MustParseAddr(mine)}})
			s.Members[1].Links = []plan.Link{{Name: "eth0", Index: 2, Up: true, NodeIP: true, Default: true, Findings: plan.Findings{Unheard: true}}}
		})
		before := r.source.passes()
		r.setLink(false, true)
		if got := r.speaker.String(); got != mine {
			t.Errorf("it answers for %q, want %s", got, mine)
		}
		if passes := r.source.passes() - before; passes > 3 {
			t.Errorf("that took %d passes, want 3 at most", passes)
		}
	})
}
