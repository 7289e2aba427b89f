package plan

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestBackupForNamesOwnersWhoseDeathMattersHere(t *testing.T) {
	verdicts := []Verdict{
		{Owner: "a", Candidates: []string{"a", "b", "c", "d"}},
		{Owner: "b", Candidates: []string{"b", "c"}, StandIn: "e"},
		{Owner: "c", Candidates: []string{"c"}},
		{Candidates: []string{"c", "d"}, Reason: NoQuorum},
		{Reason: NoEndpoints},
	}
	for node, want := range map[string]string{"a": "", "b": "a", "c": "a b", "d": "", "e": "b"} {
		if got := strings.Join(slices.Sorted(maps.Keys(BackupFor(verdicts, node))), " "); got != want {
			t.Errorf("%s backs up %q, want %q", node, got, want)
		}
	}
}

// Otherwise one address without a stand-in would exclude its owner from later elections.
func TestWithoutAwayLeavesTheOriginalViewUnchanged(t *testing.T) {
	restarting := Member{Name: "n1"}
	restarting.Away = true
	v := view{nodes: []node{{member: &restarting}}}
	if got := v.withoutAway().nodes[0].excluded; got != NoAnnouncer {
		t.Errorf("the copy excludes n1 with %q, want %q", got, NoAnnouncer)
	}
	if got := v.nodes[0].excluded; got != "" {
		t.Errorf("the original excludes n1 with %q", got)
	}
}
