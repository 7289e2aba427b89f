package canary

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

type recorder struct{ strings.Builder }

func (*recorder) Helper()                           {}
func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(r, format+"\n", args...) }

func TestAttemptIsRepeatedOnlyAfterAStall(t *testing.T) {
	type run struct {
		stall time.Duration
		err   error
	}
	wrong := errors.New("wrong")
	for name, scenario := range map[string][]run{
		"success":                    {{0, nil}},
		"success in spite of stall":  {{time.Second, nil}},
		"failure":                    {{0, wrong}},
		"failure with a short stall": {{Detection, wrong}},
		"void, then success":         {{time.Second, wrong}, {0, nil}},
		"void, then failure":         {{time.Second, wrong}, {0, wrong}},
		"the last run counts":        {{time.Second, wrong}, {time.Second, wrong}, {time.Second, wrong}},
	} {
		t.Run(name, func(t *testing.T) {
			var log recorder
			ran := 0
			err := retryOnStall(&log, Detection, func(time.Time) time.Duration { return scenario[ran-1].stall }, func() error {
				ran++
				return scenario[ran-1].err
			})
			if ran != len(scenario) || !errors.Is(err, scenario[ran-1].err) || strings.Count(log.String(), "VOID ATTEMPT") != ran-1 {
				t.Errorf("%d runs, want %d; the result is %v, and the log:\n%s", ran, len(scenario), err, &log)
			}
		})
	}
}

// To the canary, a signal that stops it is the same as a machine that stands still.
func TestCanaryNoticesAStall(t *testing.T) {
	c := Start()
	defer c.Stop()
	began := time.Now()
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		if err := c.process.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
	if got := c.Longest(began); got < Detection || got > time.Since(began) {
		t.Errorf("the longest stall is %s, want about a second", got)
	}
}

func TestOnlyStallsSinceATimeCount(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	w := watch{stalls: []stall{{at(1), at(4)}, {at(5), at(7)}}}
	for since, want := range map[int64]time.Duration{0: 3 * time.Second, 3: 3 * time.Second, 4: 2 * time.Second, 7: 0} {
		if got := w.longest(at(since)); got != want {
			t.Errorf("since second %d: %s, want %s", since, got, want)
		}
	}
	w.due = []time.Time{time.Now().Add(-time.Minute)}
	if got := w.longest(time.Now()); got < time.Minute {
		t.Errorf("a thread that is a minute late counts as %s", got)
	}
}

func TestAttemptReturnsItsFailuresAndCleansUp(t *testing.T) {
	var steps []string
	err := attempt(t, func(t testing.TB) {
		t.Cleanup(func() { steps = append(steps, fmt.Sprint("failed: ", t.Failed())) })
		t.Cleanup(func() { steps = append(steps, fmt.Sprint(t.Context().Err())); t.Fatal("three") })
		t.Errorf("%s", "one")
		t.Fatalf("%s", "two")
		steps = append(steps, "after Fatalf")
	})
	if fmt.Sprint(err) != "one\ntwo\nthree" || !slices.Equal(steps, []string{"context canceled", "failed: true"}) {
		t.Errorf("got %q after %q", err, steps)
	}
}
