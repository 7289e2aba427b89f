// Package expect lets lab tests wait for conditions with a common timeout. A wait that times out
// fails the test.
package expect

import (
	"context"
	"errors"
	"os"
	"strconv"
	"testing"
	"time"
)

// Patience is the timeout for anything that should take a second or two. It is generous because
// test machines are shared and slow.
const Patience = 2 * time.Minute

// SlowdownEnv names the environment variable with a factor for timeouts. Emulated machines set it.
const SlowdownEnv = "CCM_SLOWDOWN"

// Scaled multiplies timeout by the factor in SlowdownEnv.
func Scaled(timeout time.Duration) time.Duration {
	factor, err := strconv.Atoi(os.Getenv(SlowdownEnv))
	if err != nil || factor < 1 {
		return timeout
	}
	return timeout * time.Duration(factor)
}

// Pause returns the delay before the next poll: a tenth of the time since begin, between 20 and 500
// ms. Many polls cost a request or a process, and labs share the CPU.
func Pause(begin time.Time) time.Duration {
	return min(max(time.Since(begin)/10, 20*time.Millisecond), 500*time.Millisecond)
}

// Must ends the test on an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Bounded returns a context that expires after Patience. Unlike t.Context, it also works in
// cleanups.
func Bounded(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), Patience)
	t.Cleanup(cancel)
	return ctx
}

// Eventually polls ok until it returns nil, and fails the test with the last error after Patience.
func Eventually(t testing.TB, what string, ok func(ctx context.Context) error) {
	t.Helper()
	Within(t, Patience, what, ok)
}

// Within is like Eventually, with a custom timeout. It may be used in cleanups.
func Within(t testing.TB, limit time.Duration, what string, ok func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), limit)
	defer cancel()
	var previous error
	for begin := time.Now(); ; {
		err := ok(ctx)
		if err == nil {
			return
		}
		// If the timeout interrupted this attempt, its error may only be "signal: killed".
		if ctx.Err() != nil {
			err = errors.Join(previous, err)
		}
		previous = err
		select {
		case <-ctx.Done():
			t.Fatalf("%s: not within %s: %v", what, limit, err)
		case <-time.After(Pause(begin)):
		}
	}
}
