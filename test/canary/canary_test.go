package canary

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

type recorder struct{ strings.Builder }

func (*recorder) Helper()                           {}
func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(r, format+"\n", args...) }

func TestTrialIsRepeatedOnlyAfterAStall(t *testing.T) {
	type run struct {
		stall time.Duration
		err   error
	}
	wrong := errors.New("wrong")
	for name, story := range map[string][]run{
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
			err := trial(&log, Detection, func(time.Time) time.Duration { return story[ran-1].stall }, func() error {
				ran++
				return story[ran-1].err
			})
			if ran != len(story) || !errors.Is(err, story[ran-1].err) || strings.Count(log.String(), "VOID TRIAL") != ran-1 {
				t.Errorf("%d runs, want %d; the result is %v, and the log:\n%s", ran, len(story), err, &log)
			}
		})
	}
}

// A child stops this process for a while, which is what a machine that stands still does.
func TestCanaryNoticesAStall(t *testing.T) {
	c := Start()
	defer c.Stop()
	began := time.Now()
	script := fmt.Sprintf("kill -STOP %[1]d; sleep 1; kill -CONT %[1]d", os.Getpid())
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got := c.Longest(began); got < Detection || got > time.Since(began) {
		t.Errorf("the longest stall is %s, want about a second", got)
	}
	c.Stop()
	if got := c.Longest(time.Now()); got != 0 {
		t.Errorf("a stall of %s is counted for a later time", got)
	}
}
