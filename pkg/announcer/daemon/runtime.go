package daemon

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// minGCPercent is the GOGC value for a large heap. Go's default is 100. A lower value would
	// save memory, but make several collections run during a failover.
	minGCPercent = 50

	// usualGarbage is how many bytes of garbage a smaller heap may accumulate. With a fixed
	// percentage, a collection would run in the middle of every failover.
	usualGarbage = 5 << 20

	// maxGCPercent caps GOGC for a heap that is tiny or not yet measured, because Go lets any heap
	// grow to this percentage of 4 MiB.
	maxGCPercent = 200

	// timerSlack is how late the kernel may end a sleep. Its default is 50 µs.
	timerSlack = time.Millisecond
)

// relaxTimers raises the process's timer slack, so that the kernel wakes it less often. After each
// packet, the Go runtime's monitor thread polls in sleeps of 20 µs, which account for much of an
// idle announcer's CPU time. It does nothing if the slack is already greater, or in a program built
// with cgo.
func relaxTimers() {
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && time.Duration(slack) < timerSlack {
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0) // a failure costs only CPU time
	}
}

// tuneCollector adjusts GOGC to the live heap size, now and after each garbage collection until ctx
// is cancelled. This trades CPU time, of which an announcer needs little, for memory on every node.
// It does nothing if the environment variable GOGC is set.
func tuneCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" || ctx.Err() != nil {
		return
	}
	debug.SetGCPercent(gcPercent(runtimeMetric("/gc/heap/live:bytes")))
	runtime.AddCleanup(new(*byte), tuneCollector, ctx) // runs after the next collection
}

// gcPercent returns the GOGC value to use for a live heap of the given size in bytes.
func gcPercent(live uint64) int {
	return min(max(int(100*usualGarbage/max(live, 1)), minGCPercent), maxGCPercent)
}

func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
