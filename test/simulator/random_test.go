package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/judge"
)

func TestMain(m *testing.M) {
	klog.SetLogger(logr.Discard())
	utilruntime.ErrorHandlers = nil // they share one clock among all simulations
	runtime.GOMAXPROCS(1)           // more threads would only spin
	os.Exit(m.Run())
}

const (
	episodes = 6
	services = 4
)

// fixedSeeds run in every suite, with one try each. docs/testing.md says why there are no more.
var fixedSeeds = []uint64{49, 103, 127}

// TestRandomFaults runs the fixed seeds, and in a soak fresh ones for an hour. CCM_SEED runs
// one seed. CCM_SIMULATE runs seeds for that long: fresh ones, or those from CCM_SEED on.
func TestRandomFaults(t *testing.T) {
	var all judge.Tally
	failed := 0
	for seed := range seeds(t) {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulate(t, seed, &all) }) {
			failed++
		}
	}
	t.Logf("%d of %d seeds failed. %s", failed, all.Runs, all)
}

// seeds yields the seeds that the environment asks for.
func seeds(t *testing.T) func(yield func(uint64) bool) {
	first, budget := os.Getenv("CCM_SEED"), os.Getenv("CCM_SIMULATE")
	if first == "" && budget == "" {
		if !promises.Soak() {
			return slices.Values(fixedSeeds)
		}
		budget = "1h"
	}
	seed, seedErr := strconv.ParseUint(cmp.Or(first, fmt.Sprint(rand.Uint32())), 10, 64)
	long, longErr := time.ParseDuration(cmp.Or(budget, "0s"))
	if err := errors.Join(seedErr, longErr); err != nil {
		t.Fatalf("CCM_SEED or CCM_SIMULATE: %v", err)
	}
	return func(yield func(uint64) bool) {
		began := time.Now()
		for yield(seed) && time.Since(began) < long {
			seed++
		}
	}
}

// simulate plays the faults of a seed, judges the run, and adds it to a tally, also if it fails.
func simulate(t *testing.T, seed uint64, all *judge.Tally) {
	synctest.Test(t, func(t *testing.T) {
		chance := rand.New(rand.NewPCG(seed, 0))
		r := newRecorder(newCluster(t, drawLayout(chance), services))
		for range episodes {
			r.play(r.drawEpisode(chance))
		}
		r.finish()
		all.Add(r.verdict().Tally)
		switch {
		case t.Failed():
			t.Logf("to repeat it until it fails again:\nCCM_SEED=%d go test ./test/simulator -run RandomFaults -count 200 -failfast", seed)
		case testing.Verbose() && os.Getenv("CCM_SEED") != "" && os.Getenv("CCM_SIMULATE") == "":
			t.Logf("%+v\n%s", r.layout, r.timeline.whole())
		}
	})
}
