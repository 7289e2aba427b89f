package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// TestOwnership watches the owners and outages of 50 addresses from a client, while four nodes die,
// stall, leave and return. It is slow, because all announcers must restart and settle for each new
// setting.
func TestOwnership(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { startMissing(t) })
	f := launch(t, "ownership")
	t.Run("Failures", func(t *testing.T) {
		withoutStandIns(t)
		f.testFailures(t, 2, byGossip, f.unmoved)
	})
	t.Run("RollingUpdate", f.testRollingUpdate)
	t.Run("ReleasesStandInForEachOther", f.testReleasesStandInForEachOther)
	t.Run("Drains", f.testDrains)
	if !suite.All() {
		return // the simulator has the faults below
	}
	t.Run("HalfOfTheNodes", f.testHalfOfTheNodes)
	t.Run("Rapid", func(t *testing.T) {
		defer restarted(t, document)
		restarted(t, withMembership("settle: 0s, standIn: 0s, detection: rapid"))
		// Such fast detection may mistake a stall of the busy machine for a failure, so the other
		// addresses are not checked.
		f.testFailures(t, 2, takeover{2 * 600 * time.Millisecond, 2 * time.Second}, func(testing.TB, loss) {})
	})
	t.Run("ColdStart", f.testColdStart)
	t.Run("TwoLeaveAtOnce", f.testTwoLeaveAtOnce)
	t.Run("Stalls", f.testStalls)
	t.Run("Crashes", f.testCrashes)
	t.Run("StaleNode", f.testStaleNode)
}

// testFailures makes owners fail and return. Other nodes must take their addresses within bound,
// and give them back afterwards. checkOthers verifies that the remaining addresses did not move.
func (f *addressSet) testFailures(t *testing.T, few int, bound takeover, checkOthers func(testing.TB, loss)) {
	for _, fault := range []struct {
		name         string
		take, repair func(testing.TB) func(hosts ...string)
	}{
		{"cut", cut, plug},
		{"killed", kill, revive},
	} {
		var gaps []time.Duration
		for range times(few, 20) {
			var l loss
			canary.Run(t, canary.Detection, func(t testing.TB) {
				l = f.lose(t, 1, fault.take(t))
				f.repair(t, l, fault.repair(t))
				checkOthers(t, l)
			})
			gaps = append(gaps, l.gaps...)
		}
		checkTimes(t, fmt.Sprintf("owners %s %d times, to the next answer for each of their addresses", fault.name, times(few, 20)), gaps, bound)
	}
}

// testHalfOfTheNodes unplugs two of the four nodes at once.
func (f *addressSet) testHalfOfTheNodes(t *testing.T) {
	const bound = 2 * 2 * time.Second
	var gaps []time.Duration
	for range times(1, 5) {
		l := f.lose(t, 2, cut(t))
		f.repair(t, l, plug(t))
		f.unmoved(t, l)
		gaps = append(gaps, l.gaps...)
	}
	checkTimes(t, "half of the nodes cut at once, to the next answer", gaps, takeover{bound, bound})
}

// settling is the default hold-down, which the shared installation turns off.
const settling = "settle: 30s"

// testColdStart runs a scenario in which the announcers of a new cluster start one after the other:
// none of them ends up with more than twice its share.
func (f *addressSet) testColdStart(t *testing.T) {
	defer restarted(t, document)
	enforce(t, withMembership(settling))
	kill(t)(names()...)
	forgetThePast(t)
	apart := time.Duration(times(5, 20)) * time.Second
	for i, n := range names() {
		if i > 0 {
			time.Sleep(apart)
		}
		revive(t)(n)
	}
	whole(t)
	owners := f.settled(t, time.Now(), healBound)
	counts := shares(owners)
	t.Logf("started %s apart; addresses by node: %v", apart, counts)
	for n, share := range counts {
		if most := 2 * addressSetSize / len(names()); share > most {
			t.Errorf("%s owns %d addresses, want at most %d", n, share, most)
		}
	}
}

