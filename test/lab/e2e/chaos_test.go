package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// A fault affects a node from begin until repair.
type fault struct {
	name          string
	begin, repair func(hosts ...string)
	effect        effect
}

// An effect describes how a fault affects the announcement of its node's addresses.
type effect int

const (
	harmless effect = iota
	silences        // replies may stop without warning, until a failover
	ends            // the announcer exits, and the next candidate stands in at once
	deafens         // the node receives no gossip, and may miss that it is the next candidate
	blinds          // the node does not learn of new homes
)

// in reports whether either fault has effect e.
func (e effect) in(pair []fault) bool {
	return slices.ContainsFunc(pair, func(f fault) bool { return f.effect == e })
}

// bounds returns for how long an address may be unanswered during two faults, and for how
// long two MACs may answer.
func bounds(pair []fault) (unreachable, twice time.Duration) {
	if silences.in(pair) || ends.in(pair) && deafens.in(pair) {
		return 2 * promises.FailoverByGossip.Bound(), time.Second // one takeover for each fault
	}
	return suite.Bound(3*time.Second, time.Second), time.Second
}

// passOverTimeout is how long an address may be unreachable or have two owners because a node has
// lost the API server. See pkg/announcer/plan/README.md.
const passOverTimeout = 20 * time.Second

// broken fails the test with how, unless the violation matches a known fault: one of the two faults
// hid the other from a node, for at most passOverTimeout.
func broken(t *testing.T, pair []fault, long time.Duration, how error) {
	t.Helper()
	if silences.in(pair) && blinds.in(pair) && long <= passOverTimeout {
		promises.Known("missed-change").Seen(t, how)
		return
	}
	t.Error(how)
}

// dropGossip returns a function that drops the gossip to a host (direction "daddr") or from it
// ("saddr").
func dropGossip(t *testing.T, direction string) func(...string) {
	return func(hosts ...string) {
		h, err := cluster.Host(hosts[0])
		must(t, err)
		match := fmt.Sprintf("ip %s %s meta l4proto { tcp, udp } th dport %d", direction, h.IPv4, product.GossipPort)
		must(t, cluster.Drop(t.Context(), match, hosts...))
	}
}

// faults returns all kinds of fault. Only the first makes a node unreachable, and records the
// period in cuts.
func faults(t *testing.T, cuts cutLog) []fault {
	return []fault{
		{"plug", func(h ...string) { cuts.begin(h[0]); cut(t)(h...) }, func(h ...string) { plug(t)(h...); cuts.end(h[0]) }, silences},
		{"kill", kill(t), revive(t), ends},
		{"rollout", func(h ...string) { terminate(t, h[0]) }, revive(t), ends},
		{"stall", func(h ...string) { must(t, installed.Announcer(h[0]).Pause()) }, func(h ...string) { must(t, installed.Announcer(h[0]).Resume()) }, silences},
		{"no gossip to", dropGossip(t, "daddr"), plug(t), deafens},
		{"no gossip from", dropGossip(t, "saddr"), plug(t), harmless},
		{"no API server for", func(h ...string) { must(t, cluster.CutAPI(t.Context(), h...)) }, plug(t), blinds},
	}
}

// fixedSeed makes the same faults in every run outside a soak. In TestRandomFaults they are a stall
// with a rollout, and then blocked gossip with a pulled plug while the API server is down.
const fixedSeed = "8"

