package reports

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// DistinctViewsFirst returns the nodes that have a summary. It groups the announcers that agree on
// the members, version and configuration and are equally healthy, and begins with one node of each
// group, the largest group first. So a short prefix has the usual view and the deviations from it.
func (set Set) DistinctViewsFirst() []string {
	byView := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(set.Summaries)) {
		s := set.Summaries[node]
		view := fmt.Sprintln(s.Hears, s.Version, s.Member.Config, s.Member.Unfit, s.Member.Stale, s.Member.NoSession, len(s.Conflicts) > 0)
		byView[view] = append(byView[view], node)
	}
	groups := slices.SortedFunc(maps.Values(byView), func(a, b []string) int {
		return cmp.Or(len(b)-len(a), cmp.Compare(a[0], b[0]))
	})
	var first, rest []string
	for _, nodes := range groups {
		first = append(first, nodes[0])
		rest = append(rest, nodes[1:]...)
	}
	return append(first, rest...)
}
