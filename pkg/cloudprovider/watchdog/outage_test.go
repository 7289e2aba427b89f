package watchdog

import (
	"testing"
	"time"
)

func TestOutageMustBeContinuous(t *testing.T) {
	const none = -1
	for _, test := range []struct {
		name string
		seen []podCounts // one observation per minute
		want int         // the minute in which the outage began
	}{
		{"nothing was seen", nil, none},
		{"all are ready", []podCounts{{3, 3}}, none},
		{"one is ready", []podCounts{{3, 1}}, none},
		{"none is ready", []podCounts{{3, 0}}, 0},
		{"it began with the first sight of it", []podCounts{{3, 1}, {3, 0}, {2, 0}}, 1},
		{"one was ready in between", []podCounts{{3, 0}, {3, 1}, {3, 0}}, 2},
		{"none is ready any more", []podCounts{{3, 0}, {3, 3}}, none},
		{"no pod is wanted", []podCounts{{0, 0}}, none},
		{"no pod is wanted any more", []podCounts{{3, 0}, {0, 0}}, none},
	} {
		t.Run(test.name, func(t *testing.T) {
			began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			var s outage
			for i, seen := range test.seen {
				s = s.next(seen, began.Add(time.Duration(i)*time.Minute))
			}
			at, ok := s.due()
			if ok != (test.want != none) {
				t.Fatalf("there is silence: %v", ok)
			}
			if want := began.Add(time.Duration(test.want+1) * time.Minute); ok && !at.Equal(want) {
				t.Errorf("to be spoken of at %s, want %s", at, want)
			}
		})
	}
}
