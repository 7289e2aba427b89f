package debugapi

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestSummaryListsReachableOrUnreachableNodesWhicheverAreFewer(t *testing.T) {
	for _, reachable := range []int{1, 2, 9, 10} {
		p := Plan{World: plan.Snapshot{Node: "n0"}}
		for i := range 10 {
			name := fmt.Sprint("n", i)
			p.World.Nodes = append(p.World.Nodes, plan.Node{Name: name})
			p.World.Members = append(p.World.Members, plan.Member{Name: name, Away: i >= reachable})
		}
		set := p.Summary().Hears
		if len(set.Names) != min(reachable, 10-reachable) {
			t.Errorf("%d are heard, and it lists %v", reachable, set.Names)
		}
		for i, n := range p.World.Nodes {
			if set.Has(n.Name) != (i < reachable) {
				t.Errorf("%d are heard, and %+v is wrong about %s", reachable, set, n.Name)
			}
		}
	}
}

func TestOwnEntriesKeepsNodeSpecificEntries(t *testing.T) {
	entries := []Entry{
		{Kind: Configured, Detail: "first"},
		{Kind: Down, Node: "b"},
		{Kind: Moved, From: "b", To: "a", Detail: "taken"},
		{Kind: Moved, From: "b", To: "c"},
		{Kind: Up, Node: "b", Detail: "last of a process"},
		{Kind: Up, Node: "a", Detail: "start"},
		{Kind: Moved, From: "a", Detail: "lost"},
		{Kind: Drained, Node: "c"},
	}
	want := slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return e.Detail == "" })
	if got := (History{Node: "a", Entries: entries}).OwnEntries().Entries; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
