package expect_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// A recorder saves a fatal failure instead of failing the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWithinReportsTheLastCompleteAttempt(t *testing.T) {
	for _, c := range []struct {
		name    string
		hangsAt int // the attempt that blocks until the timeout, or zero
		want    string
	}{
		{"no attempt hangs", 0, "a pod: not within 50ms: attempt 3"},
		{"the first attempt hangs", 1, "a pod: not within 50ms: signal: killed"},
		{"a later attempt hangs", 3, "a pod: not within 50ms: attempt 2\nsignal: killed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, attempts := &recorder{TB: t}, 0
				done := make(chan struct{})
				go func() {
					defer close(done)
					expect.Within(r, 50*time.Millisecond, "a pod", func(ctx context.Context) error {
						attempts++
						if attempts == c.hangsAt {
							<-ctx.Done()
							return errors.New("signal: killed")
						}
						return fmt.Errorf("attempt %d", attempts)
					})
				}()
				<-done
				if r.failure != c.want {
					t.Errorf("the failure is %q, want %q", r.failure, c.want)
				}
			})
		})
	}
}
