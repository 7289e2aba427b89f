// Package canary tells whether the machine that runs the tests stood still.
//
// The product takes a node that is silent for its detection time for dead. If a busy machine
// does not run a lab's processes for that long, the product is right to fail over, and a
// trial that expected something else proves nothing. Such a trial is void. No other failure
// is ever repeated.
//
// A canary is a thread on each CPU that asks to be woken many times a second, and notes how
// late that was. It shares the session and the control group of its test, so the scheduler
// treats it like the processes that the test starts. It knows nothing of the product, so a
// fault of the product, or a process that a test stops on purpose, cannot make a trial void.
package canary

import (
	"runtime"
	"sync"
	"time"
)

// Detection is the shortest silence that the product's default settings take for a death.
const Detection = 250 * time.Millisecond

const (
	beat = 20 * time.Millisecond // how often each thread wakes up
	runs = 3                     // how often a trial runs at most
)

// A Canary watches the machine from Start to Stop.
type Canary struct {
	threads sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	woken   []time.Time // when each thread last ran
	stalls  []stall
}

// A stall is a time in which a thread did not run.
type stall struct{ from, to time.Time }

// Start starts a canary. The caller stops it.
func Start() *Canary {
	all := cpus()
	c := &Canary{woken: make([]time.Time, len(all))}
	for thread := range all {
		c.woken[thread] = time.Now()
	}
	for thread, cpu := range all {
		c.threads.Go(func() {
			runtime.LockOSThread() // never unlocked, so the pinned thread ends with the goroutine
			pin(cpu)
			for c.wake(thread) {
				sleep(beat)
			}
		})
	}
	return c
}

// wake notes that a thread runs, and reports whether it should go on.
func (c *Canary) wake(thread int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if due := c.woken[thread].Add(beat); now.Sub(due) > beat {
		c.stalls = append(c.stalls, stall{due, now})
	}
	c.woken[thread] = now
	return !c.stopped
}

// Stop ends the canary's threads.
func (c *Canary) Stop() {
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	c.threads.Wait()
}

// Longest returns the longest stall that ended after a time, or that still lasts.
func (c *Canary) Longest(since time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var longest time.Duration
	for _, s := range c.stalls {
		if s.to.After(since) {
			longest = max(longest, s.to.Sub(s.from))
		}
	}
	if !c.stopped {
		for _, woken := range c.woken {
			longest = max(longest, time.Since(woken)-beat)
		}
	}
	return longest
}

// T is the part of testing.TB that a trial reports to.
type T interface {
	Helper()
	Logf(format string, args ...any)
}

// Trial runs try, and returns its error. If try fails and the machine stood still for longer
// than detection meanwhile, the trial is void: Trial logs that and runs try again, three times
// in all. So try must leave things as it found them. The third result always counts, and so
// does a success in spite of a stall.
func Trial(t T, detection time.Duration, try func() error) error {
	t.Helper()
	c := Start()
	defer c.Stop()
	return trial(t, detection, c.Longest, try)
}

func trial(t T, detection time.Duration, longest func(since time.Time) time.Duration, try func() error) error {
	t.Helper()
	for run := 1; ; run++ {
		began := time.Now()
		err := try()
		if err == nil {
			return nil
		}
		stood := longest(began).Round(time.Millisecond)
		if stood <= detection || run == runs {
			t.Logf("run %d of the trial counts; the machine's longest stall in it was %s", run, stood)
			return err
		}
		t.Logf("VOID TRIAL: the machine stood still for %s, and detection takes %s: %v", stood, detection, err)
	}
}
