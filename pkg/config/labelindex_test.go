package config

import (
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
)

func TestLabelIndexAgreesWithMatches(t *testing.T) {
	sets := []map[string]string{
		nil, {"rack": "a"}, {"rack": "b", "edge": ""}, {"rack": "a", "edge": "yes", "size": "3"}, {"rack": ""}, {"edge": "yes"},
	}
	selectors := []Selector{nil, {labels.Nothing()}}
	texts := []string{
		"", "rack=a", "rack==b", "rack=", "rack=z", "rack!=a", "rack", "!rack", "rack in (b,a)", "rack notin (a)",
		"size>2", "edge=yes,rack=a", "edge=yes,!rack", "other=a",
	}
	for _, first := range texts {
		selectors = append(selectors, parsedSelector(t, first))
		for _, second := range texts {
			selectors = append(selectors, parsedSelector(t, first, second))
		}
	}
	index := NewLabelIndex(sets)
	for _, s := range selectors {
		var want []int
		for i, set := range sets {
			if s.Matches(set) {
				want = append(want, i)
			}
		}
		if got := index.Matching(s); !slices.Equal(got, want) {
			t.Errorf("%q matches the sets %v, want %v", s, got, want)
		}
	}
}

func parsedSelector(t *testing.T, alternatives ...string) Selector {
	t.Helper()
	var s Selector
	for _, text := range alternatives {
		one, err := labels.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		s = append(s, one)
	}
	return s
}
