package daemon

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// leastGCPercent is how much garbage a large heap may have before it is
	// collected, in percent of what is in use. Go's own figure is 100.
	leastGCPercent = 20

	// leastGarbage is how much any heap may have. With a percentage alone, a small
	// one is collected in the middle of each failover.
	leastGarbage = 5 << 20

	// mostGCPercent bounds the goal of a heap that is not measured yet, or tiny: Go
	// lets each grow to this percentage of 4 MiB.
	mostGCPercent = 200
)

// tuneRuntime trades CPU time, of which an announcer needs little, for memory,
// which every node pays for. It fits the collector to the heap now, and after each
// collection until ctx ends. Who sets the environment variable GOGC decides otherwise.
func tuneRuntime(ctx context.Context) {
	if os.Getenv("GOGC") != "" || ctx.Err() != nil {
		return
	}
	debug.SetGCPercent(gcPercent(runtimeMetric("/gc/heap/live:bytes")))
	runtime.AddCleanup(new(*byte), tuneRuntime, ctx) // the next collection finds it unreachable
}

// gcPercent returns the value of GOGC for a heap with so many bytes in use.
func gcPercent(live uint64) int {
	return min(max(int(100*leastGarbage/max(live, 1)), leastGCPercent), mostGCPercent)
}

func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
