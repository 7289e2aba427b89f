package cputime

import (
	"crypto/sha256"
	"testing"
	"time"
)

// recorder is a test that records its failure, and does not fail the real test.
type recorder struct {
	testing.TB
	failed bool
}

func (r *recorder) Errorf(string, ...any) { r.failed = true }

func TestCheckRepeatsOnlyAfterAMiss(t *testing.T) {
	const limit = time.Second
	for _, c := range []struct {
		slowSamples, wantSamples int
		wantFailure              bool
	}{{0, 1, false}, {1, 2, false}, {2, 3, false}, {3, 3, true}} {
		r, samples := &recorder{TB: t}, 0
		Check(r, func(s *Sample) {
			samples++
			took := limit
			if samples <= c.slowSamples {
				took++
			}
			s.AtMost("first step", took, limit)
			s.AtMost("second step", 0, limit)
		})
		if samples != c.wantSamples || r.failed != c.wantFailure {
			t.Errorf("%+v: got %d samples, and failure is %t", c, samples, r.failed)
		}
	}
}

func TestClocksCountWorkAndNoSleep(t *testing.T) {
	const d = 50 * time.Millisecond
	workElsewhere := func() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for used := time.Duration(0); used < d; {
				used += OfGoroutine(func() { sha256.Sum256(make([]byte, 1<<16)) })
			}
		}()
		<-done
	}
	if got := Of(workElsewhere); got < d {
		t.Errorf("Of counts %s of another goroutine's work, want at least %s", got, d)
	}
	if got := OfGoroutine(workElsewhere); got >= d {
		t.Errorf("OfGoroutine counts %s of another goroutine's work", got)
	}
	if got := Of(func() { time.Sleep(d) }); got >= d {
		t.Errorf("Of counts %s of sleep", got)
	}
}
