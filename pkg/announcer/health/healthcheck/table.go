package healthcheck

import "slices"

// A table is a state machine with states S and inputs F. A row matches if from contains the current
// state and when returns true.
type table[S comparable, F any] []struct {
	from []S
	when func(F) bool
	to   S
}

// next returns the target state of the first matching row, or state if no row matches.
func (t table[S, F]) next(state S, inputs F) S {
	for _, row := range t {
		if slices.Contains(row.from, state) && row.when(inputs) {
			return row.to
		}
	}
	return state
}
