package prober

import (
	"slices"
	"testing"
)

// Five checks are always due, and each tick has room for two.
func TestCursorGivesLaterChecksTheirTurn(t *testing.T) {
	var c cursor
	round := func(checks int) (started []int) {
		for i := range c.over(checks) {
			if len(started) == 2 {
				break
			}
			started = append(started, i)
		}
		return started
	}
	for _, want := range [][]int{{0, 1}, {2, 3}, {4, 0}} {
		if got := round(5); !slices.Equal(got, want) {
			t.Fatalf("a round starts %v, want %v", got, want)
		}
	}
	if got := round(1); !slices.Equal(got, []int{0}) {
		t.Errorf("with one check left, a round starts %v", got)
	}
}
