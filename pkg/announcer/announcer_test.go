package announcer

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// n1 ranks first for .101, followed by n3. n2 ranks first for .103.
const (
	mine   = "192.0.2.101"
	theirs = "192.0.2.103"
)

func wantLog(t *testing.T, r *rig, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, r.logged()); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
}

func wantAnswering(t *testing.T, r *rig, want string) {
	t.Helper()
	if got := r.speaker.String(); got != want {
		t.Errorf("answering for %q, want %q", got, want)
	}
}

// finish stops the announcer and returns the result of Run.
func (r *rig) finish() error {
	r.end()
	return <-r.done
}

func TestOwnedAddressesAreAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		wantAnswering(t, r, mine)
		wantLog(t, r, `level=INFO msg=announcing address=192.0.2.101 node=n1 links=eth0 was=n3 because=NotOwner service=shop/s0 cause="node available"`)
		if published := r.lastPublished(); published.Passive || published.Draining || len(published.Links) != 1 {
			t.Errorf("published %+v", published)
		}
	})
}

func TestTakeoverLogsFormerOwnerAndCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		r.logged()
		r.source.change(lose("n2"))
		r.source.change(func(s *plan.Snapshot) { s.Members = slices.Clone(s.Members); s.Members[1].Draining = true })
		r.triggerAndWait()
		wantAnswering(t, r, mine+", "+theirs)
		wantLog(t, r, `level=INFO msg=announcing address=192.0.2.103 node=n1 links=eth0 was=n2 because=NoAnnouncer service=shop/s1 cause="announcer lost"`)
	})
}

func TestIdleLoopLogsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		r.logged()
		r.observed()
		passes := r.source.passes()
		sleep(10 * time.Minute)
		for range 10 {
			r.triggerAndWait()
		}
		if r.source.passes() < passes+20 {
			t.Errorf("%d passes in ten minutes with ten kicks", r.source.passes()-passes)
		}
		wantLog(t, r)
		if changes := r.observed(); len(changes) != 0 {
			t.Errorf("changes at rest: %v", changes)
		}
		if got, want := r.speaker.history(), "start "+mine; got != want {
			t.Errorf("on the wire: %s, want %s", got, want)
		}
	})
}

func TestSourceFailureKeepsAnnouncements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.logged()
		r.source.fail(errors.New("waiting for EndpointSlices"))
		r.triggerAndWait()
		sleep(time.Minute)
		wantAnswering(t, r, mine)
		wantLog(t, r, `level=WARN msg="reconcile failed, keeping the announcements and retrying" err="waiting for EndpointSlices"`)

		r.source.fail(nil)
		sleep(2 * time.Second)
		synctest.Wait()
		wantAnswering(t, r, mine)
		wantLog(t, r, `level=INFO msg="reconcile recovered"`)
		if got, want := r.speaker.history(), "start "+mine; got != want {
			t.Errorf("on the wire: %s, want %s", got, want)
		}
	})
}

func TestPassiveUntilEverythingIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.source.fail(errors.New("waiting for Nodes"))
		r.start(t)
		defer r.finish()
		sleep(time.Minute)
		wantAnswering(t, r, "")
		if published := r.lastPublished(); !published.Passive {
			t.Errorf("published %+v while nothing is known", published)
		}
		wantLog(t, r, `level=INFO msg="not ready to announce yet" because="waiting for Nodes"`)

		r.source.fail(nil)
		r.triggerAndWait()
		if published := r.lastPublished(); published.Passive {
			t.Errorf("published %+v though everything is known", published)
		}
		wantAnswering(t, r, mine)
	})
}

// slow is a speaker whose Set takes five seconds.
type slow struct{ fakeSpeaker }

func (s *slow) Set(ctx context.Context, want []plan.Announcement) error {
	sleep(5 * time.Second)
	return s.fakeSpeaker.Set(ctx, want)
}

