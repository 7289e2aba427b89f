package decide

import (
	"iter"
	"slices"
)

func containsSorted(nodes []string, node string) bool {
	_, found := slices.BinarySearch(nodes, node)
	return found
}

// difference yields the nodes of a that are not in b. Both lists must be sorted.
func difference(a, b []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i, j := 0, 0; i < len(a); {
			switch {
			case j < len(b) && b[j] == a[i]:
				i++
				j++
			case j < len(b) && b[j] < a[i]:
				j++
			default:
				if !yield(a[i]) {
					return
				}
				i++
			}
		}
	}
}

// withNodes returns the sorted union of the sorted list nodes and more. It does not modify nodes.
func withNodes(nodes []string, more iter.Seq[string]) []string {
	all := slices.AppendSeq(slices.Clip(nodes), more)
	if len(all) == len(nodes) {
		return nodes
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// cacheLast wraps f, so that consecutive calls with the same slice compute the result only once.
// With BGP, thousands of IPs share one slice of hundreds of nodes: see plan.Serving.
func cacheLast[T any](f func(nodes []string) T) func(nodes []string) T {
	var last []string
	var result T
	return func(nodes []string) T {
		same := len(nodes) > 0 && len(nodes) == len(last) && &nodes[0] == &last[0]
		if !same {
			last, result = nodes, f(nodes)
		}
		return result
	}
}
