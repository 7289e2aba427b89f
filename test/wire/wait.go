package wire

import (
	"testing"
	"time"
)

// Eventually tries until check succeeds, and ends the test with the last error when
// that has taken longer than within. Many checks start a program, so the pause between
// two attempts grows to a tenth of the time waited, and to half a second at most.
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
