package scale

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// churnTime is how long each rate of pod changes lasts.
const churnTime = 10 * time.Second

// One real announcer with the nftables rules runs among imitated members. Each change moves a pod to
// another node, and no IP moves. The releases take turns, so that they do not compete for the CPU.
func TestPodChurn(t *testing.T) {
	if !promises.Soak() {
		t.Skip("needs two cores for itself: make soak runs it")
	}
	previous := previousRelease(t)
	for _, c := range []struct {
		workload
		bounded bool // otherwise the figures are only reported
	}{
		{workload{services: 2000, members: 50, policy: "Cluster"}, true},
		{workload{services: services, members: nodes, policy: "Cluster"}, false},
		{workload{services: 2000, members: 50, policy: "Local"}, false},
	} {
		t.Run(fmt.Sprint(c.policy, "-", c.services), func(t *testing.T) {
			var one, twenty, previousTwenty time.Duration
			t.Run("Previous", func(t *testing.T) { _, previousTwenty = c.churn(t, previous) })
			t.Run("Current", func(t *testing.T) { one, twenty = c.churn(t, current) })
			if !c.bounded {
				return
			}
			if twenty > 3*one {
				t.Errorf("twenty changes a second take %s, want at most three times %s", twenty, one)
			}
			checkNoWorse(t, "CPU time for twenty changes a second", twenty, previousTwenty)
		})
	}
}

// churn returns the CPU time that r's announcer needs at one pod change a second, and at twenty.
func (w workload) churn(t *testing.T, r release) (one, twenty time.Duration) {
	a, api, _ := w.start(t, r)
	next := 0 // the Service whose pod moves next
	cost := func(perSecond int) time.Duration {
		interval := time.Second / time.Duration(perSecond)
		began, cpuBefore, passesBefore := time.Now(), a.cpu(t), a.passes(t)
		for due := interval; due <= churnTime; due += interval {
			moved := slice(next, w.members)
			moved.Endpoints[1].NodeName = new(nodeName((w.home(next) + 1) % w.members))
			api.Put(moved)
			next++
			time.Sleep(due - time.Since(began))
		}
		used, passes := a.cpu(t)-cpuBefore, a.passes(t)-passesBefore
		t.Logf("%d changes a second: %.1f %% of a core, and %d passes", perSecond, 100*used.Seconds()/churnTime.Seconds(), passes)
		if passes < int(churnTime.Seconds())/2 {
			t.Error("the announcer has not followed the changes")
		}
		return used
	}
	one = cost(1)
	twenty = cost(20)
	w.waitServed(t, a, 0)
	return one, twenty
}

// passes returns the number of reconcile passes so far.
func (a announcer) passes(t *testing.T) (count int) {
	t.Helper()
	page, err := a.metrics()
	must(t, err)
	_, value, _ := strings.Cut(page, "\nannouncer_pass_duration_seconds_count ")
	_, err = fmt.Sscan(value, &count)
	must(t, err)
	return count
}
