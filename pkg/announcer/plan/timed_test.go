//go:build !race

package plan

import (
	"crypto/sha256"
	"syscall"
	"testing"
	"time"
)

// With the race detector these tests would time the detector. scripts/test runs them without it.

const manyAddresses = 10000

// The test checks the documented time limits for a pass with 10,000 addresses and 1,000 nodes, with
// a margin of a factor of two. It measures CPU time per worker, because test hosts have other load.
// A cold pass must hash every pair of node and address. Without SHA-256 instructions that alone
// takes over a second, and the hashing time then becomes the limit.
func TestLargeClusterIsDecidedInTime(t *testing.T) {
	s := largeCluster(t, manyAddresses, 1000, false)
	t.Run("Hash", func(t *testing.T) { decidedInTime(t, s) })
	t.Run("HomesSiblingsAndPreferences", func(t *testing.T) { decidedInTime(t, withHomes(s, 4)) })
	s.Services = s.Services[:manyAddresses/100]
	before := processorTime(t)
	naiveRanking(s)
	t.Logf("the rule of others, cold: 100 times %s", processorTime(t)-before)
}

func decidedInTime(t *testing.T, s Snapshot) {
	lost := Lose(s, nodeName(501))
	var p Planner
	for _, step := range []struct {
		what  string
		s     Snapshot
		bound time.Duration
	}{
		{"cold", s, max(time.Second, hashingTime(t, manyAddresses*len(s.Nodes)))},
		{"nothing changed", s, 50 * time.Millisecond},
		{"one loss", lost, 100 * time.Millisecond},
		{"one join", s, 100 * time.Millisecond},
	} {
		before := processorTime(t)
		p.Decide(step.s)
		took := processorTime(t) - before
		t.Logf("%s: %s, with a bound of %s", step.what, took, step.bound)
		if took > 2*step.bound {
			t.Errorf("%s: %s, want %s", step.what, took, step.bound)
		}
	}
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
		before := processorTime(t)
		p.Decide(step.s)
		peerings := p.Peerings()
		took := processorTime(t) - before
		t.Logf("%s: %s", step.what, took)
		if took > 2*step.bound {
			t.Errorf("%s: %s, want %s", step.what, took, step.bound)
		}
		if len(peerings) != 4 || len(peerings[3].Routes) != len(step.s.Services) {
			t.Fatalf("%s: %d peerings", step.what, len(peerings))
		}
	}
}

// hashingTime estimates the CPU time for n short SHA-256 hashes on this host. It samples with as
// many workers as a pass uses, because they may share a core.
func hashingTime(t *testing.T, n int) time.Duration {
	const oneIn = 4
	text := []byte(nodeName(1) + "#192.0.2.1")
	before := processorTime(t)
	inParallel(n/oneIn, func(int) { sha256.Sum256(text) })
	return oneIn * (processorTime(t) - before)
}

// processorTime returns the user and system CPU time that this process has used.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
