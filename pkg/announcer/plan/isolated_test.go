package plan

import "testing"

// Of two announcers that hear nothing, neither knows better than the other.
func TestOnlyOneOfSeveralIsIsolated(t *testing.T) {
	all := []Member{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}
	for what, c := range map[string]struct {
		Snapshot
		want bool
	}{
		"hears the others":     {Snapshot{Members: all}, false},
		"hears neither of two": {Snapshot{Members: all, Isolated: true}, true},
		"has lost both":        {Snapshot{Members: all[:1], Departed: all[1:], Isolated: true}, true},
		"misses the only one":  {Snapshot{Members: all[:2], Isolated: true}, false},
	} {
		c.Node = "n1"
		if got := Announcements([]Verdict{{Owner: "n1", Links: []Link{{}}}}, c.Snapshot)[0].Isolated; got != c.want {
			t.Errorf("%s: isolated is %v", what, got)
		}
	}
}
