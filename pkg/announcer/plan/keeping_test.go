package plan

import "testing"

func TestKeepingMovesNoAddress(t *testing.T) {
	kept := 0
	for seed := range uint64(3000) {
		s := oneRelease(randomSnapshot(t, seed))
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
