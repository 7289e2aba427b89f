package plan

import (
	"slices"
	"testing"
)

// The reference implementation covers Keeping homes with eight nodes. This test uses more nodes
// than a Verdict lists.
func TestKeepingHomeRanksAsIfItHadSettled(t *testing.T) {
	for _, oneSettledIn := range []int{3, 10, 1000} {
		keeping := withHomes(largeCluster(t, 60, 60, false), 1)
		for i := range keeping.Members {
			m := &keeping.Members[i]
			m.Settling = i%oneSettledIn != 1
			m.Keeping = m.Settling
			m.Stale = i%17 == 5
		}
		for i, got := range new(Planner).Decide(keeping) {
			settled := keeping
			settled.Services = keeping.Services[i : i+1]
			settled.Members = slices.Clone(keeping.Members)
			for k := range settled.Members {
				m := &settled.Members[k]
				m.Settling = m.Settling && m.Name != got.Home
				m.Keeping = false
			}
			want := Decide(settled)[0]
			if !slices.Equal(got.Candidates, want.Candidates) || got.DecidedBy != want.DecidedBy {
				t.Fatalf("%s: %v by %q, want %v by %q", got.Address, got.Candidates, got.DecidedBy, want.Candidates, want.DecidedBy)
			}
			if got, want := got.selection.classes[0].all(), want.selection.classes[0].all(); !slices.Equal(got, want) {
				t.Errorf("a rebalance chooses among %v, want %v", got, want)
			}
			for _, m := range keeping.Members {
				behind := want.Behind[m.Name]
				if behind == Settling && got.selection.keepingHome != "" && !slices.Contains(got.Candidates, m.Name) {
					behind = ""
				}
				if got.Behind[m.Name] != behind || got.whyNot(m.Name) != want.whyNot(m.Name) {
					t.Errorf("%s: %s is behind for %q and not the owner for %q, want %q and %q",
						got.Address, m.Name, got.Behind[m.Name], got.whyNot(m.Name), behind, want.whyNot(m.Name))
				}
			}
		}
	}
}
