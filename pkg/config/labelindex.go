package config

import (
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// A LabelIndex finds the label sets that a Selector matches. If the selector requires certain
// values of a label, only the sets with those values are tested. So a selector for each of n nodes
// costs n tests instead of n². A LabelIndex is not safe for concurrent use.
type LabelIndex struct {
	sets    []map[string]string
	all     []int                       // every position in sets
	byLabel map[string]map[string][]int // positions by key and value; a key is added when first needed
}

// NewLabelIndex returns an index of sets, which must not change afterwards.
func NewLabelIndex(sets []map[string]string) *LabelIndex {
	x := &LabelIndex{sets: sets, all: make([]int, len(sets)), byLabel: map[string]map[string][]int{}}
	for i := range x.all {
		x.all[i] = i
	}
	return x
}

// Matching returns the ascending positions of the label sets that s matches. The caller must not
// modify the result.
func (x *LabelIndex) Matching(s Selector) []int {
	if len(s) == 0 {
		return x.all
	}
	var found []int
	for _, one := range s {
		for _, i := range x.candidates(one) {
			if one.Matches(labels.Set(x.sets[i])) {
				found = append(found, i)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// candidates returns the positions of the sets that meet the narrowest requirement for values in
// selector, or all positions if it has no such requirement.
func (x *LabelIndex) candidates(selector labels.Selector) []int {
	fewest := x.all
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		switch r.Operator() {
		case selection.Equals, selection.DoubleEquals, selection.In:
			if meeting := x.withLabel(r.Key(), r.ValuesUnsorted()); len(meeting) < len(fewest) {
				fewest = meeting
			}
		}
	}
	return fewest
}

// withLabel returns the positions of the sets in which key has one of the values.
func (x *LabelIndex) withLabel(key string, values []string) []int {
	byValue := x.byLabel[key]
	if byValue == nil {
		byValue = map[string][]int{}
		for i, set := range x.sets {
			if value, found := set[key]; found {
				byValue[value] = append(byValue[value], i)
			}
		}
		x.byLabel[key] = byValue
	}
	if len(values) == 1 {
		return byValue[values[0]] // a label that all nodes have must not be copied for each selector
	}
	var positions []int
	for _, value := range values {
		positions = append(positions, byValue[value]...)
	}
	return positions
}
