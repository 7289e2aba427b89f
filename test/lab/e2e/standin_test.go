package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// TestAddressesStayWithTheirMachines stops announcers in every possible way while their nodes keep
// running. Only outside CI does the downtime outlast the clients' neighbour caches.
func TestAddressesStayWithTheirMachines(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { startMissing(t); enforce(t, document) })
	// With settling, a node that wrongly lost its addresses cannot regain them before the test
	// notices.
	enforce(t, strings.Replace(withMembership("standIn: 10m, settle: 2s"), "198.51.100.159]", `198.51.100.159, "2001:db8:51::100/124"]`, 1))
	f := launch(t, "machines", someIPv6)
	t.Run("Restarts", func(t *testing.T) {
		mark := time.Now()
		f.unnoticed(t, restartInEveryWay)
		f.answeredSoon(t, mark)
	})
	if suite.All() {
		t.Run("LongAbsence", func(t *testing.T) { f.unnoticed(t, stayAway) })
	}
	t.Run("Stall", func(t *testing.T) {
		f.unnoticed(t, func(t *testing.T, node string) { stall(t, node, 5*time.Second) })
	})
	t.Run("GossipCut", func(t *testing.T) {
		f.unnoticed(t, func(t *testing.T, node string) {
			must(t, cluster.CutPort(t.Context(), product.GossipPort, node))
			stoodInFor(t, node)
			time.Sleep(5 * time.Second)
			plug(t)(node)
		})
	})
	t.Run("Ends", f.testStandInEnds)
	t.Run("Firewall", f.testFirewall)
	if suite.All() {
		t.Run("SettlingEndsUnheard", f.testSettlingEndsUnheard)
	}
}

// someIPv6 gives every fifth Service an address of IPv6 instead.
func someIPv6(i int, s *corev1.Service) {
	if i%5 == 4 {
		s.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv6Protocol}
	}
}

// unnoticed calls disturb with the busiest node, and fails the test if a connection breaks, a
// datagram is lost, or an address changes its MAC.
func (f *addressSet) unnoticed(t *testing.T, disturb func(t *testing.T, node string)) {
	owners := f.settled(t, time.Now(), healBound)
	node := busiest(owners, 1)[0]
	downloads := map[netip.Addr]*lab.Download{}
	for _, a := range f.addresses {
		reachable(t, a)
		d, err := cluster.Download(t.Context(), lab.Client, a)
		must(t, err)
		downloads[a] = d
	}
	echo, err := cluster.Echo(t.Context(), lab.Client, netip.AddrPortFrom(owned(owners, node)[0], lab.PodUDPPort), 1000)
	must(t, err)
	mark := time.Now()
	disturb(t, node)
	whole(t)

	var stopping sync.WaitGroup
	for a, d := range downloads {
		stopping.Go(func() {
			if _, err := d.Stop(); err != nil {
				t.Errorf("through %s: %v", a, err)
			}
		})
		if macs := f.watcher.Of(a).MACs(mark, time.Now()); !slices.Equal(macs, []string{macOf(owners[a])}) {
			t.Errorf("%v answered for %s, which %s owns\n%s", macs, a, owners[a], f.watcher.Of(a))
		}
	}
	stopping.Wait()
	loss := echo.Stop(2 * time.Second)
	t.Logf("%d connections; datagrams: %s", len(downloads), loss)
	if len(loss.Lost) > 0 || loss.Sent == 0 {
		t.Error("want no datagram lost")
	}
}

// restartInEveryWay is a rolling update, then a kill of each announcer in turn, then
// a crash loop of one, with restarts sooner and later than gossip notices.
func restartInEveryWay(t *testing.T, node string) {
	for _, end := range []func(string){func(n string) { terminate(t, n) }, func(n string) { kill(t)(n) }} {
		for _, n := range names() {
			end(n)
			time.Sleep(1500 * time.Millisecond)
			revive(t)(n)
			whole(t)
		}
	}
	until := time.Now().Add(time.Duration(times(10, 300)) * time.Second)
	for i := 0; time.Now().Before(until); i++ {
		kill(t)(node)
		time.Sleep(time.Duration(i%5) * 500 * time.Millisecond)
		revive(t)(node)
		time.Sleep(time.Duration(1+i%7) * 400 * time.Millisecond)
	}
}

// answeredSoon checks how long new clients had to wait for an ARP reply.
func (f *addressSet) answeredSoon(t *testing.T, since time.Time) {
	var waits []time.Duration
	for _, a := range f.addresses {
		o := f.watcher.Of(a)
		replies := o.Replies(since, time.Time{})
		for _, q := range o.Questions(since, time.Now().Add(-time.Second)) {
			for len(replies) > 0 && replies[0].Asked.Before(q.Time) {
				replies = replies[1:]
			}
			if len(replies) == 0 {
				t.Fatalf("%s is not answered any more\n%s", a, o)
			}
			waits = append(waits, replies[0].Time.Sub(q.Time))
		}
	}
	slices.Sort(waits)
	p99 := waits[len(waits)*99/100]
	t.Logf("%d requests by ARP and NDP were answered after: p99 %s, worst %s", len(waits), p99, waits[len(waits)-1])
	if p99 > 2*100*time.Millisecond {
		t.Error("want 100 ms")
	}
}

