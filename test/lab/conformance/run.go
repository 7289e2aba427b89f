package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// A spec needs the CPU while its pods start, and mostly waits afterwards. So of the specs
// that are younger than busyFor, atOnce run side by side.
const (
	atOnce  = 4
	busyFor = 30 * time.Second
)

// A runner runs one spec, and returns Ginkgo's outcomes and the name of its log.
type runner func(context.Context, spec) (outcomes []outcome, log string, err error)

// A tally prints verdicts as they come, and counts them.
type tally struct {
	out io.Writer

	mu     sync.Mutex
	counts map[verdict]int
}

func (t *tally) add(s spec, v verdict, took time.Duration, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[v]++
	fmt.Fprintf(t.out, "%-11s %4.0f s  %s\n", v, took.Seconds(), s.text)
	for line := range strings.Lines(reason) {
		fmt.Fprintf(t.out, "%22s%s\n", "", strings.TrimSuffix(line, "\n"))
	}
}

// runSpecs runs the chosen specs, goes on past a failure, and names the deviations that
// it did not run.
func runSpecs(ctx context.Context, chosen []spec, run runner, out io.Writer) error {
	t := &tally{out: out, counts: map[verdict]int{}}
	var group errgroup.Group
	busy := make(chan struct{}, atOnce)
	for _, s := range chosen {
		busy <- struct{}{}
		release := sync.OnceFunc(func() { <-busy })
		time.AfterFunc(busyFor, release)
		group.Go(func() error {
			defer release()
			return t.run(ctx, s, run)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, s := range specs {
		if s.deviation != "" && !slices.Contains(chosen, s) {
			t.add(s, notRun, 0, "fails by design: "+s.uncounted)
		}
	}
	fmt.Fprintf(out, "==> of %d specs: %d passed, %d failed, %d deviate by design, %d not counted, %d not run\n",
		len(specs), t.counts[passed], t.counts[failed], t.counts[deviates], t.counts[uncounted], len(specs)-len(chosen))
	if n := t.counts[failed]; n > 0 {
		return fmt.Errorf("%d of %d specs failed", n, len(chosen))
	}
	return nil
}

// run adds the verdict on a spec. It fails only when ctx has ended.
func (t *tally) run(ctx context.Context, s spec, run runner) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	begin := time.Now()
	outcomes, log, err := run(ctx, s)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	v, reason := s.evaluate(outcomes)
	if err != nil {
		v, reason = failed, err.Error()
	}
	if v == failed {
		reason += "\nsee " + log
	}
	t.add(s, v, time.Since(begin), reason)
	return nil
}

// runControl checks that the specs depend on the announcers, which the caller has removed.
func runControl(ctx context.Context, run runner, out io.Writer) error {
	outcomes, log, err := run(ctx, control)
	if err != nil {
		return err
	}
	if len(outcomes) != 1 || outcomes[0].state != "failed" {
		return fmt.Errorf("the spec must fail without announcers, and Ginkgo reports %q: see %s", outcomes, log)
	}
	fmt.Fprintln(out, "it fails:", outcomes[0].message)
	return nil
}
