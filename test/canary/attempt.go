package canary

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"
)

// Detection is the shortest time after which the product, by default, considers an unresponsive
// node dead.
const Detection = 250 * time.Millisecond

// maxAttempts includes the first attempt.
const maxAttempts = 3

// T is the part of testing.TB that RetryOnStall needs.
type T interface {
	Helper()
	Logf(format string, args ...any)
}

// RetryOnStall calls try and returns its error. If try fails and the machine stalled for longer
// than detection meanwhile, the attempt is logged as void and repeated, so try must restore any
// state that it changes. The third attempt always counts, and so does a success despite a stall.
func RetryOnStall(t T, detection time.Duration, try func() error) error {
	t.Helper()
	c := Start()
	defer c.Stop()
	return retryOnStall(t, detection, c.Longest, try)
}

func retryOnStall(t T, detection time.Duration, longest func(since time.Time) time.Duration, try func() error) error {
	t.Helper()
	for run := 1; ; run++ {
		began := time.Now()
		err := try()
		if err == nil {
			return nil
		}
		stood := longest(began).Round(time.Millisecond)
		if stood <= detection || run == maxAttempts {
			t.Logf("attempt %d counts; the machine's longest stall during it was %s", run, stood)
			return err
		}
		t.Logf("VOID ATTEMPT: the machine stalled for %s, and detection takes %s: %v", stood, detection, err)
	}
}

// Run is like RetryOnStall for code that reports failures through a testing.TB. Each attempt has
// its own failures, context and cleanups, like a subtest. If the final attempt fails, Run calls
// t.Fatal.
func Run(t testing.TB, detection time.Duration, try func(testing.TB)) {
	t.Helper()
	if err := RetryOnStall(t, detection, func() error { return attempt(t, try) }); err != nil {
		t.Fatal(err)
	}
	if t.Skipped() {
		t.SkipNow()
	}
}

// attempt runs try once, and returns its failures.
func attempt(t testing.TB, try func(testing.TB)) error {
	ctx, cancel := context.WithCancel(t.Context())
	r := &run{TB: t, ctx: ctx}
	inGoroutine(func() { try(r) })
	cancel()
	for f := r.nextCleanup(); f != nil; f = r.nextCleanup() {
		inGoroutine(f)
	}
	return r.err()
}

// inGoroutine runs f in a new goroutine and waits for it, so f may call runtime.Goexit, as Fatal
// does.
func inGoroutine(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

// A run is the testing.TB of one attempt. It collects failures instead of failing the test.
type run struct {
	testing.TB
	ctx context.Context

	mu       sync.Mutex
	failures []error
	cleanups []func()
}

func (r *run) Context() context.Context          { return r.ctx }
func (r *run) Failed() bool                      { return r.err() != nil }
func (r *run) Fail()                             { r.Error("failed") }
func (r *run) FailNow()                          { r.Fatal("failed") }
func (r *run) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }
func (r *run) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }

func (r *run) Fatal(args ...any) {
	r.Error(args...)
	runtime.Goexit()
}

func (r *run) Error(args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, errors.New(fmt.Sprint(args...)))
}

func (r *run) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.failures...)
}

func (r *run) Cleanup(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, f)
}

func (r *run) nextCleanup() (f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := len(r.cleanups) - 1; last >= 0 {
		f, r.cleanups = r.cleanups[last], r.cleanups[:last]
	}
	return f
}
