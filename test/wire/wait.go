package wire

import (
	"testing"
	"time"
)

// Eventually calls check until it succeeds, and fails the test with the last error after the
// timeout within. Many checks start a program, so the pause between attempts grows to a tenth of
// the elapsed time, up to half a second.
func Eventually(t testing.TB, within, pause time.Duration, check func() error) {
	t.Helper()
	begin := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Since(begin) > within {
			t.Fatalf("after %s: %v", within, err)
		}
		time.Sleep(max(pause, min(time.Since(begin)/10, 500*time.Millisecond)))
	}
}