// testRollingUpdate replaces the announcers one by one, as a DaemonSet does, and checks each
// handover. Without stand-ins a stall looks like a failure, so each replacement is a separate
// attempt that the canary can void.
func (f *addressSet) testRollingUpdate(t *testing.T) {
	defer restarted(t, document)
	restarted(t, withMembership("settle: 0s, standIn: 0s"))
	f.settled(t, time.Now(), healBound)
	for range times(1, 5) {
		for _, n := range names() {
			canary.Run(t, canary.Detection, func(t testing.TB) {
				t.Cleanup(func() { startMissing(t); whole(t) })
				f.planned(t, n, func() { terminate(t, n) })
				f.planned(t, n, func() { revive(t)(n); whole(t) })
			})
		}
	}
}

// testReleasesStandInForEachOther runs two announcers of the previous release beside two current
// announcers. For each release, the others must stand in while its announcer is down, and take over
// when its node is cut off.
func (f *addressSet) testReleasesStandInForEachOther(t *testing.T) {
	defer restarted(t, document)
	program := previousAnnouncer(t)
	startFormer := func(nodes ...string) {
		for _, n := range nodes {
			_, err := installed.StartFormerAnnouncer(program, n)
			must(t, err)
		}
	}
	kill(t)("n1", "n3")
	startFormer("n1", "n3")
	for _, c := range []struct {
		node  string
		start func(...string)
	}{{"n1", startFormer}, {"n2", revive(t)}} {
		whole(t)
		l := loss{owners: f.settled(t, time.Now(), healBound), at: time.Now()}
		time.Sleep(time.Second) // until each has reviewed the other's machine
		terminate(t, c.node)
		time.Sleep(2 * time.Second)
		c.start(c.node)
		whole(t)
		f.undisturbed(t, l)

		l.victims, l.at = []string{c.node}, time.Now()
		cut(t)(c.node)
		for _, a := range owned(l.owners, c.node) {
			_, err := f.watcher.Of(a).WaitOther(bounded(t), l.at, macOf(c.node))
			must(t, err)
		}
		f.repair(t, l, plug(t))
		f.unmoved(t, l)
	}
}

// owns waits until a node alone answers for its addresses.
func (f *addressSet) owns(t *testing.T, node string, addresses []netip.Addr) {
	t.Helper()
	for _, a := range addresses {
		eventually(t, fmt.Sprintf("%s to answer for %s", node, a), func(context.Context) error {
			now := time.Now()
			if macs := f.watcher.Of(a).MACs(now.Add(-500*time.Millisecond), now); !slices.Equal(macs, []string{macOf(node)}) {
				return fmt.Errorf("%v answer", macs)
			}
			return nil
		})
	}
}

// testTwoLeaveAtOnce stops two announcers at once, as when their nodes lose the label that the
// DaemonSet selects. An address may move from the first leaving node to the second, and then to a
// node that stays.
func (f *addressSet) testTwoLeaveAtOnce(t *testing.T) {
	withoutStandIns(t)
	leaving := busiest(f.settled(t, time.Now(), healBound), 2)
	f.plannedBy(t, 1+len(leaving), leaving[0], func() {
		for _, n := range leaving {
			must(t, installed.Announcer(n).Signal(syscall.SIGTERM))
		}
		for _, n := range leaving {
			must(t, installed.Announcer(n).Wait(bounded(t)))
		}
	})
	revive(t)(leaving...)
	whole(t)
}

// drainAnnotation asks a node's announcer to give its addresses away.
const drainAnnotation = "ccm-baremetal.io/drain"

func (f *addressSet) testDrains(t *testing.T) {
	for range times(1, 5) {
		node := busiest(f.settled(t, time.Now(), healBound), 1)[0]
		f.planned(t, node, func() {
			drain(t, node, "true")
			f.silentNode(t, node)
		})
		f.planned(t, node, func() { drain(t, node, "false") })
	}
}

// drain sets the node's drain annotation to value. "false" is equivalent to no annotation.
func drain(t *testing.T, node, value string) {
	t.Helper()
	must(t, cluster.EditNode(bounded(t), node, func(n *corev1.Node) {
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, drainAnnotation, value)
	}))
}

// silentNode waits until a node has not answered for any address for a second.
func (f *addressSet) silentNode(t *testing.T, node string) {
	t.Helper()
	eventually(t, node+" to fall silent", func(context.Context) error {
		now := time.Now()
		for _, a := range f.addresses {
			if slices.Contains(f.watcher.Of(a).MACs(now.Add(-time.Second), now), macOf(node)) {
				return fmt.Errorf("it answers for %s", a)
			}
		}
		return nil
	})
}

