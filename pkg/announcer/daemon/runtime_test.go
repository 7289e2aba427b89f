package daemon

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

const gcPercentMetric = "/gc/gogc:percent"

func TestSmallHeapsMayHaveMoreGarbage(t *testing.T) {
	for live, want := range map[uint64]int{0: 200, 1 << 20: 200, 4 << 20: 125, 10 << 20: 50, 20 << 20: 50, 1 << 40: 50} {
		if got := gcPercent(live); got != want {
			t.Errorf("GOGC is %d with %d MiB in use, want %d", got, live>>20, want)
		}
	}
}

func TestCollectorFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	collectUntil := func(what string, done func(percent uint64) bool) {
		t.Helper()
		for begin := time.Now(); !done(runtimeMetric(gcPercentMetric)); time.Sleep(10 * time.Millisecond) {
			if time.Since(begin) > 30*time.Second {
				t.Fatalf("GOGC stays %d with %s", runtimeMetric(gcPercentMetric), what)
			}
			runtime.GC()
		}
	}
	tuneCollector(t.Context())
	large := make([]byte, 64<<20)
	collectUntil("a large heap", func(percent uint64) bool { return percent == minGCPercent })
	runtime.KeepAlive(large)
	collectUntil("a small heap", func(percent uint64) bool { return percent > minGCPercent })
}

func TestGOGCOfTheUserStays(t *testing.T) {
	t.Setenv("GOGC", "400")
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	tuneCollector(t.Context())
	if got := runtimeMetric(gcPercentMetric); got != 400 {
		t.Errorf("GOGC is %d, want 400", got)
	}
}
