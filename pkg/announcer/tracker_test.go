package announcer

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestDepartedMembersAreKnownWhileTheirNodeExists(t *testing.T) {
	members := func(names ...string) (all []plan.Member) {
		for _, n := range names {
			all = append(all, plan.Member{Name: n})
		}
		return all
	}
	nodes := func(names ...string) (all []plan.Node) {
		for _, n := range names {
			all = append(all, plan.Node{Name: n})
		}
		return all
	}
	s := plan.Snapshot{Members: members("a", "b", "c"), Nodes: nodes("a", "b", "c")}
	for _, step := range []struct {
		what    string
		members []plan.Member
		nodes   []plan.Node
		want    []string
	}{
		{"b dies", members("a", "c"), nodes("a", "b", "c"), []string{"b"}},
		{"nothing happens", members("a", "c"), nodes("a", "b", "c"), []string{"b"}},
		{"c dies too", members("a"), nodes("a", "b", "c"), []string{"b", "c"}},
		{"b returns", members("a", "b"), nodes("a", "b", "c"), []string{"c"}},
		{"the Node of c is deleted", members("a", "b"), nodes("a", "b"), nil},
	} {
		next := plan.Snapshot{Members: step.members, Nodes: step.nodes}
		next.Departed = departed(slices.Concat(s.Departed, s.Members), next)
		var got []string
		for _, m := range next.Departed {
			got = append(got, m.Name)
		}
		slices.Sort(got)
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: departed are %v, want %v", step.what, got, step.want)
		}
		s = next
	}
}

func TestGainIsReportedOnceWhenASpeakerAnswers(t *testing.T) {
	address := netip.MustParseAddr(mine)
	won, lost := plan.Change{Address: address, From: "n2", To: "n1"}, plan.Change{Address: address, From: "n1", To: "n2"}
	tr := newTracker(time.Time{}, nil)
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
			time.Sleep(step.after)
			synctest.Wait()
			if said := r.lastSaid(); said.Settling != step.settling || said.Established == step.settling {
				t.Errorf("it says %+v, want settling %t", said, step.settling)
			}
		}
	})
}
