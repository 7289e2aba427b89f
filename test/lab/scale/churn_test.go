package scale

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	// churnTime is how long each kind of pod changes is measured.
	churnTime = 10 * time.Second

	// churnLinger is short, so that connection draining also ends during a measurement.
	churnLinger = 2 * time.Second
)

// A churn is a kind of pod changes, and their rate.
type churn struct {
	name      string
	perSecond int

	// change returns the successive versions of a Service's EndpointSlice.
	change func(w workload, service int) []*discoveryv1.EndpointSlice

	mostWait bool // at most a quarter of the changes may cause a pass
}

// movePod moves one of a Service's pods to the next node. The first pod is on the IP's owner.
func movePod(pod int) func(workload, int) []*discoveryv1.EndpointSlice {
	return func(w workload, service int) []*discoveryv1.EndpointSlice {
		moved := slice(service%w.services, w.members)
		round := 1 + service/w.services
		moved.Endpoints[pod].NodeName = new(nodeName((endpointNode(service%w.services, pod, w.members) + round%2) % w.members))
		return []*discoveryv1.EndpointSlice{moved}
	}
}

// replacePod is one step of a rolling update: a pod starts on another node, and an old pod terminates and
// is deleted. Every fourth time, the old pod is on the IP's owner.
func replacePod(w workload, service int) []*discoveryv1.EndpointSlice {
	old := service % endpointsEach
	replaced := movePod(old)(w, service)[0]
	replaced.Endpoints[old].Addresses = []string{fmt.Sprintf("172.17.%d.%d", service>>8, service&255)}
	started := slice(service, w.members)
	started.Endpoints = append(started.Endpoints, replaced.Endpoints[old])
	terminating := started.DeepCopy()
	terminating.Endpoints[old].Conditions = discoveryv1.EndpointConditions{Ready: new(false), Serving: new(true), Terminating: new(true)}
	return []*discoveryv1.EndpointSlice{started, terminating, replaced}
}

// One real announcer with the nftables rules runs among imitated members. The releases take turns, so that
// they do not compete for the CPU.
func TestPodChurn(t *testing.T) {
	suite.Slow(t, "needs two cores for itself")
	var (
		rest       = churn{name: "at rest"}
		rareMoves  = churn{name: "one move a second", perSecond: 1, change: movePod(1)}
		moves      = churn{name: "moves", perSecond: 20, change: movePod(1)}
		cheapMoves = churn{name: "moves", perSecond: 20, change: movePod(1), mostWait: true}
		updates    = churn{name: "rolling updates", perSecond: 20, change: replacePod}
		lastPods   = churn{name: "owners lose their last pod", perSecond: 20, change: movePod(0)}
	)
	previous := previousRelease(t)
	for _, c := range []struct {
		name string
		workload
		churns []churn
	}{
		{"Layer2", workload{services: 2000, members: 50}, []churn{rest, rareMoves, cheapMoves, updates, lastPods}},
		{"BGP", workload{services: 2000, members: 50, bgp: true}, []churn{rareMoves, cheapMoves, updates}},
		{"TenNodes-Layer2", workload{services: 2000, members: 10}, []churn{moves}},
		{"TenNodes-BGP", workload{services: 2000, members: 10, bgp: true}, []churn{moves}},
		{"TwentyServices-Layer2", workload{services: 20, members: 10}, []churn{moves}},
		{"TwentyServices-BGP", workload{services: 20, members: 10, bgp: true}, []churn{moves}},
		{"Cluster", workload{services: 2000, members: 50, policy: "Cluster"}, []churn{rareMoves, cheapMoves}},
		{"Cluster-5000", workload{services: services, members: nodes, policy: "Cluster"}, []churn{rareMoves, moves}},
	} {
		c.policy, c.linger = cmp.Or(c.policy, "Local"), churnLinger
		t.Run(c.name, func(t *testing.T) {
			var before, now []float64
			t.Run("Previous", func(t *testing.T) { before = c.churn(t, previous, c.churns) })
			t.Run("Current", func(t *testing.T) { now = c.churn(t, current, c.churns) })
			for i := range min(len(before), len(now)) {
				t.Logf("%s: %.1f %% of a core, and %.1f %% in the previous release", c.churns[i].name, now[i], before[i])

				// Frequent Local changes can take all CPU time that is left, so they are only reported.
				bounded := c.policy == "Cluster" || c.churns[i].perSecond <= 1
				if bound := tolerance*before[i] + 1; bounded && now[i] > bound {
					t.Errorf("want at most %.1f %%", bound)
				}
			}
			if c.policy == "Cluster" && len(now) == 2 {
				if one, twenty := now[0], now[1]; twenty > 3*one {
					t.Errorf("twenty changes a second take %.1f %%, want at most three times %.1f %%", twenty, one)
				}
			}
		})
	}
}

