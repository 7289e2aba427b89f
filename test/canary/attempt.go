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

// Detection is the shortest silence that the product's default settings take for a death.
const Detection = 250 * time.Millisecond

// maxAttempts is how often a trial runs at most.
const maxAttempts = 3

// T is the part of testing.TB that a trial reports to.
type T interface {
	Helper()
	Logf(format string, args ...any)
}

// RetryOnStall runs try, and returns its error. If try fails and the machine stood still for longer
// than detection meanwhile, the trial is void: Trial logs that and runs try again, three times
// in all. So try must leave things as it found them. The third result always counts, and so
// does a success in spite of a stall.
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
			t.Logf("run %d of the trial counts; the machine's longest stall in it was %s", run, stood)
			return err
		}
		t.Logf("VOID TRIAL: the machine stood still for %s, and detection takes %s: %v", stood, detection, err)
	}
}

// Run is Trial for code that reports to a test. Each run has its own failures, context and
// cleanups, like a subtest. If a run that counts fails, Run ends the test.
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

// inGoroutine calls a function that may end its goroutine, as Fatal does.
func inGoroutine(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

// A run keeps failures from its test, and passes all else on.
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