// testStalls stalls an announcer repeatedly, for periods both shorter and longer than the detection
// time. Without stand-ins, its addresses move away once and come back once.
func (f *addressSet) testStalls(t *testing.T) {
	defer restarted(t, document)
	restarted(t, withMembership(settling+", standIn: 0s"))
	owners := f.settled(t, time.Now(), healBound)
	node := busiest(owners, 1)[0]
	share := len(owned(owners, node))
	mark := time.Now()
	n := times(8, 50)
	for i := range n {
		must(t, installed.Announcer(node).Pause())
		time.Sleep(300*time.Millisecond + time.Duration(i)*1700*time.Millisecond/time.Duration(n-1))
		must(t, installed.Announcer(node).Resume())
		time.Sleep(time.Second)
	}
	whole(t)
	f.settled(t, time.Now(), healBound)
	f.damped(t, fmt.Sprintf("%d stalls", n), share, mark)
}

// damped checks that the addresses of a flapping node moved away once, and back at most once. share
// is the number of those addresses.
func (f *addressSet) damped(t *testing.T, what string, share int, since time.Time) {
	t.Helper()
	moves := f.moves(since)
	t.Logf("%s of a node with %d addresses: %d moves", what, share, moves)
	if moves < share || moves > 2*share {
		t.Errorf("want %d to %d moves", share, 2*share)
	}
}

// testCrashes runs a scenario in which an announcer is killed and started again and again, sooner
// and later than its death is noticed. Without stand-ins its addresses move away once, and come
// back once at most.
func (f *addressSet) testCrashes(t *testing.T) {
	const settle = 5 * time.Second
	defer restarted(t, document)
	restarted(t, withMembership(fmt.Sprintf("standIn: 0s, settle: %s", settle)))
	time.Sleep(settle + 2*time.Second) // members that join earlier count as founders
	owners := f.settled(t, time.Now(), healBound)
	node := busiest(owners, 1)[0]
	share := len(owned(owners, node))
	mark := time.Now()
	n := times(8, 50)
	for i := range n {
		kill(t)(node)
		time.Sleep(100*time.Millisecond + time.Duration(i)*1700*time.Millisecond/time.Duration(n-1))
		revive(t)(node)
		time.Sleep(time.Second)
	}
	whole(t)
	f.settled(t, time.Now(), healBound)
	f.damped(t, fmt.Sprintf("%d crashes", n), share, mark)
}

// wrongTenantBound is for how long a node without the API server may send
// traffic for an address to the Service that has lost it.
const wrongTenantBound = 35 * time.Second

// testStaleNode cuts a node off from the API server only, and then allocates one of its addresses
// to another Service. Traffic must stop reaching the old Service's pods within the promised time,
// and all addresses must stay announced.
func (f *addressSet) testStaleNode(t *testing.T) {
	const namespace = "stale"
	serve(t, namespace, "before")
	serve(t, namespace, "after")
	before := create(t, lab.LoadBalancer(namespace, "before", "before"))
	a := address(t, before)
	o := watch(t, a)
	reachable(t, a)
	node := owner(t, o)

	must(t, cluster.CutAPI(t.Context(), node))
	defer heal(t, node)
	cutAt := time.Now()
	remove(t, before)
	heir := lab.LoadBalancer(namespace, "after", "after")
	heir.Annotations = map[string]string{"ccm-baremetal.io/addresses": a.String()}
	heir = create(t, heir)
	address(t, heir)
	given := time.Now()

	var wrong time.Time // when the old tenant was last reached
	for right := given; time.Since(right) < 3*time.Second; {
		if app := podOf(bounded(t), a); app != "after" {
			right = time.Now()
			if app == "before" {
				wrong = right
			}
		}
		if time.Since(given) > patience {
			t.Fatalf("the new tenant of %s is not reached\n%s", a, o)
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Logf("%s, which %s owned, led to the old tenant for %s", a, node, max(0, wrong.Sub(given)).Round(10*time.Millisecond))
	if wrong.Sub(given) > 2*wrongTenantBound {
		t.Errorf("want at most %s", wrongTenantBound)
	}
	if lost := unanswered(o, given); len(lost) > 0 {
		t.Errorf("%d questions for %s had no answer\n%s", len(lost), a, o)
	}
	for _, a := range f.addresses {
		f.answered(t, a, cutAt)
	}
}
