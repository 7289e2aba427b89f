package owner

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

func TestElect(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.10")
	rank := election.Rank([]string{"a", "b"}, address)
	first, second := rank[0], rank[1]
	for name, c := range map[string]struct {
		first, second Machine
		want          string
	}{
		"nobody is ready":                   {Machine{}, Machine{}, ""},
		"one is ready":                      {Machine{}, Machine{Ready: true}, second},
		"the hash decides among equals":     {Machine{Ready: true}, Machine{Ready: true}, first},
		"the holder is not displaced":       {Machine{Ready: true}, Machine{Ready: true, Term: 2}, second},
		"an unready holder hands over":      {Machine{Term: 2}, Machine{Ready: true}, second},
		"a leaving holder hands over":       {Machine{Ready: true, Leaving: true, Term: 2}, Machine{Ready: true}, second},
		"nobody loses it if none is ready":  {Machine{}, Machine{Term: 2}, second},
		"a leaving machine takes nothing":   {Machine{Ready: true, Leaving: true}, Machine{Term: 2}, second},
		"a passive machine keeps nothing":   {Machine{Ready: true, Passive: true, Term: 2}, Machine{}, ""},
		"the later of two holders keeps it": {Machine{Ready: true, Term: 2}, Machine{Ready: true, Term: 3}, second},
		"readiness counts more than a term": {Machine{Term: 3}, Machine{Ready: true, Term: 2}, second},
	} {
		c.first.Name, c.second.Name = first, second
		machines := []Machine{c.first, c.second}
		for range 2 {
			if got := Elect(machines, address); got != c.want {
				t.Errorf("%s: %+v elect %q, want %q", name, machines, got, c.want)
			}
			slices.Reverse(machines)
		}
	}
}

func TestTakingTheAddress(t *testing.T) {
	for name, c := range map[string]struct {
		view  View
		probe bool
		term  uint32
	}{
		"the first machine":           {View{}, true, 2},
		"after a power cut":           {View{Others: []Machine{{}, {}}, Nodes: 3}, true, 2},
		"the holder has died":         {View{Others: []Machine{{}}, Nodes: 3, LastTerm: 4}, false, 5},
		"one of two is left":          {View{Nodes: 2, LastTerm: 4}, true, 1},
		"gossip is silent":            {View{Others: []Machine{{}}, Nodes: 3, LastTerm: 4, Isolated: true}, true, 1},
		"hand-over within a minority": {View{Others: []Machine{{Term: 4}}, Nodes: 5, LastTerm: 4}, false, 5},
	} {
		if probe, term := c.view.MustProbe(false), c.view.NextTerm(); probe != c.probe || term != c.term {
			t.Errorf("%s: probe %v and term %d, want %v and %d", name, probe, term, c.probe, c.term)
		}
	}
}
