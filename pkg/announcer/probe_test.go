package announcer

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// missing returns a snapshot edit that removes the named members and marks all Nodes as Ready, as
// in a partition.
func missing(names ...string) func(*plan.Snapshot) {
	return func(s *plan.Snapshot) {
		s.Nodes = slices.Clone(s.Nodes)
		for i := range s.Nodes {
			s.Nodes[i].Ready = true
		}
		lose(names...)(s)
	}
}

// wantProbesFirst checks whether the speaker's current instruction for address is to probe before
// announcing.
func wantProbesFirst(t *testing.T, r *rig, address string, want bool) {
	t.Helper()
	for _, a := range r.speaker.Answering() {
		if a.Address == netip.MustParseAddr(address) {
			if a.Action.ProbesFirst() != want {
				t.Errorf("%s: asks %t, want %t", address, a.Action.ProbesFirst(), want)
			}
			return
		}
	}
	t.Errorf("%s is not announced", address)
}

func TestMinorityProbesBeforeAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		r.triggerAndWait() // get past the probes at startup
		wantProbesFirst(t, r, mine, false)
		r.source.change(missing("n3"))
		r.triggerAndWait()
		wantProbesFirst(t, r, mine, false) // two of three are a majority
		r.source.change(missing("n2"))
		r.triggerAndWait()
		wantProbesFirst(t, r, theirs, true)
	})
}

// The member that hands the address over may itself have left it to a node of the majority.
func TestMinorityAlsoProbesInAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.source.change(func(s *plan.Snapshot) {
			s.Members[2].Settling = true // makes n1 the next candidate
			for i := range 5 {
				name := fmt.Sprint("n", 4+i)
				s.Nodes = append(s.Nodes, plan.Node{Name: name})
				s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules, Links: s.Links, Standing: plan.Standing{Stale: true}})
			}
		})
		r.start(t)
		defer r.finish()
		r.source.change(missing("n4", "n5", "n6", "n7", "n8"))
		r.triggerAndWait()
		r.source.change(func(s *plan.Snapshot) { *s = plan.Drain(*s, "n2") })
		r.triggerAndWait()
		wantProbesFirst(t, r, theirs, true)

		// Without n2, no member can confirm the handover.
		r.speaker.takenOver()
		r.source.change(missing("n2"))
		r.triggerAndWait()
		wantProbesFirst(t, r, mine, true)
	})
}

// A node that receives no gossip may have missed a move. Without a probe, it would do proxy ARP for
// the former owner while the new owner also responds.
func TestStandInProbesOnlyWhenIsolated(t *testing.T) {
	for _, isolated := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, mine, theirs)
			r.source.change(func(s *plan.Snapshot) {
				s.Members[1].Links = []plan.Link{{Name: "eth0", MAC: "02:00:00:00:00:02", Up: true, NodeIP: true, Default: true}}
			})
			r.start(t)
			defer r.finish()
			sleep(longAfterAMove)
			r.source.change(func(s *plan.Snapshot) { s.Members[1].Away, s.Members[2].Away, s.Isolated = true, true, isolated })
			r.triggerAndWait()
			wantProbesFirst(t, r, theirs, isolated)
		})
	}
}

// Members can disagree about the quorum, for example when only some have received a leave message.
func TestAnnouncerGossipsLackOfQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.source.change(func(s *plan.Snapshot) { s.Config.Membership.Quorum = config.QuorumMajority })
		r.start(t)
		defer r.finish()
		r.source.change(missing("n2", "n3"))
		r.triggerAndWait()
		if got := r.lastPublished().Unfit; got != plan.NoQuorum || r.speaker.String() != "" {
			t.Errorf("in a minority it says %q and answers for %q", got, r.speaker)
		}
		r.source.change(func(s *plan.Snapshot) { s.Left = []string{"n2", "n3"} })
		r.triggerAndWait()
		if got := r.lastPublished().Unfit; got != "" || len(r.speaker.Answering()) != 2 {
			t.Errorf("after the good-byes it says %q and answers for %q", got, r.speaker)
		}
	})
}

// A node whose network comes up late must not take its addresses back for a moment.
func TestAnnouncerIsSettlingUntilItMeetsAnExpectedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		all := r.source.members()
		r.source.change(missing("n2", "n3"))
		r.start(t)
		defer r.finish()
		sleep(2 * selfstate.FirstContactTimeout)
		if published := r.lastPublished(); published.Passive || !published.Settling {
			t.Errorf("alone it says %+v", published)
		}
		r.source.change(func(s *plan.Snapshot) { s.Members = append(s.Members, all[1]) })
		r.triggerAndWait()
		if published := r.lastPublished(); published.Settling {
			t.Errorf("with another founder it says %+v", published)
		}
	})
}

func TestPlannedMoveProbesIfFormerOwnerGossipsADigest(t *testing.T) {
	for claims, want := range map[plan.Digest]bool{0: false, plan.DigestOf(nil): true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, mine, theirs)
			r.source.change(func(s *plan.Snapshot) { s.Members[1].Claims, s.Members[2].Settling = claims, true })
			r.start(t)
			defer r.finish()
			sleep(time.Minute)
			r.source.change(func(s *plan.Snapshot) { *s = plan.Drain(*s, "n2") })
			r.triggerAndWait()
			wantProbesFirst(t, r, theirs, want)
		})
	}
}
