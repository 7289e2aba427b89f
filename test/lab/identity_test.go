package lab

import (
	"errors"
	"os"
	"strconv"
	"testing"
)

// PIDs wrap around within minutes while several labs run, and most are reused for threads.
func TestEndedProcessIsDoneWhoeverHasItsNumber(t *testing.T) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil || len(threads) < 2 {
		t.Fatalf("%d threads, %v", len(threads), err)
	}
	for _, thread := range threads {
		number, _ := strconv.Atoi(thread.Name())
		if err := (processID{PID: number}).signal(0); !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("number %d: %v", number, err)
		}
	}
}