// churn returns the CPU time that r's announcer needs for each of churns, in percent of a core.
func (w workload) churn(t *testing.T, r release, churns []churn) (percents []float64) {
	a, api, _ := w.start(t, r)
	next := 0 // the Service that changes next
	for _, c := range churns {
		var steps []*discoveryv1.EndpointSlice
		run := func(d time.Duration) {
			began := time.Now()
			for i := range c.perSecond * int(d.Seconds()) {
				if len(steps) == 0 {
					steps = c.change(w, next)
					next++
				}
				api.Put(steps[0])
				steps = steps[1:]
				time.Sleep(time.Duration(i+1)*time.Second/time.Duration(c.perSecond) - time.Since(began))
			}
			time.Sleep(d - time.Since(began))
		}
		run(churnLinger) // until draining ends as often as it begins
		passesBefore := a.passes(t)
		used := cpuDuring(t, []announcer{a}, func() { run(churnTime) })[0]
		passes, percent := a.passes(t)-passesBefore, 100*used.Seconds()/churnTime.Seconds()
		t.Logf("%s: %.1f %% of a core, and %d passes", c.name, percent, passes)
		if c.perSecond > 0 && passes < int(churnTime.Seconds())/2 {
			t.Error("the announcer has not followed the changes")
		}
		if changes := c.perSecond * int(churnTime.Seconds()); c.mostWait && r == current && passes > changes/4 {
			t.Errorf("%d changes have caused %d passes, want at most a quarter", changes, passes)
		}
		percents = append(percents, percent)
	}
	t.Log(a.memory(t))
	return percents
}

// With BGP, a moved pod's former node drains its connections, and every node relays packets to it.
func TestBystanderWritesItsRulesWithoutAPass(t *testing.T) {
	suite.Slow(t, "is slow")
	w := workload{services: 200, members: 50, policy: "Local", bgp: true}
	a, api, _ := w.start(t, current)
	withoutPass := 0
	const moves = 20
	for service := range moves {
		before := a.passes(t)
		w.moveAndAwaitDraining(t, a, api, service)
		if a.passes(t) == before {
			withoutPass++
		}
	}
	t.Logf("%d of %d moves have reached the kernel without a pass", withoutPass, moves)
	if withoutPass < moves/4 {
		t.Errorf("want at least %d", moves/4)
	}
}

// moveAndAwaitDraining moves a Service's pod, and waits until a's nftables rules list a draining node.
func (w workload) moveAndAwaitDraining(t *testing.T, a announcer, api *fakeapi.Server, service int) {
	t.Helper()
	api.Put(movePod(1)(w, service)[0])
	for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(10 * time.Millisecond) {
		set, err := exec.Command("ip", "netns", "exec", a.namespace, "nft", "list set ip ccm-baremetal former").Output()
		must(t, err)
		if strings.Contains(string(set), addressOf(service)+" . ") {
			return
		}
	}
	t.Fatalf("no node drains %s", addressOf(service))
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
