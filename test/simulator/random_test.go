package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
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

	// fixedSeeds is how many seeds, from 1 on, are known to pass. They catch regressions
	// on every machine alike, so one must fail twice in three runs. Fresh seeds look for new
	// faults, and there a single failure counts.
	fixedSeeds = 39

	// shownEntries is how much of the timeline a failure prints, besides the faults.
	shownEntries = 120
)

// TestRandomFaults runs the fixed seeds for a minute at most, and in a soak fresh ones for
// an hour. CCM_SEED runs one seed. CCM_SIMULATE chooses the duration, also from CCM_SEED on.
func TestRandomFaults(t *testing.T) {
	first, budget := "1", "1m"
	switch {
	case os.Getenv("CCM_SEED") != "":
		first, budget = os.Getenv("CCM_SEED"), "0s"
	case os.Getenv("CCM_SOAK") != "":
		first, budget = fmt.Sprint(rand.Uint32()), "1h"
	}
	seed, seedErr := strconv.ParseUint(first, 10, 64)
	long, longErr := time.ParseDuration(cmp.Or(os.Getenv("CCM_SIMULATE"), budget))
	if err := errors.Join(seedErr, longErr); err != nil {
		t.Fatalf("CCM_SEED or CCM_SIMULATE: %v", err)
	}
	count, fixed := uint64(0), os.Getenv("CCM_SEED")+os.Getenv("CCM_SOAK")+os.Getenv("CCM_SIMULATE") == ""
	for began := time.Now(); count == 0 || time.Since(began) < long && !(fixed && count == fixedSeeds); count++ {
		t.Run(fmt.Sprint("seed=", seed+count), func(t *testing.T) {
			failure := simulate(t, seed+count, long == 0 && testing.Verbose())
			if fixed && failure != "" {
				t.Logf("%s\nthe scheduler's choices are no part of the seed, so this counts if it recurs", failure)
				failure = cmp.Or(simulate(t, seed+count, false), simulate(t, seed+count, false))
			}
			if failure != "" {
				t.Error(failure)
			}
		})
	}
	t.Logf("%d seeds in at most %s", count, long)
}

// simulate plays the faults of a seed. If a check fails, it returns that with the timeline.
func simulate(t *testing.T, seed uint64, verbose bool) (failure string) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seed, 0))
		k := newChecker(newCluster(t, drawLayout(r), services))
		if seed%2 == 0 {
			k.change(func() { k.wiring.drops = lossy })
		}
		var all []episode
		for range episodes {
			all = append(all, k.drawEpisode(r))
		}
		all[episodes-1].rest = refreshWithin + agreeWithin
		k.watch(k.config.Membership.Settle + leaveWithin)
		for _, e := range all {
			k.play(e)
		}
		if verbose {
			t.Logf("%+v\n%s", k.layout, k.timeline.text(math.MaxInt))
		}
		if k.failed() {
			failure = fmt.Sprintf("%s\nagain: CCM_SEED=%d go test ./test/simulator -run RandomFaults -count 20\n%+v\n%s",
				k.failure, seed, k.layout, k.timeline.text(shownEntries))
		}
	})
	return failure
}