// seeded returns the source of a test's faults. A soak draws a fresh seed, and CCM_SEED sets one.
func seeded(t *testing.T) *rand.Rand {
	text := fixedSeed
	if suite.Soak() {
		text = fmt.Sprint(rand.Uint32())
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("CCM_SEED"), text), 10, 64)
	must(t, err)
	t.Logf("CCM_SEED=%d repeats these faults", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// TestRandomFaults watches 50 addresses and injects two faults at a time, while Services are
// created and deleted and the API server fails. It runs two rounds, or an hour in a soak.
func TestRandomFaults(t *testing.T) {
	const settleTimeout = 2 * time.Minute
	r := seeded(t)
	atRest(t)
	t.Cleanup(func() { restarted(t, document); keepCCMs(t) })
	enforce(t, withHomes(withMembership(settling)))
	pods, cuts := markable(t, "chaos-marks"), cutLog{}
	defer cuts.checkMarks(t, time.Now(), pods)
	f := launch(t, "chaos")

	until := time.Now().Add(time.Hour - settleTimeout)
	goesOn := func(round int) bool { return round < 2 || suite.Soak() && time.Now().Before(until) }
	for round := 0; goesOn(round) && !t.Failed(); round++ {
		keepCCMs(t)
		passing := create(t, lab.LoadBalancer("chaos", fmt.Sprint("churn-", round), "web"))
		f.befall(t, r, cuts, round%8 == 1)
		keepCCMs(t)
		address(t, passing)
		distinct(t, allocatedIPs(t, "chaos"), addressSetSize+1)
		allKnow(t, passing, true)
		remove(t, passing)
		allKnow(t, passing, false) // a disconnected watch would be a third fault in the next round
		f.settled(t, time.Now(), patience)
	}
	if !t.Failed() {
		f.endsAtHome(t, settleTimeout)
	}
}

// allKnow waits until every announcer has s in its snapshot or, if want is false, until none has.
func allKnow(t *testing.T, s *corev1.Service, want bool) {
	t.Helper()
	eventually(t, "the announcers to catch up with "+s.Name, func(ctx context.Context) error {
		for _, n := range names() {
			page, err := debug(ctx, n)
			if err != nil {
				return err
			}
			if slices.Contains(page.World.Services, struct{ Namespace, Name string }{s.Namespace, s.Name}) != want {
				return fmt.Errorf("%s has not", n)
			}
		}
		return nil
	})
}

// endsAtHome waits until no node is settling. Each address must then be on its home node, so that
// no move is pending.
func (f *addressSet) endsAtHome(t *testing.T, within time.Duration) {
	eventuallyWithin(t, within, "no node to settle", func(ctx context.Context) error {
		page, err := debug(ctx, names()[0])
		if err == nil && slices.ContainsFunc(page.World.Members, func(m debugMember) bool { return m.Settling }) {
			return fmt.Errorf("the members are %+v", page.World.Members)
		}
		return err
	})
	owners := f.settled(t, time.Now(), healBound)
	allAtHome(t, "chaos", owners)
	t.Logf("in the end the nodes own %v", shares(owners))
}

// befall injects two overlapping random faults on two nodes, and checks the client's observations.
func (f *addressSet) befall(t *testing.T, r *rand.Rand, cuts cutLog, apiOutage bool) {
	all, order, mark := faults(t, cuts), r.Perm(nodes), time.Now()
	pair := []fault{all[r.IntN(len(all))], all[r.IntN(len(all))]}
	pause := func() { time.Sleep(time.Duration(200+r.IntN(3800)) * time.Millisecond) }
	if apiOutage {
		must(t, cluster.StopAPI())
	}
	for i, fault := range pair {
		t.Logf("%s %s %s", time.Now().Format("15:04:05.000"), fault.name, names()[order[i]])
		fault.begin(names()[order[i]])
		pause()
	}
	for _, i := range r.Perm(len(pair)) {
		t.Logf("%s repaired %s", time.Now().Format("15:04:05.000"), names()[order[i]])
		pair[i].repair(names()[order[i]])
		pause()
	}
	if apiOutage {
		must(t, cluster.StartAPI(bounded(t)))
	}
	allSeeAll(t)

	longest, longestOverlap := bounds(pair)
	for _, a := range f.addresses {
		o := f.watcher.Of(a)
		for _, gap := range o.Gaps(longest) {
			asking := time.Duration(len(o.Questions(gap.From, gap.To))) * addressSetInterval // less if the client got no CPU
			if gap.To.After(mark) && asking >= longest {
				broken(t, pair, gap.Length(), fmt.Errorf("%s was not answered for %s from %s on, want %s at most", a, gap.Length(), gap.From.Format("15:04:05.000"), longest))
			}
		}
		if long, err := overlap(o, mark, longestOverlap); err != nil {
			broken(t, pair, long, fmt.Errorf("%s: %w", a, err))
		}
	}
}

// oneMAC fails the test if two MACs have answered for an address for longer than a bound.
func (f *addressSet) oneMAC(t *testing.T, since time.Time, bound time.Duration) {
	t.Helper()
	for _, a := range f.addresses {
		if _, err := overlap(f.watcher.Of(a), since, bound); err != nil {
			t.Errorf("%s: %v", a, err)
		}
	}
}

// overlap returns the longest time for which two MACs have answered, and an error if that
// exceeds a bound.
func overlap(o *observe.Observation, since time.Time, bound time.Duration) (time.Duration, error) {
	from, long := twoMACs(o.Replies(since, time.Time{}))
	if long <= bound {
		return long, nil
	}
	return long, fmt.Errorf("%v answered for %s from %s on, want %s at most", o.MACs(from, from.Add(long)), long, from.Format("15:04:05.000"), bound)
}

// twoMACs returns the longest stretch in which the replies kept changing their MAC.
func twoMACs(replies []observe.Reply) (from time.Time, long time.Duration) {
	var began, last time.Time
	for i := 1; i < len(replies); i++ {
		if replies[i].MAC == replies[i-1].MAC {
			continue
		}
		if replies[i].Time.Sub(last) > 4*addressSetInterval {
			began = replies[i].Time
		}
		if last = replies[i].Time; last.Sub(began) > long {
			from, long = began, last.Sub(began)
		}
	}
	return from, long
}

// CPU load, 5 % packet loss between nodes, and faults of up to 10 s that leave the owner's node
// running must move no address. A soak runs for an hour, with twenty busy loops in place of the
// other labs. CCM_BUSY overrides the duration.
func TestBusyMachineMovesNoAddress(t *testing.T) {
	r := seeded(t)
	atRest(t)
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("CCM_BUSY"), fmt.Sprint(times(25, 3600), "s")))
	must(t, err)
	f := launch(t, "busy")
	suspectedBefore := suspicions()
	owners, mark := f.settled(t, time.Now(), patience), time.Now()
	defer heal(t, names()...)
	lossy := func(node string) {
		plug(t)(node)
		must(t, cluster.Drop(t.Context(), "ether saddr "+macOf(node)+" numgen random mod 100 < 5", node))
	}
	for _, n := range names() {
		lossy(n)
	}
	for i := range times(2, 20) {
		p, err := cluster.Start(lab.Client, fmt.Sprintf("busy-%d", i), []string{"sh", "-c", "while :; do :; done"}, nil)
		must(t, err)
		defer func() { must(t, p.Kill()) }()
	}
	stayed := func(since time.Time) {
		for a, who := range owners {
			if macs := f.watcher.Of(a).MACs(since, time.Now()); !slices.Equal(macs, []string{macOf(who)}) {
				t.Fatalf("%v answered for %s, which %s owns", macs, a, who)
			}
		}
	}
	sparing := faults(t, nil)[1:]
	stalls := sparing[slices.IndexFunc(sparing, func(f fault) bool { return f.name == "stall" })]
	for i := 0; time.Since(mark) < duration; i++ {
		fault, node, long := sparing[r.IntN(len(sparing))], names()[r.IntN(nodes)], 10*time.Second>>(i%5)
		if !suite.Soak() { // a few rounds of the hardest kind
			fault = stalls
		}
		t.Logf("%s %s %s for %s", time.Now().Format("15:04:05.000"), fault.name, node, long)
		fault.begin(node)
		time.Sleep(long)
		fault.repair(node)
		lossy(node)
		allSeeAll(t)
		time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
		stayed(mark.Add(max(0, time.Since(mark)-time.Minute))) // while the logs still show the cause
	}
	stayed(mark)

	// Packet loss makes baseline probes fail, so peers must check healthy owners under this load.
	suspected := suspicions() - suspectedBefore
	t.Logf("owners were suspected of not forwarding %d times", suspected)
	if suspected == 0 && duration >= 20*time.Minute {
		t.Error("want some, or the peer checks were not tested")
	}
}
