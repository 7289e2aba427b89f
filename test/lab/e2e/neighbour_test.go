package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// The control plane's host is the running machine: it is neither a node nor a router.
func TestPoolOverlapsARunningMachine(t *testing.T) {
	atRest(t)
	pool := func(last string) string {
		return document + "- {name: dhcp, autoAssign: false, addresses: [198.51.100.64-" + last + "]}\n" +
			"advertisements: [{layer2: {gratuitousRefresh: 5s}}]\n"
	}
	temporarily(t, pool("198.51.100.64")) // with no other address, the Service waits
	machine, err := cluster.Host(lab.ControlPlane)
	must(t, err)
	first, second := netip.MustParseAddr("198.51.100.64"), netip.MustParseAddr("198.51.100.65")
	answerFor(t, machine.Name, "198.51.100.64/32")
	switchOff := answerFor(t, machine.Name, "198.51.100.65/32")
	connections := connectTo(t, machine, first)
	// The machine's replies to an observer on the client would repair the client's cache.
	watcher, err := cluster.Watch(lab.Router, probeInterval, first)
	must(t, err)
	t.Cleanup(func() { must(t, watcher.Close()) })
	seen := watcher.Of(first)

	serve(t, "overlap", "web")
	s := create(t, asking("overlap", "web", "pool", "dhcp"))
	withheld := ": withheld: a foreign station, " + machine.MAC
	saysAnnounced(t, s, metav1.ConditionFalse, "AddressConflict", withheld)
	waitEvent(t, "overlap", "web", "Warning", machine.MAC, "conflictDetection: warn", "decline="+first.String())
	message := meta.FindStatusCondition(get(t, s).Status.Conditions, announcedCondition).Message

	// Another node stands in, and then the owner starts again without its memory.
	node := strings.TrimSuffix(strings.Fields(message)[2], ":")
	t.Cleanup(func() { keepAnnouncers(t) })
	must(t, installed.Announcer(node).Stop(bounded(t)))
	time.Sleep(2 * time.Second)
	keepAnnouncers(t)
	whole(t)
	time.Sleep(2 * time.Second)
	has(t, s, first.String())

	// The machine has the next address too, and the third is free.
	enforce(t, pool("198.51.100.66"))
	waitEvent(t, "overlap", "web", "Warning AddressDeclined", "198.51.100.65 replaces 198.51.100.64", machine.MAC)
	waitEvent(t, "overlap", "web", "Warning AddressDeclined", "198.51.100.66 replaces 198.51.100.65", machine.MAC)
	has(t, s, "198.51.100.66")
	reachable(t, netip.MustParseAddr("198.51.100.66"))

	for i, conn := range connections {
		if err := echo(conn); err != nil {
			t.Errorf("connection %d to the machine: %v", i, err)
		}
	}
	if macs := seen.MACs(time.Time{}, time.Now()); len(macs) != 1 || len(seen.Announcements(time.Time{}, time.Now())) > 0 {
		t.Errorf("a node has claimed the machine's address\n%s", seen)
	}

	// A Service that gets an address in use as the last free one stays there until a person declines it.
	last := create(t, asking("overlap", "last", "pool", "dhcp"))
	saysAnnounced(t, last, metav1.ConditionFalse, "AddressConflict", withheld)
	has(t, last, first.String())
	_, remedy, _ := strings.Cut(meta.FindStatusCondition(get(t, last).Status.Conditions, announcedCondition).Message, "kubectl ")
	_, err = cluster.Kubectl(bounded(t), strings.Fields(remedy)...)
	must(t, err)
	has(t, last, second.String())
	saysAnnounced(t, last, metav1.ConditionFalse, "AddressConflict", "decline="+second.String())

	switchOff()
	reachable(t, second)
}

// Linux's own proxy ARP ignores probes, so these hosts answer by a local route.
func TestProxyARPWithholdsNoAddress(t *testing.T) {
	atRest(t)
	temporarily(t, document+"- {name: routed, autoAssign: false, addresses: [198.51.100.68]}\n"+
		"- {name: proxied, autoAssign: false, addresses: [198.51.100.70-198.51.100.71]}\n")
	serve(t, "proxy-arp", "web")
	announced := func(s *corev1.Service, seen *observe.Observation) {
		t.Helper()
		saysAnnounced(t, s, metav1.ConditionFalse, "AddressConflict", "a foreign station")
		unmarked(t, s)
		if len(seen.Announcements(time.Time{}, time.Now())) == 0 || strings.Contains(fmt.Sprint(events(t, s.Namespace, s.Name)), "withheld") {
			t.Errorf("the address of %s was withheld: %q\n%s", s.Name, events(t, s.Namespace, s.Name), seen)
		}
	}

	router, err := cluster.Host(lab.Router)
	must(t, err)
	for _, node := range names() {
		ipOn(t, node, "neighbour flush to "+router.IPv4.String())
	}
	answerFor(t, lab.Router, "198.51.100.68/32")
	answerFor(t, lab.ControlPlane, "198.51.100.70/31")
	for _, c := range []struct{ name, annotation, value, address string }{
		{"next-hop", "pool", "routed", "198.51.100.68"},
		{"requested", "addresses", "198.51.100.70", "198.51.100.70"},
		{"known-proxy", "pool", "proxied", "198.51.100.71"},
	} {
		seen := watch(t, netip.MustParseAddr(c.address))
		announced(create(t, asking("proxy-arp", c.name, c.annotation, c.value)), seen)
	}
}

// unmarked waits until the controller has noted that the addresses of Services are announced. That
// is its last write to a new Service.
func unmarked(t *testing.T, services ...*corev1.Service) {
	t.Helper()
	for _, s := range services {
		eventually(t, "the first announcement of "+s.Name, func(context.Context) error {
			if c := condition(get(t, s)); c == nil || strings.Contains(c.Message, "not announced yet") {
				return fmt.Errorf("its condition is %+v", c)
			}
			return nil
		})
	}
}

// answerFor gives a host the addresses of a prefix, until stop is called or the test ends.
func answerFor(t *testing.T, host, prefix string) (stop func()) {
	t.Helper()
	ipOn(t, host, "route add local "+prefix+" dev lo")
	stop = func() { ipOn(t, host, "route flush table local "+prefix) }
	t.Cleanup(stop)
	return stop
}

// connectTo opens ten connections from the client to an echo server on a host, at the Service's port.
func connectTo(t *testing.T, host lab.Host, a netip.Addr) (connections []net.Conn) {
	t.Helper()
	listener, err := netns.Listen(host.Namespace, "tcp", netip.AddrPortFrom(a, 80).String())
	must(t, err)
	defer listener.Close()
	client, err := cluster.Host(lab.Client)
	must(t, err)
	for range 10 {
		near, err := netns.Dialer(client.Namespace)(bounded(t), "tcp", listener.Addr().String())
		must(t, err)
		far, err := listener.Accept()
		must(t, err)
		t.Cleanup(func() { must(t, errors.Join(near.Close(), far.Close())) })
		go func() { _, _ = io.Copy(far, far) }()
		connections = append(connections, near)
	}
	return connections
}

// echo sends a byte and waits for it to come back.
func echo(conn net.Conn) error {
	b := []byte{0}
	if err := conn.SetDeadline(time.Now().Add(3 * time.Second)); err != nil {
		return err
	}
	if _, err := conn.Write(b); err != nil {
		return err
	}
	_, err := conn.Read(b)
	return err
}