func TestTriggersDuringAPassAreCoalesced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t, &slow{})
		defer r.finish()
		for range 1000 {
			r.trigger()
		}
		sleep(25 * time.Second)
		if got := r.source.passes(); got != 2 {
			t.Errorf("%d passes for a thousand kicks during the first, want 2", got)
		}
	})
}

func TestOneFailingSpeakerStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		broken := &fakeSpeaker{err: errors.New("open socket on eth0: permission denied")}
		r.start(t, broken)
		defer r.finish()
		sleep(time.Minute)
		wantAnswering(t, r, mine)
		if got := broken.String(); got != "" {
			t.Errorf("the broken speaker answers for %s", got)
		}
		wantLog(t, r,
			`level=WARN msg="reconcile failed, keeping the announcements and retrying" err="announce: open socket on eth0: permission denied"`,
			`level=INFO msg=announcing address=192.0.2.101 node=n1 links=eth0 was=n3 because=NotOwner service=shop/s0 cause="node available"`)

		broken.set(nil)
		sleep(2 * time.Second) // the retry needs no trigger
		synctest.Wait()
		if got := broken.String(); got != mine {
			t.Errorf("the repaired speaker answers for %q", got)
		}
		wantLog(t, r, `level=INFO msg="reconcile recovered"`)
	})
}

func TestGainIsReportedOnceAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.speaker.stuck = true
		r.start(t)
		defer r.finish()
		wantLog(t, r)
		r.speaker.mu.Lock()
		r.speaker.stuck = false
		r.speaker.mu.Unlock()
		r.triggerAndWait()
		wantLog(t, r, `level=INFO msg=announcing address=192.0.2.101 node=n1 links=eth0 was=n3 because=NotOwner service=shop/s0 cause="node available"`)
	})
}

func TestLostAddressIsHandedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, theirs)
		r.start(t)
		defer r.finish()
		all := r.source.members()
		r.source.change(lose("n2", "n3"))
		r.triggerAndWait()
		wantAnswering(t, r, theirs)
		r.logged()

		r.source.change(func(s *plan.Snapshot) { s.Members = all }) // they come back
		r.triggerAndWait()
		wantAnswering(t, r, theirs+" (yielding)")
		wantLog(t, r, `level=INFO msg="no longer announcing" address=192.0.2.103 now=n2 was=n1 because=NotOwner service=shop/s0 cause="node available"`)
		r.speaker.takenOver()
		r.triggerAndWait()
		wantAnswering(t, r, "")
	})
}

func TestAddressWithoutOwnerIsLoggedByOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		r.logged()
		r.source.change(func(s *plan.Snapshot) {
			for i := range s.Services {
				s.Services[i].Endpoints = plan.Endpoints{}
			}
		})
		r.triggerAndWait()
		wantAnswering(t, r, "")
		// n2 is responsible for logging .103.
		wantLog(t, r, `level=INFO msg="no longer announcing" address=192.0.2.101 now="" was=n1 because=NoEndpoints service=shop/s0 cause="no endpoints"`)
		r.source.change(func(s *plan.Snapshot) {
			for i := range s.Services {
				s.Services[i].Deleting = true
			}
		})
		r.triggerAndWait()
		wantLog(t, r, `level=INFO msg="nobody announces" address=192.0.2.101 because=Deleting service=shop/s0`)
	})
}

func TestReleasedAddressIsSilentAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.logged()
		r.source.change(func(s *plan.Snapshot) { s.Services = nil })
		r.triggerAndWait()
		wantAnswering(t, r, "")
		wantLog(t, r, `level=INFO msg="no longer announcing" address=192.0.2.101 now="" was=n1 because=Released service=shop/s0 cause=released`)
		want := plan.Change{Address: netip.MustParseAddr(mine), From: "n1", Cause: plan.Released, Why: plan.CauseReleased, Services: []string{"shop/s0"}}
		if got := r.observed(); len(got) == 0 || !cmp.Equal(got[len(got)-1], want, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })) {
			t.Errorf("observed %+v, last want %+v", got, want)
		}
	})
}

