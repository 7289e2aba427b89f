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

// The bounds that the product promises for a pass with 10,000 addresses and
// 1,000 nodes; a test accepts twice as much. What counts is the time of the
// processor per worker: machines that run tests have other things to do.
// A cold pass must hash each pair of node and address. On a processor without
// instructions for SHA-256 that alone takes over a second, and is the bound then.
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

// A pass with 2,000 Services and four routers; the bound is doubled as in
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

// hashingTime returns what this machine needs for n short hashes. It takes a sample on
// as many workers as a pass has, because they may share a core.
func hashingTime(t *testing.T, n int) time.Duration {
	const oneIn = 4
	text := []byte(nodeName(1) + "#192.0.2.1")
	before := processorTime(t)
	inParallel(n/oneIn, func(int) { sha256.Sum256(text) })
	return oneIn * (processorTime(t) - before)
}

// processorTime returns what this process has used of the processors.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
