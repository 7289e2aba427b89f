//go:build !race

package plan

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

// With the race detector these tests would time the detector. scripts/test runs them without it.

const manyAddresses = 10000

// margin is the factor by which a pass may exceed its time limit.
const margin = 2

// The test checks the time limits for a pass with 10,000 addresses and 1,000 nodes.
// A cold pass must hash every pair of node and address. Without SHA-256 instructions that alone
// takes over a second, and the hashing time then becomes the limit.
func TestLargeClusterIsDecidedInTime(t *testing.T) {
	s := largeCluster(t, manyAddresses, 1000, false)
	t.Run("Hash", func(t *testing.T) { decidedInTime(t, s) })
	t.Run("HomesSiblingsAndPreferences", func(t *testing.T) { decidedInTime(t, withHomes(s, 4)) })
	s.Services = s.Services[:manyAddresses/100]
	t.Logf("the rule of others, cold: 100 times %s", cputime.Of(func() { naiveRanking(s) }))
}

func decidedInTime(t *testing.T, s Snapshot) {
	lost := Lose(s, nodeName(501))
	cputime.Check(t, func(sample *cputime.Sample) {
		var p Planner
		var cold time.Duration
		hashing := hashingTime(manyAddresses*len(s.Nodes), func() {
			cold = cputime.Of(func() { p.Decide(s) })
		})
		sample.AtMost("cold", cold, margin*max(time.Second, hashing))
		sample.AtMost("nothing changed", cputime.Of(func() { p.Decide(s) }), margin*50*time.Millisecond)
		sample.AtMost("one loss", cputime.Of(func() { p.Decide(lost) }), margin*100*time.Millisecond)
		sample.AtMost("one join", cputime.Of(func() { p.Decide(s) }), margin*100*time.Millisecond)
	})
}

// The test times a pass with 2,000 Services and four routers.
func TestPassWithFourRoutersIsDecidedInTime(t *testing.T) {
	s := routedCluster(t, 2000, 100, false)
	one := s
	one.Services = s.Services[1:]
	steps := []struct {
		what  string
		s     Snapshot
		bound time.Duration
	}{
		{"cold", s, 100 * time.Millisecond},
		{"nothing changed", s, 10 * time.Millisecond},
		{"one Service less", one, 100 * time.Millisecond},
	}
	cputime.Check(t, func(sample *cputime.Sample) {
		var p Planner
		for _, step := range steps {
			sample.AtMost(step.what, cputime.Of(func() { p.Decide(step.s) }), margin*step.bound)
			peerings := p.Peerings()
			if len(peerings) != 4 || len(peerings[3].Routes) != len(step.s.Services) {
				t.Fatalf("%s: %d peerings", step.what, len(peerings))
			}
		}
	})
}

// hashingTime estimates the CPU time for n short SHA-256 hashes. It samples while f runs, because the
// speed of a shared core can halve from one second to the next.
func hashingTime(n int, f func()) time.Duration {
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

	var total time.Duration
	for hashes := sampleSize; ; hashes += sampleSize {
		total += cputime.OfGoroutine(func() {
			for range sampleSize {
				sha256.Sum256(text)
			}
		})
		select {
		case <-done:
			return total / time.Duration(hashes) * time.Duration(n)
		case <-time.After(sampleInterval):
		}
	}
}
