package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	episodes = 6
	services = 4
)

func TestRandomFaults(t *testing.T) {
	generator{
		fixedSeeds: []uint64{49, 103, 127}, // the last one uses slow gossip
		soak:       time.Hour, layout: drawLayout, faults: layout.layer2Faults,
	}.run(t)
}

// A generator turns a seed into a cluster and its faults.
type generator struct {
	fixedSeeds []uint64      // always run, with one attempt each
	soak       time.Duration // for how long a soak runs random seeds

	layout func(*rand.Rand) layout
	faults func(layout) faultSet
}

// run runs the fixed seeds, and in a soak also random seeds. CCM_SEED runs a single seed instead.
// CCM_SIMULATE runs consecutive seeds for the given duration, starting at CCM_SEED or at a random seed.
func (g generator) run(t *testing.T) {
	first, budget := os.Getenv("CCM_SEED"), os.Getenv("CCM_SIMULATE")
	seed, seedErr := strconv.ParseUint(cmp.Or(first, fmt.Sprint(rand.Uint32())), 10, 64)
	long, longErr := time.ParseDuration(cmp.Or(budget, g.soak.String()))
	if err := errors.Join(seedErr, longErr); err != nil {
		t.Fatalf("CCM_SEED or CCM_SIMULATE: %v", err)
	}
	switch {
	case budget != "":
		g.explore(t, seed, long)
	case first != "":
		g.mustPass(t, seed)
	case suite.Soak():
		g.mustPass(t, g.fixedSeeds...)
		g.explore(t, seed, long)
	default:
		g.mustPass(t, g.fixedSeeds...)
	}
}

// mustPass runs the seeds, and fails the test on any finding that is not a known fault.
func (g generator) mustPass(t *testing.T, seeds ...uint64) {
	var all checker.Tally
	for _, seed := range seeds {
		g.simulate(t, seed, false, func(r *recorder) {
			all.Add(r.verdict().Tally)
			if testing.Verbose() && os.Getenv("CCM_SEED") != "" && !r.t.Failed() {
				r.t.Logf("%+v\n%s", r.layout, r.timeline.whole())
			}
		})
	}
	t.Log(all)
}

// explore runs consecutive seeds, starting at first, for the duration long. A seed that reveals a
// bug fails the test. Other failing seeds are rare combinations, which fail it only if there are
// too many. A seed whose known faults may hide a bug is repeated too, but does not count as rare.
func (g generator) explore(t *testing.T, first uint64, long time.Duration) {
	var all checker.Tally
	var rare []uint64
	began := time.Now()
	for seed := first; seed == first || time.Since(began) < long; seed++ {
		var v checker.Verdict
		noBug := g.simulate(t, seed, false, func(r *recorder) {
			v = r.check()
			all.Add(v.Tally)
			r.failForBugs(v.Unknown())
		})
		failed := len(v.Unknown()) > 0
		if !noBug || !failed && !v.MayHideBug() {
			continue
		}
		passesAlone := g.simulate(t, seed, true, func(r *recorder) { r.verdict() })
		if failed && passesAlone {
			rare = append(rare, seed)
		}
	}
	t.Logf("%d of %d seeds from %d on failed by a rare combination: %v\n%s", len(rare), all.Runs, first, rare, all)
	if limit := tooManyRare(all.Runs); len(rare) >= limit {
		t.Errorf("%d of %d seeds failed, want fewer than %d", len(rare), all.Runs, limit)
	}
}

// tooManyRare returns the number of rare combinations that fails the test: 1.6 % of the seeds, but
// at least ten, because a small sample could reach that rate by chance.
func tooManyRare(seeds int) int {
	return max(10, seeds*16/1000)
}

// failForBugs fails the test if one of the findings is a bug, and otherwise only prints them.
func (r *recorder) failForBugs(findings []checker.Finding) {
	if len(findings) == 0 {
		return
	}
	for _, f := range findings {
		if why := r.run.Bug(f); why != "" {
			r.t.Errorf("the finding at %s is a bug: %s", f.At, why)
			r.fail(findings)
			return
		}
	}
	r.t.Logf("FAILING SEED: %d findings, the first %s", len(findings), findings[0])
	r.save()
}

// simulate runs a seed's faults in a subtest, calls atEnd, and reports whether the subtest passed.
// With oneAtATime, faults do not overlap and no packet is lost.
func (g generator) simulate(t *testing.T, seed uint64, oneAtATime bool, atEnd func(*recorder)) bool {
	name, again := fmt.Sprint("seed=", seed), fmt.Sprint("CCM_SEED=", seed)
	if oneAtATime {
		name += ",one fault at a time"
		again += " CCM_SIMULATE=0s"
	}
	if os.Getenv("CCM_LARGE") != "" {
		again += " CCM_LARGE=1"
	}
	test := t.Name()
	return t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			l := g.layout(chance)
			l.hosts = l.drawHosts()
			if oneAtATime {
				l.losing = 0
			}
			r := newRecorder(newCluster(t, l, services))
			for range episodes {
				parts := []episode{r.drawEpisode(chance, g.faults(l))}
				drained := r.drawDrain(chance, parts[0])
				if oneAtATime {
					parts = parts[0].oneAtATime()
				}
				r.whileDrained(drained, func() {
					for _, e := range parts {
						r.play(e)
					}
				})
			}
			r.finish()
			atEnd(r)
			if t.Failed() {
				t.Logf("to repeat it until it fails again:\n%s go test ./test/simulator -run %s -count 200 -failfast", again, test)
			}
		})
	})
}
