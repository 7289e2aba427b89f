package plan

import "testing"

func TestKeepingMovesNoAddress(t *testing.T) {
	kept := 0
	for seed := range uint64(3000) {
		s := randomSnapshot(t, seed)
		for i := range s.Members {
			s.Members[i].Settling, s.Members[i].Keeping = true, false
		}
		before := Decide(s)
		if !MayKeep(s, before) {
			continue
		}
		kept++
		for i := range s.Members {
			s.Members[i].Keeping = s.Members[i].Name == s.Node
		}
		for _, c := range Diff(before, Decide(s)) {
			t.Errorf("seed %d: %+v", seed, c)
		}
	}
	if kept < 20 {
		t.Errorf("only %d nodes could keep anything", kept)
	}
}

// A second announcer may run its election before the first has noticed it.
func TestAnnouncerInAMinorityKeepsItsHomesOnlyAsTheFirst(t *testing.T) {
	s := membershipOf(t, "m - - -")
	s.Members[0].Settling = true
	verdicts := []Verdict{{Owner: s.Node, Home: s.Node}}
	if MayKeep(s, verdicts) {
		t.Error("it keeps its homes, though it may be cut off")
	}
	s.Awaited = []Member{{Name: "n2", Links: []Link{{Name: "eth0"}}}}
	if !MayKeep(s, verdicts) {
		t.Error("it does not keep its homes while it awaits the others")
	}
}
