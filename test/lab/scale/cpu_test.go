package scale

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// CPU time depends on the machine, so these tests compare it with the previous release in the same run.

// tolerance is the factor by which CPU time may exceed the previous release's, to allow for noise.
const tolerance = 1.25

// A release is a directory with the built programs.
type release string

func previousRelease(t *testing.T) release {
	t.Helper()
	lab.Require(t)
	source, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	must(t, err)
	return release(filepath.Join(source, "bin"))
}

// checkNoWorse fails if the current release needs clearly more CPU time than the previous release.
func checkNoWorse(t *testing.T, what string, now, previous time.Duration) {
	t.Helper()
	t.Logf("%s: %s, and %s in the previous release", what, now.Round(time.Microsecond), previous.Round(time.Microsecond))
	if float64(now) > tolerance*float64(previous) {
		t.Errorf("want at most %g times as much", tolerance)
	}
}

// cpuDuring returns the CPU time that each announcer uses while work runs.
func cpuDuring(t *testing.T, all []announcer, work func()) []time.Duration {
	t.Helper()
	used := make([]time.Duration, len(all))
	for i, a := range all {
		used[i] = -a.cpu(t)
	}
	work()
	for i, a := range all {
		used[i] += a.cpu(t)
	}
	return used
}

// cpu returns the CPU time that the process has used. It reads the process's clock, because /proc
// counts in steps of 10 ms.
func (a announcer) cpu(t *testing.T) time.Duration {
	t.Helper()
	clock := int32(^a.process.Pid<<3 | 2) // the result of clock_getcpuclockid(3) on Linux
	var used unix.Timespec
	must(t, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano())
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }
