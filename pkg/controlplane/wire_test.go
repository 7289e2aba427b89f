package controlplane

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

func TestMachineSurvivesTheGossip(t *testing.T) {
	eth0 := []plan.Link{{Name: "eth0", Index: 2, MAC: "02:00:00:00:00:01", Up: true}}
	for _, sent := range []member{
		{Machine: owner.Machine{Name: "a", Passive: true, Details: owner.Details{Known: true}}, address: netip.MustParseAddr("2001:db8::11")},
		{address: netip.MustParseAddr("192.0.2.11"), links: eth0, Machine: owner.Machine{
			Name: "a", Ready: true, Leaving: true, Term: 1<<32 - 1, Details: owner.Details{
				Known: true, Cordoned: true, Health: owner.Health{Now: owner.Live, Best: owner.Ready, Worst: owner.Failing},
				Reach: [2]owner.Reach{owner.Direct, owner.Indirect}, Check: [2]owner.Check{owner.Unreachable, owner.Works}, CheckedTerm: 1<<32 - 2,
			},
		}},
	} {
		s := sent.encode()
		details := &s.Links[len(s.Links)-1]
		if len(details.Name) > 64 {
			t.Errorf("the gossip would cut %q", details.Name)
		}
		details.Name += " 7" // a value appended by a later release
		got := decodeMember(plan.Member{Name: "a", Passive: s.Passive, Draining: s.Draining, Standing: s.Standing, Config: s.Config, Links: s.Links})
		if !reflect.DeepEqual(got, sent) {
			t.Errorf("got %+v, want %+v", got, sent)
		}
	}
}

func TestGossipStaysCompatibleWithEarlierBuilds(t *testing.T) {
	s := member{Machine: owner.Machine{Leaving: true, Term: 12}, address: netip.MustParseAddr("192.0.2.11")}.encode()
	if s.Config != "12" || s.Unfit != "APIServerNotReady" || !s.Draining {
		t.Errorf("sent %+v", s)
	}
	got := decodeMember(plan.Member{Name: "a", Config: "3"}).Machine
	if want := (owner.Machine{Name: "a", Ready: true, Term: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