func TestAloneAmongNodesItWaitsForContactBeforeItClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		all := r.source.members()
		r.source.change(lose("n2", "n3")) // not discovered yet
		r.start(t)
		defer r.finish()
		sleep(selfstate.FirstContactTimeout - time.Second)
		wantAnswering(t, r, "")
		if published := r.lastPublished(); !published.Passive {
			t.Errorf("published %+v before it met anybody", published)
		}
		r.source.change(func(s *plan.Snapshot) { s.Members = all })
		r.triggerAndWait()
		wantAnswering(t, r, mine)
	})
}

func TestAloneAmongNodesItClaimsInTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.source.change(lose("n2", "n3"))
		r.start(t)
		defer r.finish()
		sleep(selfstate.FirstContactTimeout + retryInterval)
		wantAnswering(t, r, mine+", "+theirs)
	})
}

func TestOnASingleNodeItClaimsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.source.change(lose("n2", "n3"))
		r.source.change(func(s *plan.Snapshot) { s.Nodes = s.Nodes[:1] })
		r.start(t)
		defer r.finish()
		wantAnswering(t, r, mine)
	})
}

// first returns the First flag of each announced address, which is true if the address had no
// previous owner.
func (w *fakeSpeaker) first() map[string]bool {
	out := map[string]bool{}
	for _, a := range w.Answering() {
		out[a.Address.String()] = a.First
	}
	return out
}

func TestOnlyANewAddressIsAClaimToBeProbed(t *testing.T) {
	const fresh = "192.0.2.105" // n1 ranks first for it, too
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine, theirs)
		r.start(t)
		defer r.finish()
		r.speaker.set(errors.New("not yet"))
		r.source.change(func(s *plan.Snapshot) {
			svc := s.Services[0]
			svc.Name, svc.Addresses = "fresh", []netip.Addr{netip.MustParseAddr(fresh)}
			s.Services = append(slices.Clone(s.Services), svc)
		})
		r.source.change(lose("n2", "n3"))
		r.triggerAndWait()
		r.speaker.set(nil)
		sleep(2 * retryInterval)
		synctest.Wait()
		// The first two addresses count as takeovers from n3 and n2, despite the failure.
		want := map[string]bool{mine: false, theirs: false, fresh: true}
		if diff := cmp.Diff(want, r.speaker.first()); diff != "" {
			t.Errorf("first claims (-want +got):\n%s", diff)
		}
	})
}

// returns returns the Returns counter of the current announcement for address, or -1 if there is
// none.
func (w *fakeSpeaker) returns(address string) int {
	for _, a := range w.Answering() {
		if a.Address.String() == address {
			return a.Returns
		}
	}
	return -1
}

func TestOwnersRepeatTheirAnnouncementWhenUnknownMembersJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		n4 := plan.Member{Name: "n4"}
		previous := r.speaker.returns(mine)
		for _, step := range []struct {
			what   string
			edit   func(*plan.Snapshot)
			repeat bool
		}{
			{"nothing", func(*plan.Snapshot) {}, false},
			{"a member dies", lose("n2"), false},
			{"a new process, passive", func(s *plan.Snapshot) {
				s.Members = append(slices.Clone(s.Members), plan.Member{Name: "n2", Passive: true})
			}, false},
			{"it is ready", func(s *plan.Snapshot) {
				s.Members = slices.Clone(s.Members)
				s.Members[len(s.Members)-1].Passive = false
			}, false},
			{"one that was alive elsewhere", func(s *plan.Snapshot) { s.Members = append(slices.Clone(s.Members), n4) }, true},
			{"gossip knows of a return", func(s *plan.Snapshot) { s.Returns++ }, true},
		} {
			r.source.change(step.edit)
			r.triggerAndWait()
			now := r.speaker.returns(mine)
			if (now != previous) != step.repeat {
				t.Errorf("%s: Returns went from %d to %d", step.what, previous, now)
			}
			previous = now
		}
	})
}