// stayAway stops an announcer for as long as a slow image pull takes. All other announcers restart
// meanwhile, so the stand-ins have never been in contact with it.
func stayAway(t *testing.T, node string) {
	back := time.After(time.Minute)
	terminate(t, node)
	for _, n := range without(node) {
		kill(t)(n)
		revive(t)(n)
		stoodInFor(t, node)
	}
	eventually(t, "a condition that names the stand-in", func(ctx context.Context) error {
		out, err := cluster.Kubectl(ctx, "-n", "machines", "get", "services", "-o", "jsonpath={..message}")
		if want := fmt.Sprintf("from %s, eth0 (%s stands in for its announcer)", node, without(node)[0]); err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("none says %q: %s", want, out)
		}
		return err
	})
	<-back
	revive(t)(node)
}

func without(node string) []string {
	return slices.DeleteFunc(names(), func(n string) bool { return n == node })
}

func stall(t *testing.T, node string, long time.Duration) {
	must(t, installed.Announcer(node).Pause())
	time.Sleep(long)
	must(t, installed.Announcer(node).Resume())
}

// stoodInFor waits until all other announcers list node, and no other member, as away.
func stoodInFor(t *testing.T, node string) {
	t.Helper()
	othersSee(t, node, "away", func(m debugMember) bool { return m.Away })
}

// othersSee waits until node is the only member that satisfies is, in the view of every other
// announcer.
func othersSee(t *testing.T, node, what string, is func(debugMember) bool) {
	t.Helper()
	eventually(t, node+" to be "+what, func(ctx context.Context) error {
		for _, n := range without(node) {
			page, err := debug(ctx, n)
			if err != nil {
				return err
			}
			members := page.World.Members
			if len(members) != nodes || slices.ContainsFunc(members, func(m debugMember) bool { return is(m) != (m.Name == node) }) {
				return fmt.Errorf("%s sees %+v", n, members)
			}
		}
		return nil
	})
}

// testStandInEnds checks that a stand-in ends when the Node is cordoned, drained or not Ready, when
// the time is up, and when the machine dies. Only the last loses a request.
func (f *addressSet) testStandInEnds(t *testing.T) {
	page, err := debug(bounded(t), names()[0])
	must(t, err)
	returning := withPlainHash(page.Document) // a home would follow its address off a drained Node
	enforce(t, returning)
	node := busiest(f.settled(t, time.Now(), healBound), 1)[0]
	for name, set := range map[string]func(t *testing.T, on bool){
		"Cordon": func(t *testing.T, on bool) {
			must(t, cluster.EditNode(bounded(t), node, func(n *corev1.Node) { n.Spec.Unschedulable = on }))
		},
		"Drain": func(t *testing.T, on bool) { drain(t, node, fmt.Sprint(on)) },
		"NotReady": func(t *testing.T, on bool) {
			if on {
				must(t, cluster.CutAPI(bounded(t), node)) // or its kubelet would object
			} else {
				plug(t)(node)
			}
			must(t, cluster.SetNodeReady(bounded(t), node, !on))
		},
		"Time": func(t *testing.T, on bool) {
			limit := map[bool]string{true: "standIn: 3s", false: "standIn: 10m"}[on]
			must(t, installed.Configure(bounded(t), strings.Replace(returning, "standIn: 10m", limit, 1)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			mine := owned(f.settled(t, time.Now(), healBound), node)
			terminate(t, node)
			stoodInFor(t, node)
			f.planned(t, node, func() { set(t, true); f.silentNode(t, node) })
			set(t, false)
			revive(t)(node)
			whole(t)
			f.owns(t, node, mine)
		})
	}
	t.Run("Death", func(t *testing.T) {
		terminate(t, node)
		stoodInFor(t, node)
		l := f.lose(t, 1, cut(t))
		checkFailoverTimes(t, "from the death of a machine without announcer to the next owner", l.gaps)
		f.repair(t, l, func(hosts ...string) { plug(t)(hosts...); revive(t)(hosts...) })
		f.owns(t, node, owned(l.owners, node))
	})
}

// testFirewall checks that a node that stops replying to pings keeps its addresses, and that gossip
// alone detects its failure from then on.
func (f *addressSet) testFirewall(t *testing.T) {
	defer plug(t)(names()...)
	f.unnoticed(t, func(t *testing.T, node string) {
		must(t, cluster.Drop(t.Context(), "icmp type echo-request", node))
		othersSee(t, node, "without echo", func(m debugMember) bool { return m.NoEcho })
	})
	l := f.lose(t, 1, kill(t))
	checkTimes(t, "from the kill behind a firewall to the next owner", l.gaps, byGossip)
	f.repair(t, l, revive(t))
}

// testSettlingEndsUnheard runs a scenario in which a node's gossip stops reaching the others just
// before it has settled. They keep its addresses, so it must not take them.
func (f *addressSet) testSettlingEndsUnheard(t *testing.T) {
	const settle = 3 * time.Second
	page, err := debug(bounded(t), names()[0])
	must(t, err)
	restarted(t, strings.Replace(page.Document, "settle: 2s", "settle: "+settle.String(), 1))
	l := f.lose(t, 1, func(hosts ...string) { must(t, cluster.CutSilently(t.Context(), hosts...)) })
	node := l.victims[0]
	plug(t)(node)
	othersSee(t, node, "settling", func(m debugMember) bool { return m.Settling })
	time.Sleep(settle - 500*time.Millisecond)
	mark := time.Now()
	dropGossip(t, "saddr")(node)
	time.Sleep(4 * time.Second)
	heal(t, node)
	f.owns(t, node, owned(l.owners, node))
	f.oneMAC(t, mark, time.Second)
}
