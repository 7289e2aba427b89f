package ratchet

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

var noise = Noise{Tolerance: 300 * time.Millisecond, BetterRuns: 8}

func cell(tenths, moves int) Cell { return Cell{time.Duration(tenths) * time.Second / 10, moves} }

// sequence returns a function that measures the given cells in turn, and then repeats the last one.
func sequence(cells []Cell, calls *int) func() Cell {
	return func() Cell {
		*calls++
		return cells[min(*calls, len(cells))-1]
	}
}

func TestCheck(t *testing.T) {
	short, long := cell(2, 1), cell(24, 1)
	for name, test := range map[string]struct {
		stored   Cell
		measured []Cell
		want     Cell
		change   Change
		calls    int
	}{
		"a little longer":           {cell(52, 1), []Cell{cell(55, 1)}, cell(52, 1), Same, 5},
		"a little shorter":          {cell(55, 1), []Cell{cell(52, 1)}, cell(55, 1), Same, 5},
		"longer":                    {cell(52, 1), []Cell{cell(56, 1)}, cell(56, 1), Worse, 4},
		"a new short outage":        {cell(0, 1), []Cell{cell(1, 1)}, cell(1, 1), Worse, 4},
		"another move":              {cell(2, 1), []Cell{cell(2, 2)}, cell(2, 2), Worse, 4},
		"no move, and a long wait":  {cell(147, 1), []Cell{cell(250, 0)}, cell(250, 0), Worse, 4},
		"shorter, but with a move":  {cell(250, 0), []Cell{cell(147, 1)}, cell(147, 1), Worse, 4},
		"one unlucky run":           {cell(2, 1), []Cell{cell(24, 1), cell(2, 1)}, cell(2, 1), Same, 6},
		"three worse runs of eight": {short, []Cell{long, long, long, short}, short, Same, 8},
		"every other run is worse":  {short, slices.Repeat([]Cell{long, short}, 4), long, Worse, 7},
		"the last four are worse":   {short, []Cell{short, short, short, short, long}, long, Worse, 8},
		"better or worse":           {cell(10, 1), slices.Repeat([]Cell{short, long}, 4), long, Worse, 8},
		"seven lucky runs":          {long, append(slices.Repeat([]Cell{short}, 7), long), long, Same, 8},
		"two lucky runs":            {cell(24, 1), []Cell{cell(2, 1), cell(2, 1), cell(24, 1)}, cell(24, 1), Same, 5},
		"always shorter":            {cell(24, 1), []Cell{cell(2, 1), cell(5, 1), cell(2, 1)}, cell(5, 1), Better, 8},
		"fewer moves, a bit longer": {cell(10, 2), []Cell{cell(12, 1)}, cell(10, 1), Better, 8},
	} {
		calls := 0
		got, change := noise.Check(test.stored, sequence(test.measured, &calls))
		if got != test.want || change != test.change || calls != test.calls {
			t.Errorf("%s: got %v and change %d after %d runs, want %v and %d after %d", name, got, change, calls, test.want, test.change, test.calls)
		}
	}
}

func TestQuickCheckRepeatsOnlyAfterADifference(t *testing.T) {
	short, long := cell(2, 1), cell(24, 1)
	calls := 0
	if _, change := noise.QuickCheck(short, sequence([]Cell{short, long}, &calls)); change != Same || calls != 1 {
		t.Errorf("the first run matches: got change %d after %d runs", change, calls)
	}
	calls = 0
	if _, change := noise.QuickCheck(short, sequence(slices.Repeat([]Cell{long, short}, 4), &calls)); change != Worse || calls != 7 {
		t.Errorf("every other run is worse: got change %d after %d runs", change, calls)
	}
}

func TestCellThatIsOftenBetterStays(t *testing.T) {
	lucky, unlucky := cell(2, 3), cell(2, 5)
	measured := append(slices.Repeat([]Cell{lucky}, 20), unlucky)
	if got, change := (Noise{BetterRuns: 24}).Check(unlucky, sequence(measured, new(0))); got != unlucky || change != Same {
		t.Errorf("got %v and change %d", got, change)
	}
}

func TestInitialIgnoresAnOutlier(t *testing.T) {
	if got := Initial(sequence([]Cell{cell(24, 1), cell(2, 1)}, new(0))); got != cell(2, 1) {
		t.Errorf("got %v", got)
	}
}

func TestParseReadsWhatFormatWrites(t *testing.T) {
	want := Table{{"crash", "C"}: cell(0, 0), {"crash", "L"}: cell(147, 1), {"drain", "L"}: cell(3, 12)}
	got, err := Parse("# a comment\n\n" + want.Format([]string{"crash", "drain"}, []string{"C", "L"}))
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestParseNamesThePlaceOfAnError(t *testing.T) {
	for text, want := range map[string]string{
		"FAULT C L\ncrash 0.0/0":     "line 2: 2 columns, want 3",
		"FAULT C L\ncrash 0.0/0 0.2": `line 2: column L: "0.2" is not`,
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
