package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// addressSetSize is how many addresses are watched at once.
const addressSetSize = 50

// addressSetInterval is the probe interval for each address of an addressSet, and so the resolution
// of its measurements. Probing faster would starve the nodes, which share one machine.
const addressSetInterval = 50 * time.Millisecond

// An addressSet contains the addresses of many Services, which the client probes continuously.
type addressSet struct {
	addresses []netip.Addr
	watcher   *observe.Watcher
}

// launch creates an addressSet with pods on all nodes, and waits until all its addresses are
// announced. edits modify each Service before it is created.
func launch(t *testing.T, namespace string, edits ...func(int, *corev1.Service)) *addressSet {
	t.Helper()
	serve(t, namespace, "web")
	f := &addressSet{}
	for i := range addressSetSize {
		s := lab.LoadBalancer(namespace, fmt.Sprintf("s%02d", i), "web")
		for _, edit := range edits {
			edit(i, s)
		}
		f.addresses = append(f.addresses, address(t, create(t, s)))
	}
	var err error
	f.watcher, err = cluster.Watch(lab.Client, addressSetInterval, f.addresses...)
	must(t, err)
	t.Cleanup(func() {
		if err := f.watcher.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { printLogsOnFailure(t) })
	f.settled(t, time.Now(), patience)
	reachable(t, f.addresses[0])
	return f
}

// printLogsOnFailure prints the end of each announcer's log if the test has failed.
func printLogsOnFailure(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, n := range names() {
		lines := strings.Split(installed.Announcer(n).Log(), "\n")
		t.Logf("the announcer of %s said last:\n%s", n, strings.Join(lines[max(0, len(lines)-300):], "\n"))
	}
}

// settled waits until each address has had a single owner for one second after from, and returns
// the owners. It fails the test if an address takes longer than bound.
func (f *addressSet) settled(t testing.TB, from time.Time, bound time.Duration) map[netip.Addr]string {
	t.Helper()
	owners := map[netip.Addr]string{}
	for _, a := range f.addresses {
		owners[a] = single(t, f.watcher.Of(a), from, bound)
	}
	return owners
}

// owned returns the addresses of a node, sorted.
func owned(owners map[netip.Addr]string, by ...string) []netip.Addr {
	var all []netip.Addr
	for a, who := range owners {
		if slices.Contains(by, who) {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}

// shares returns how many addresses each node owns, by name.
func shares(owners map[netip.Addr]string) map[string]int {
	counts := map[string]int{}
	for _, who := range owners {
		counts[who]++
	}
	return counts
}

// busiest returns the nodes that own the most addresses, the most loaded
// first.
func busiest(owners map[netip.Addr]string, n int) []string {
	counts := shares(owners)
	hosts := slices.Sorted(maps.Keys(counts))
	slices.SortStableFunc(hosts, func(a, b string) int { return counts[b] - counts[a] })
	return hosts[:min(n, len(hosts))]
}

// A loss records a failure of nodes, and the resulting failover times.
type loss struct {
	at      time.Time
	victims []string
	owners  map[netip.Addr]string // before
	gaps    []time.Duration       // from the loss to the next answer, for each of the victims' addresses
}

// lose applies fault to the n nodes with the most addresses, and waits until each of their
// addresses has another MAC.
func (f *addressSet) lose(t testing.TB, n int, fault func(hosts ...string)) loss {
	t.Helper()
	l := loss{owners: f.settled(t, time.Now(), healBound)}
	l.victims = busiest(l.owners, n)
	fault(l.victims...)
	l.at = time.Now()
	for _, a := range owned(l.owners, l.victims...) {
		reply, err := f.watcher.Of(a).WaitOther(bounded(t), l.at, macOf(l.owners[a]))
		must(t, err)
		l.gaps = append(l.gaps, reply.Time.Sub(l.at))
	}
	return l
}

// undisturbed fails the test if an address of another node than the victims
// changed hands, or went unanswered.
func (f *addressSet) undisturbed(t testing.TB, l loss) {
	t.Helper()
	for a, who := range l.owners {
		if slices.Contains(l.victims, who) {
			continue
		}
		f.answered(t, a, l.at)
		if macs := f.watcher.Of(a).MACs(l.at, time.Now()); !slices.Equal(macs, []string{macOf(who)}) {
			t.Errorf("%v answered for %s, which %s owns and keeps, when %v were lost\n%s", macs, a, who, l.victims, f.watcher.Of(a))
		}
	}
}

// repair restores the victims of l, and waits until all announcers see each other and each address
// has one owner.
func (f *addressSet) repair(t testing.TB, l loss, repair func(hosts ...string)) {
	t.Helper()
	repair(l.victims...)
	repaired := time.Now()
	whole(t)
	f.settled(t, repaired, healBound)
}

// unmoved fails the test unless the victims, which are back, have their addresses
// again, and all others were undisturbed.
func (f *addressSet) unmoved(t testing.TB, l loss) {
	t.Helper()
	f.undisturbed(t, l)
	if owners := f.settled(t, time.Now(), healBound); !maps.Equal(owners, l.owners) {
		t.Errorf("before %v were lost the owners were\n%v\nwith them back they are\n%v", l.victims, l.owners, owners)
	}
}

// answered fails the test if any request for a after since got no reply.
func (f *addressSet) answered(t testing.TB, a netip.Addr, since time.Time) {
	t.Helper()
	o := f.watcher.Of(a)
	if lost := unanswered(o, since); len(lost) > 0 {
		t.Errorf("%d questions for %s had no answer, the first at %s\n%s", len(lost), a, lost[0].Time.Format(time.TimeOnly), o)
	}
}

// planned performs a planned move off node and checks it. Every ARP request for every address must
// get replies from one or two hosts, and from only one after two seconds. No datagram to a moving
// address may be lost.
func (f *addressSet) planned(t testing.TB, node string, move func()) {
	t.Helper()
	f.plannedBy(t, 2, node, move)
}

// plannedBy is like planned, but allows up to most nodes to respond for one address.
func (f *addressSet) plannedBy(t testing.TB, most int, node string, move func()) {
	t.Helper()
	owners := f.settled(t, time.Now(), healBound)
	probe := f.addresses[0]
	if mine := owned(owners, node); len(mine) > 0 {
		probe = mine[0]
	}
	closely, err := cluster.Watch(lab.Router, probeInterval, probe)
	must(t, err)
	echo, err := cluster.Echo(t.Context(), lab.Client, netip.AddrPortFrom(probe, lab.PodUDPPort), 1000)
	must(t, err)
	time.Sleep(200 * time.Millisecond)

	mark := time.Now()
	move()
	f.settled(t, mark, 2*handOverBound+healBound) // the move may begin with the start of an announcer
	f.checkMove(t, mark, most, f.watcher.Of)
	f.checkMove(t, mark, most, func(a netip.Addr) *observe.Observation { return closely.Of(a) })
	if loss := echo.Stop(2 * time.Second); len(loss.Lost) > 0 || loss.Sent == 0 {
		t.Errorf("through %s: %s, at %v; moved at %s\n%s", probe, loss,
			loss.Lost[:min(1, len(loss.Lost))], mark.Format("15:04:05.000"), closely.Of(probe))
	}
	must(t, closely.Close())
}

// handOverBound is how long two nodes may reply for one address during a handover.
const handOverBound = 2 * time.Second

func (f *addressSet) checkMove(t testing.TB, mark time.Time, most int, of func(netip.Addr) *observe.Observation) {
	t.Helper()
	end := time.Now().Add(-200 * time.Millisecond)
	for _, a := range f.addresses {
		o := of(a)
		if o == nil {
			continue
		}
		if lost := unanswered(o, mark); len(lost) > 0 {
			t.Errorf("%d questions for %s had no answer\n%s", len(lost), a, o)
		}
		if macs := o.MACs(mark, end); len(macs) > most {
			t.Errorf("%v answered for %s during one move\n%s", macs, a, o)
		}
	}
}

// moves returns how often the addresses changed hands since a time.
func (f *addressSet) moves(since time.Time) int {
	n := 0
	for _, a := range f.addresses {
		n += f.watcher.Of(a).Moves(since, 300*time.Millisecond)
	}
	return n
}

// kill returns a function that kills the announcers on the given hosts. revive restarts them.
func kill(t testing.TB) func(hosts ...string) {
	return func(hosts ...string) {
		for _, h := range hosts {
			must(t, installed.Announcer(h).Kill())
		}
	}
}

func revive(t testing.TB) func(hosts ...string) {
	return func(hosts ...string) {
		for _, h := range hosts {
			_, err := installed.StartAnnouncer(h)
			must(t, err)
		}
	}
}

func cut(t testing.TB) func(hosts ...string) {
	return func(hosts ...string) { must(t, cluster.Cut(t.Context(), hosts...)) }
}

func plug(t testing.TB) func(hosts ...string) {
	return func(hosts ...string) { must(t, cluster.Heal(context.Background(), hosts...)) }
}

// withMembership returns the shared configuration with different membership settings.
func withMembership(settings string) string {
	return strings.Replace(document, "{settle: 0s}", "{"+settings+"}", 1)
}

// withoutStandIns disables stand-ins until the test ends, so that addresses move when their
// announcer stops.
func withoutStandIns(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { startMissing(t); enforce(t, document) })
	enforce(t, withMembership("settle: 0s, standIn: 0s"))
}

// enforce applies the configuration doc, and waits until it is active.
func enforce(t *testing.T, doc string) {
	t.Helper()
	must(t, installed.Configure(bounded(t), doc))
	inForce(t, doc)
}

// restarted restarts all announcers with the configuration doc, and without their state files. Some
// settings take effect only at startup.
func restarted(t *testing.T, doc string) {
	t.Helper()
	enforce(t, doc)
	kill(t)(names()...)
	forgetThePast(t)
	revive(t)(names()...)
	whole(t)
}

// forgetThePast deletes the announcers' state files. No announcer may be running.
func forgetThePast(t *testing.T) {
	t.Helper()
	for _, n := range names() {
		if err := os.Remove(installed.Record(n)); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

// terminate stops the node's announcer gracefully, and waits for it to exit.
func terminate(t testing.TB, node string) {
	t.Helper()
	must(t, installed.Announcer(node).Stop(bounded(t)))
}

// podOf returns the app of the pod that responds at a, or "" if the request fails.
func podOf(ctx context.Context, a netip.Addr) string {
	body, err := cluster.Get(ctx, lab.Client, "http://"+a.String()+"/")
	if err != nil {
		return ""
	}
	app, _, _ := strings.Cut(strings.TrimPrefix(body, "pod "), "-")
	return app
}
