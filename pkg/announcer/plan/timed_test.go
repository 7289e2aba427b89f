//go:build !race

package plan

import (
	"crypto/sha256"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// With the race detector these tests would time the detector. scripts/test runs them without it.

const manyAddresses = 10000

// The test checks the time limits for a pass with 10,000 addresses and 1,000 nodes, with a margin of
// a factor of two. It measures CPU time, because test hosts have other load.
// A cold pass must hash every pair of node and address. Without SHA-256 instructions that alone
// takes over a second, and the hashing time then becomes the limit.
func TestLargeClusterIsDecidedInTime(t *testing.T) {
	s := largeCluster(t, manyAddresses, 1000, false)
	t.Run("Hash", func(t *testing.T) { decidedInTime(t, s) })
	t.Run("HomesSiblingsAndPreferences", func(t *testing.T) { decidedInTime(t, withHomes(s, 4)) })
	s.Services = s.Services[:manyAddresses/100]
	t.Logf("the rule of others, cold: 100 times %s", processorTime(t, func() { naiveRanking(s) }))
}

func decidedInTime(t *testing.T, s Snapshot) {
	lost := Lose(s, nodeName(501))
	var p Planner
	var cold time.Duration
	hashing := hashingTime(t, manyAddresses*len(s.Nodes), func() {
		cold = processorTime(t, func() { p.Decide(s) })
	})
	checkTime(t, "cold", cold, max(time.Second, hashing))
	checkTime(t, "nothing changed", processorTime(t, func() { p.Decide(s) }), 50*time.Millisecond)
	checkTime(t, "one loss", processorTime(t, func() { p.Decide(lost) }), 100*time.Millisecond)
	checkTime(t, "one join", processorTime(t, func() { p.Decide(s) }), 100*time.Millisecond)
}

// The test times a pass with 2,000 Services and four routers, with the same margin as
// TestLargeClusterIsDecidedInTime.
func TestPassWithFourRoutersIsDecidedInTime(t *testing.T) {
	s := routedCluster(t, 2000, 100, false)
	one := s
	one.Services = s.Services[1:]
	var p Planner
	for _, step := range []struct {
		what  string
		s     Snapshot
		bound time.Duration
	}{
		{"cold", s, 100 * time.Millisecond},
		{"nothing changed", s, 10 * time.Millisecond},
		{"one Service less", one, 100 * time.Millisecond},
	} {
		checkTime(t, step.what, processorTime(t, func() { p.Decide(step.s) }), step.bound)
		peerings := p.Peerings()
		if len(peerings) != 4 || len(peerings[3].Routes) != len(step.s.Services) {
			t.Fatalf("%s: %d peerings", step.what, len(peerings))
		}
	}
}

// checkTime fails the test if took is more than twice the bound.
func checkTime(t *testing.T, what string, took, bound time.Duration) {
	t.Helper()
	t.Logf("%s: %s, with a bound of %s", what, took, bound)
	if took > 2*bound {
		t.Errorf("%s: %s, want %s", what, took, bound)
	}
}

// hashingTime estimates the CPU time for n short SHA-256 hashes. It samples while f runs, because the
// speed of a shared core can halve from one second to the next.
func hashingTime(t *testing.T, n int, f func()) time.Duration {
	const (
		sampleSize     = 5000
		sampleInterval = 100 * time.Millisecond
	)
	text := []byte(nodeName(1) + "#192.0.2.1")
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var total time.Duration
	for hashes := sampleSize; ; hashes += sampleSize {
		before := readClock(t, unix.CLOCK_THREAD_CPUTIME_ID)
		for range sampleSize {
			sha256.Sum256(text)
		}
		total += readClock(t, unix.CLOCK_THREAD_CPUTIME_ID) - before
		select {
		case <-done:
			return total / time.Duration(hashes) * time.Duration(n)
		case <-time.After(sampleInterval):
		}
	}
}

// processorTime returns the CPU time that this process uses while f runs. It first collects the
// garbage of earlier code, which can cost as much as a whole pass.
func processorTime(t *testing.T, f func()) time.Duration {
	runtime.GC()
	before := readClock(t, unix.CLOCK_PROCESS_CPUTIME_ID)
	f()
	return readClock(t, unix.CLOCK_PROCESS_CPUTIME_ID) - before
}

func readClock(t *testing.T, clock int32) time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(clock, &now); err != nil {
		t.Errorf("read clock %d: %v", clock, err)
	}
	return time.Duration(now.Nano())
}
