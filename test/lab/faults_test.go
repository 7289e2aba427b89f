package lab

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// testWatch watches the address of a node, for which its kernel answers.
func testWatch(t *testing.T, l *Lab) {
	n1, _ := l.Host("n1")
	w, err := l.Watch(Client, 20*time.Millisecond, n1.IPv4, n1.IPv6)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	waitReplies(t, begin, w.Of(n1.IPv4).WaitReply, w.Of(n1.IPv6).WaitReply)

	if err := l.Cut(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	cut := time.Now()
	time.Sleep(time.Second)
	healed := time.Now()
	if err := l.Heal(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	waitReplies(t, healed, w.Of(n1.IPv4).WaitReply, w.Of(n1.IPv6).WaitReply)
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	for _, addr := range []netip.Addr{n1.IPv4, n1.IPv6} {
		o := w.Of(addr)
		if r := o.Replies(cut, healed); len(r) > 0 {
			t.Errorf("%s: %d replies while cut", addr, len(r))
		}
		gaps := slices.DeleteFunc(o.Gaps(900*time.Millisecond), func(g observe.Gap) bool { return g.Questions == 0 }) // no probe was sent
		if len(gaps) != 1 || gaps[0].Questions < 10 {
			t.Errorf("%s: gaps %v, want one of a second with its questions", addr, gaps)
		}
		if macs := o.MACs(begin, time.Time{}); !slices.Equal(macs, []string{n1.MAC}) {
			t.Errorf("%s: answered by %v, want %s", addr, macs, n1.MAC)
		}
		t.Log(o)
	}
}

// testWatchMany watches addresses that the kernel of one node answers for.
func testWatchMany(t *testing.T, l *Lab) {
	var addrs []netip.Addr
	var add, remove []string
	for i := 100; i < 200; i++ {
		for _, text := range []string{fmt.Sprintf("198.51.100.%d/32", i), fmt.Sprintf("2001:db8:51::1:%d/128", i)} {
			addrs = append(addrs, netip.MustParsePrefix(text).Addr())
			add = append(add, "address add "+text+" dev eth0 nodad")
			remove = append(remove, "address delete "+text+" dev eth0")
		}
	}
	w, err := l.Watch(Client, 500*time.Millisecond, addrs...)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if err := ip(t.Context(), l.namespace("n2"), add); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	n2, _ := l.Host("n2")
	for _, a := range w.Addresses() {
		if r, err := w.Of(a).WaitReply(ctx, begin); err != nil || r.MAC != n2.MAC {
			t.Fatalf("%v, %v; want a reply of n2", r, err)
		}
	}
	t.Logf("%d addresses answered after %.1f s", len(addrs), time.Since(begin).Seconds())
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	if err := ip(t.Context(), l.namespace("n2"), remove); err != nil {
		t.Fatal(err)
	}
}

func waitReplies[R any](t *testing.T, since time.Time, waits ...func(context.Context, time.Time) (R, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, wait := range waits {
		if _, err := wait(ctx, since); err != nil {
			t.Fatal(err)
		}
	}
}

func testCutAPI(t *testing.T, l *Lab) {
	if err := l.CutAPI(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n2", ControlPlane, false)
	assertReach(t, l, "n2", "n1", true)
	assertReach(t, l, "n1", ControlPlane, true)
	if err := l.Heal(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n2", ControlPlane, true)
}

func testCutPeers(t *testing.T, l *Lab) {
	if err := l.CutPeers(t.Context(), "n1", "n2", "n3"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", false)
	assertReach(t, l, "n3", "n2", false)
	assertReach(t, l, Client, "n2", true)
	assertReach(t, l, "n2", ControlPlane, true)
	if err := l.Heal(t.Context(), "n1", "n2", "n3"); err != nil {
		t.Fatal(err)
	}
	if err := l.Partition(t.Context(), "n1", "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", true)
	assertReach(t, l, "n1", "n3", false)
	assertReach(t, l, "n3", "n2", false)
	if err := l.Heal(t.Context(), "n1", "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n3", "n2", true)
	if err := l.CutPort(t.Context(), 7956, "n1", "n2", "n3"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", true)
	if err := l.CutPort(t.Context(), 9, "n1"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", false)
	assertReach(t, l, "n3", "n1", false)
	assertReach(t, l, "n3", "n2", true)
	if err := l.Heal(t.Context(), "n1", "n2", "n3"); err != nil {
		t.Fatal(err)
	}
	if err := l.Split(t.Context(), "n1", "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", true)
	assertReach(t, l, "n1", "n3", false)
	if err := l.Heal(t.Context(), "n1", "n2"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n3", true)
	if err := l.CutSilently(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", false)
	link, err := l.Output(t.Context(), "n1", "ip", "-o", "link", "show", "eth0")
	if err != nil || strings.Contains(link, "NO-CARRIER") {
		t.Errorf("link of a silently cut host: %v %s", err, link)
	}
	if err := l.Heal(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	assertReach(t, l, "n1", "n2", true)
}

// assertReach checks whether one host can reach another by TCP. It connects to the API server's
// port on the control plane, and to a closed port elsewhere, where a refusal counts as success.
func assertReach(t *testing.T, l *Lab, from, to string, want bool) {
	t.Helper()
	h, err := l.Host(to)
	if err != nil {
		t.Fatal(err)
	}
	assertReachLink(t, l, from, h.Link, want)
}

func assertReachLink(t *testing.T, l *Lab, from string, to Link, want bool) {
	t.Helper()
	for _, addr := range []netip.Addr{to.IPv4, to.IPv6} {
		timeout := 10 * time.Second
		if !want {
			timeout = time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := l.Get(ctx, from, fmt.Sprintf("http://%s/", netip.AddrPortFrom(addr, 9)))
		cancel()
		if got := err != nil && strings.Contains(err.Error(), syscall.ECONNREFUSED.Error()); got != want {
			t.Errorf("%s reaches %s at %s: %v (%v), want %v", from, to.port, addr, got, err, want)
		}
	}
}

func testStopAPI(t *testing.T, l *Lab) {
	if err := l.StopAPI(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Client().CoreV1().Nodes().List(t.Context(), metav1.ListOptions{}); err == nil {
		t.Error("the API server answers after it was stopped")
	}
	if err := l.StopEtcd(); err != nil {
		t.Fatal(err)
	}
	if err := l.StartEtcd(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := l.StartAPI(t.Context()); err != nil {
		t.Fatal(err)
	}
	list, err := l.Client().CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil || len(list.Items) != 3 {
		t.Errorf("nodes after the API server came back: %d, %v", len(list.Items), err)
	}
}

func testSecondLink(t *testing.T, l *Lab) {
	n1, _ := l.Host("n1")
	reach := func(first, second bool) {
		t.Helper()
		assertReachLink(t, l, Client, n1.Link, first)
		assertReachLink(t, l, Client, n1.Second, second)
		expect.Must(t, l.Heal(t.Context(), "n1"))
	}
	expect.Must(t, l.CutLink(t.Context(), FirstLink, "n1"))
	assertCarriers(t, l, "n1", "eth0=0 eth1=1")
	reach(false, true)
	expect.Must(t, l.CutLink(t.Context(), SecondLink, "n1"))
	assertCarriers(t, l, "n1", "eth0=1 eth1=0")
	reach(true, false)
	reach(true, true)
	if err := l.CutLink(t.Context(), "eth2", "n1"); !strings.Contains(fmt.Sprint(err), `no link "eth2"`) {
		t.Errorf("a link that does not exist: %v", err)
	}
}

func testSwitch(t *testing.T, l *Lab) {
	all := func(want string) {
		t.Helper()
		for _, h := range l.Hosts() {
			assertCarriers(t, l, h.Name, want)
		}
	}
	expect.Must(t, l.SwitchOff(t.Context()))
	all("eth0=0 eth1=0")
	expect.Must(t, l.SwitchOn(t.Context(), 0))
	all("eth0=1 eth1=1")

	var addrs []netip.Addr
	for _, h := range l.Nodes() {
		addrs = append(addrs, h.IPv4)
	}
	w, err := l.Watch(Client, 20*time.Millisecond, addrs...)
	expect.Must(t, err)
	expect.Must(t, l.SwitchOff(t.Context()))
	const apart = time.Second
	on := time.Now()
	expect.Must(t, l.SwitchOn(t.Context(), apart))
	for i, addr := range addrs {
		reply, err := w.Of(addr).WaitReply(expect.Bounded(t), on)
		expect.Must(t, err)
		if after, due := reply.Time.Sub(on), time.Duration(i)*apart; after < due {
			t.Errorf("%s answers after %s, before its port is due at %s", addr, after, due)
		}
	}
	expect.Must(t, w.Close())
	all("eth0=1 eth1=1")
}

// assertCarriers checks the carrier state of a host's interfaces. want has the form "eth0=1
// eth1=0".
func assertCarriers(t *testing.T, l *Lab, host, want string) {
	t.Helper()
	got, err := l.Output(t.Context(), host, "sh", "-c", "cd /sys/class/net; for link in eth*; do echo $link=$(cat $link/carrier); done")
	if got = strings.Join(strings.Fields(got), " "); err != nil || got != want {
		t.Errorf("carriers of %s: %s, %v, want %s", host, got, err, want)
	}
}
