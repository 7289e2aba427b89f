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
	// minGCPercent is how much garbage a large heap may have before it is
	// collected, in percent of what is in use. Go's own figure is 100.
	minGCPercent = 10

	// usualGarbage is how much a smaller heap may have. With a percentage alone, it would be
	// collected in the middle of each failover.
	usualGarbage = 5 << 20

	// heapBudget is the size beyond which a heap gets only minGCPercent. The program's text and
	// the runtime take most of the rest of the promised memory.
	heapBudget = 23 << 20

	// maxGCPercent bounds the goal of a heap that is not measured yet, or tiny: Go
	// lets each grow to this percentage of 4 MiB.
	maxGCPercent = 200

	// timerSlack is how late the kernel may end a sleep. Its default is 50 µs.
	timerSlack = time.Millisecond
)

// relaxTimers lets the kernel wake this process less often. After each packet, the monitor thread
// of Go's runtime polls in sleeps of 20 µs, and those are much of an idle announcer's CPU time.
// It does nothing if the slack is greater already, or in a program that is built with cgo.
func relaxTimers() {
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && time.Duration(slack) < timerSlack {
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0) // a failure costs only CPU time
	}
}

// tuneCollector trades CPU time, of which an announcer needs little, for memory,
// which every node pays for. It fits the collector to the heap now, and after each
// collection until ctx ends. It does nothing if the environment variable GOGC is set.
func tuneCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" || ctx.Err() != nil {
		return
	}
	debug.SetGCPercent(gcPercent(runtimeMetric("/gc/heap/live:bytes")))
	runtime.AddCleanup(new(*byte), tuneCollector, ctx) // the next collection finds it unreachable
}

// gcPercent returns the value of GOGC for a heap with so many bytes in use.
func gcPercent(live uint64) int {
	garbage := min(usualGarbage, heapBudget-int64(live))
	return min(max(int(100*garbage/max(int64(live), 1)), minGCPercent), maxGCPercent)
}

func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
