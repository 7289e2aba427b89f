// Package ratchet stores what each fault costs each kind of Service, and decides whether new
// measurements differ from the stored ones. A stored result may improve automatically, but only a
// person can make it worse.
//
// The simulator does not fix Go's scheduler or the product's random choices, so results vary from
// run to run. Two rules keep the table stable: small differences are ignored, and a larger
// difference counts only if it appears in several runs.
package ratchet

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Noise describes how much the measurements of a table vary.
type Noise struct {
	// Tolerance is the usual spread of an outage. A smaller difference does not count.
	Tolerance time.Duration

	// BetterRuns is how many runs in a row must be better for a cell to improve.
	BetterRuns int
}

// A cell is worse if worseRuns of maxRuns are worse. The noisiest cells exceed the tolerance in one
// run of 40, so each fails by chance once in 40,000 times.
const (
	maxRuns   = 8
	worseRuns = 4
)

// Cell is the cost of one fault for one kind of Service.
type Cell struct {
	Outage time.Duration
	Moves  int // with BGP, the changes of the next hops
}

// String returns the cell as it is stored, such as "0.2/1".
func (c Cell) String() string { return fmt.Sprintf("%.1f/%d", c.Outage.Seconds(), c.Moves) }

// Change says how measurements compare with a stored cell.
type Change int

// The changes.
const (
	Same   Change = iota
	Better        // one value is lower, and the other is not higher
	Worse         // one value is higher
)

// Check compares a stored cell with new measurements. It calls measure until the result is certain,
// which takes five calls for an unchanged cell. The returned cell is the stored one for Same, the
// cell to store for Better, and the worst result for Worse.
func (n Noise) Check(stored Cell, measure func() Cell) (Cell, Change) {
	return n.confirm(stored, measure(), measure)
}

// QuickCheck is like Check, but stops if the first measurement matches the stored cell. It can
// therefore miss a regression that appears only in some runs.
func (n Noise) QuickCheck(stored Cell, measure func() Cell) (Cell, Change) {
	first := measure()
	if n.compare(stored, first) == Same {
		return stored, Same
	}
	return n.confirm(stored, first, measure)
}

// confirm continues a check whose first measurement has been taken.
func (n Noise) confirm(stored, first Cell, measure func() Cell) (Cell, Change) {
	var worst Cell
	runs := map[Change]int{}
	for next := first; ; next = measure() {
		runs[n.compare(stored, next)]++
		worst = Cell{max(worst.Outage, next.Outage), max(worst.Moves, next.Moves)}
		mayBeWorse := runs[Same]+runs[Better] <= maxRuns-worseRuns
		mayBeBetter := runs[Same]+runs[Worse] == 0
		switch {
		case runs[Worse] == worseRuns:
			return worst, Worse
		case runs[Better] == n.BetterRuns:
			// With fewer moves, the outage may still be a little longer. It must not creep up.
			worst.Outage = min(worst.Outage, stored.Outage)
			return worst, Better
		case !mayBeWorse && !mayBeBetter:
			return stored, Same
		}
	}
}

func (n Noise) compare(stored, measured Cell) Change {
	outage := cmp.Compare(measured.Outage, stored.Outage)
	// An outage that appears or disappears matters however short it is.
	bothHaveOutage := stored.Outage > 0 && measured.Outage > 0
	if bothHaveOutage && (measured.Outage-stored.Outage).Abs() <= n.Tolerance {
		outage = 0
	}
	switch {
	case outage > 0 || measured.Moves > stored.Moves:
		return Worse
	case outage < 0 || measured.Moves < stored.Moves:
		return Better
	}
	return Same
}

// Initial returns the value for a new cell: the median of three measurements.
func Initial(measure func() Cell) Cell {
	cells := []Cell{measure(), measure(), measure()}
	slices.SortFunc(cells, func(a, b Cell) int {
		return cmp.Or(cmp.Compare(a.Moves, b.Moves), cmp.Compare(a.Outage, b.Outage))
	})
	return cells[1]
}
