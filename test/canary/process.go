package canary

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"
)

// roleVariable makes a program that imports this package a canary.
const roleVariable = "CCM_CANARY"

// beat is how long each thread sleeps.
const beat = 20 * time.Millisecond

// init runs the canary instead of main, so that tests need no TestMain. The canary reads timestamps
// from stdin, and prints the longest stall since each.
func init() {
	if os.Getenv(roleVariable) == "" {
		return
	}
	w := watchCPUs()
	for {
		var since int64
		if _, err := fmt.Scanln(&since); err != nil {
			os.Exit(0)
		}
		fmt.Println(int64(w.longest(time.Unix(0, since))))
	}
}

// A watch contains the measurements of the canary's threads.
type watch struct {
	mu     sync.Mutex
	due    []time.Time // when each thread should run next
	stalls []stall
}

// A stall is a time in which a thread should have run, and did not.
type stall struct{ from, to time.Time }

func watchCPUs() *watch {
	all := cpus()
	runtime.GOMAXPROCS(len(all) + 1) // no thread waits for another
	w := &watch{}
	for range all {
		w.due = append(w.due, time.Now())
	}
	for thread, cpu := range all {
		go func() {
			runtime.LockOSThread()
			pin(cpu)
			for {
				w.wake(thread)
				time.Sleep(beat)
			}
		}()
	}
	return w
}

func (w *watch) wake(thread int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if now.Sub(w.due[thread]) > beat {
		w.stalls = append(w.stalls, stall{w.due[thread], now})
	}
	w.due[thread] = now.Add(beat)
}

func (w *watch) longest(since time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.stalls {
		if s.to.After(since) {
			longest = max(longest, s.to.Sub(s.from))
		}
	}
	for _, due := range w.due {
		longest = max(longest, time.Since(due))
	}
	return longest
}
