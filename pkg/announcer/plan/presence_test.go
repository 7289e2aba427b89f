package plan

import (
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestPresence(t *testing.T) {
	s := Snapshot{
		Config:   config.Config{Advertisements: []config.Advertisement{{}}},
		Members:  []Member{{Name: "here"}, {Name: "held", Away: true}},
		Left:     []string{"held", "left", "deleted"},
		Departed: []Member{{Name: "stopped", Stopped: true}, {Name: "lost"}},
		Nodes: []Node{
			{Name: "here"}, {Name: "held"}, {Name: "left"}, {Name: "stopped"}, {Name: "lost"}, {Name: "unmet"},
			{Name: "dead", Taints: []string{unreachableTaint}},
		},
	}
	for node, want := range map[string]Presence{
		"here": Present, "held": Held, "left": SaidGoodBye, "stopped": SaidGoodBye, "deleted": SaidGoodBye,
		"lost": Unaccounted, "unmet": Unaccounted, "dead": NotExpected, "stranger": NotExpected,
	} {
		if got := s.Presence(node); got != want {
			t.Errorf("%s has presence %d, want %d", node, got, want)
		}
	}
	if got := s.Missing(); !slices.Equal(got, []string{"lost", "unmet"}) {
		t.Errorf("%v are missing", got)
	}
}
