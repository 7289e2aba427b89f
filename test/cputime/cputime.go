// Package cputime measures CPU time for tests, and checks it against limits.
//
// CPU time depends much less on the machine's load than wall time does. But the speed of a shared
// core can still halve from one second to the next, so a single slow sample proves nothing.
package cputime

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Of returns the CPU time that this process uses while f runs, so no test may run in parallel. It
// first collects the garbage of earlier code, which can cost as much as f.
func Of(f func()) time.Duration {
	runtime.GC()
	return elapsed(unix.CLOCK_PROCESS_CPUTIME_ID, f)
}

// OfGoroutine returns the CPU time that f uses, without the other goroutines.
func OfGoroutine(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return elapsed(unix.CLOCK_THREAD_CPUTIME_ID, f)
}

// Least returns the lowest result of Of(f) in a number of runs. Use it for both terms of a ratio,
// where a slow sample could also hide a failure.
func Least(runs int, f func()) time.Duration {
	least := Of(f)
	for range runs - 1 {
		least = min(least, Of(f))
	}
	return least
}

func elapsed(clock int32, f func()) time.Duration {
	before := read(clock)
	f()
	return read(clock) - before
}

func read(clock int32) time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(clock, &now); err != nil {
		panic(fmt.Sprintf("read clock %d: %v", clock, err)) // Linux always has both clocks
	}
	return time.Duration(now.Nano())
}

// maxSamples is how many samples in a row must miss a limit before a test fails.
const maxSamples = 3

// Check calls measure, and repeats the call at most twice while it misses a limit. It fails the test
// if the last call misses one too. measure must build all state that the measured code changes,
// such as a cache, or a repetition would have less work to do.
func Check(t testing.TB, measure func(*Sample)) {
	t.Helper()
	var misses []string
	for range maxSamples {
		s := Sample{t: t}
		measure(&s)
		if len(s.misses) == 0 {
			return
		}
		misses = append(misses, s.misses...)
	}
	t.Errorf("each of %d samples exceeds a limit of CPU time:\n%s", maxSamples, strings.Join(misses, "\n"))
}

// A Sample collects the measurements of one call by Check.
type Sample struct {
	t      testing.TB
	misses []string
}

// AtMost logs the CPU time of a step, and records a miss if it exceeds limit.
func (s *Sample) AtMost(step string, took, limit time.Duration) {
	s.t.Helper()
	result := fmt.Sprintf("%s: %s, with a limit of %s", step, took, limit)
	s.t.Log(result)
	if took > limit {
		s.misses = append(s.misses, result)
	}
}
