package installed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// This test measures how a switch reboot and a node reboot affect clients, with default settings.
func TestEverydayEvents(t *testing.T) {
	s := newShop(t, lab.Options{}, product.Options{Config: configuration})
	step(t, "SwitchReboots", func(t *testing.T) {
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.switchReboots(t, lab.FirstLink, s.addresses()) }))
	})
	step(t, "NodeReboots", func(t *testing.T) {
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.nodeReboots(t) }))
	})
}

// The addresses are on the second link, and a node loses the one that Kubernetes uses.
func TestDeadManagementLink(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	s := newShop(t, lab.Options{SecondLink: true}, product.Options{Config: secondLinkConfiguration})
	expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error { return s.managementLinkDies(t) }))
}

// Neither node is a majority, and n1 goes on answering. Its pod is marked later than with three
// nodes, so only the Services with the policy Local show when its addresses have moved.
func TestOneOfTwoNodesLosesItsManagementLink(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	s := newShop(t, lab.Options{Nodes: 2, SecondLink: true}, product.Options{Config: secondLinkConfiguration})
	s.waitWhole(t)
	throughN1 := func(address netip.Addr) bool {
		answer, err := s.Get(expect.Bounded(t), lab.Client, urlOf(address))
		expect.Must(t, err)
		return strings.HasSuffix(answer, " on n1\n")
	}
	if !slices.ContainsFunc(s.ofLocal, throughN1) {
		t.Fatal("n1 has no address with the policy Local to lose")
	}
	due, endLocal := promises.DeadManagementLink.Bound(), s.visit(t, s.ofLocal)

	cut := time.Now()
	expect.Must(t, s.CutLink(expect.Bounded(t), lab.FirstLink, "n1"))
	time.Sleep(time.Until(cut.Add(due)))
	if i := slices.IndexFunc(s.ofLocal, throughN1); i >= 0 {
		t.Errorf("%s after the cut, %s still leads to n1", due, s.ofLocal[i])
	}
	time.Sleep(10 * time.Second)
	expect.Must(t, failedAfter(endLocal(), cut, due))
	expect.Must(t, s.Heal(expect.Bounded(t), "n1"))
	s.waitServed(t)
}

// Each node is drained as soon as the one before is back. While it is off, both others must
// have addresses.
func TestRebootsInTurn(t *testing.T) {
	suite.Slow(t, "reboots six nodes")
	for _, drainOnCordon := range []bool{false, true} {
		t.Run(fmt.Sprint("drainOnCordon=", drainOnCordon), func(t *testing.T) {
			s := newShop(t, lab.Options{}, product.Options{Config: fmt.Sprintf("%sdrainOnCordon: %t\n", configuration, drainOnCordon)})
			for _, node := range []string{"n1", "n2", "n3"} {
				s.kubectl(t, "drain", node, "--ignore-daemonsets")
				s.shutDown(t, node)
				owned := s.byOwner(t, s.addresses())
				if t.Logf("while %s is off: %v", node, owned); len(owned) != 2 {
					t.Error("want addresses on both other nodes")
				}
				s.revive(t, node)
				s.waitMembers(t, `(?m)^`+node+` \*? +(active|settling|draining)`)
				s.kubectl(t, "uncordon", node)
			}
			s.waitServed(t)
		})
	}
}

// A shop is a cluster with a DaemonSet behind nine Services. With three nodes, each announces two
// Services with policy Cluster and one with policy Local.
type shop struct {
	terminal
	ofCluster, ofLocal []netip.Addr
	rebooting          bool // n1 is off, in the middle of the manual's recipe
}

func newShop(t *testing.T, o lab.Options, installation product.Options) *shop {
	o.Nodes, o.DefaultTimers = cmp.Or(o.Nodes, 3), true
	c := newCluster(t, o)
	c.deploy(t, installation)
	s := &shop{terminal: c.newTerminal(t)}
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	for i := range 6 {
		s.ofCluster = append(s.ofCluster, c.expose(t, fmt.Sprint("cluster", i)).address)
	}
	for i := range 3 {
		object := lab.LoadBalancer("shop", fmt.Sprint("local", i), "web")
		object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		s.ofLocal = append(s.ofLocal, c.exposeAs(t, object).address)
	}
	return s
}

func (s *shop) addresses() []netip.Addr { return slices.Concat(s.ofCluster, s.ofLocal) }

// byOwner groups addresses by the node that answers for them.
func (s *shop) byOwner(t *testing.T, addresses []netip.Addr) map[string][]netip.Addr {
	t.Helper()
	begin, owned := time.Now(), map[string][]netip.Addr{}
	w, err := s.Watch(lab.Client, 50*time.Millisecond, addresses...)
	expect.Must(t, err)
	defer func() { expect.Must(t, w.Close()) }()
	for _, address := range addresses {
		reply, err := w.Of(address).WaitReply(expect.Bounded(t), begin)
		expect.Must(t, err)
		owned[s.HostOf(reply.MAC)] = append(owned[s.HostOf(reply.MAC)], address)
	}
	return owned
}

// waitWhole waits for the cluster to recover from the previous scenario. Rebalance waits for
// settling nodes, so settling cannot move an address later.
func (s *shop) waitWhole(t *testing.T) {
	t.Helper()
	if s.rebooting {
		s.afterReboot(t)
		s.waitReady(t)
		s.rebooting = false
	}
	s.Enter(t, checkout(t), "kubectl baremetal rebalance")
	s.waitServed(t)
}

func (s *shop) waitServed(t *testing.T) {
	t.Helper()
	for _, address := range s.addresses() {
		expect.Must(t, s.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
}

// switchReboots turns off the switch of link, which carries the Services, for 10 s. Its ports return
// 4 s apart. No address may move and no pod may be marked, also when the nodes stop waiting for each
// other. The connections to the addresses in surviving must stay open.
func (s *shop) switchReboots(t *testing.T, link string, surviving []netip.Addr) error {
	const othersReturnTimeout = 10 * time.Second
	s.waitWhole(t)
	s.waitSpread(t) // so that a controller is back before the last node
	begin := time.Now()
	w, err := s.WatchLink(lab.Client, link, 50*time.Millisecond, s.addresses()...)
	expect.Must(t, err)
	defer func() { expect.Must(t, w.Close()) }()
	for _, address := range s.addresses() {
		_, err := w.Of(address).WaitReply(expect.Bounded(t), begin)
		expect.Must(t, err)
	}
	endConnections, endRequests := s.keepOpen(t, surviving), s.visit(t, s.addresses())

	expect.Must(t, s.SwitchOff(expect.Bounded(t), link))
	time.Sleep(10 * time.Second)
	expect.Must(t, s.SwitchOn(expect.Bounded(t), 4*time.Second, link))
	back := time.Now()
	time.Sleep(othersReturnTimeout + 2*time.Second)

	errs := []error{failedAfter(endRequests(), back, promises.SwitchReboot.Bound()), endConnections().beyond(0), s.markedSince(t, begin)}
	var slowest time.Duration
	for _, address := range s.addresses() {
		seen := w.Of(address)
		if moved(seen, begin) {
			errs = append(errs, fmt.Errorf("%s moved:\n%s", address, seen))
		}
		reply, err := seen.WaitReply(expect.Bounded(t), back)
		expect.Must(t, err)
		slowest = max(slowest, reply.Time.Sub(back))
	}
	t.Logf("all addresses were answered %s after the last port", slowest)
	return errors.Join(append(errs, promises.SwitchReboot.Check(slowest))...)
}

// moved reports whether more than one MAC has been advertised for the address since the given time.
func moved(seen *observe.Observation, since time.Time) bool {
	macs := seen.MACs(since, time.Time{})
	return len(macs) > 1 || slices.ContainsFunc(seen.Announcements(since, time.Time{}), func(a observe.Announcement) bool {
		return !slices.Contains(macs, a.MAC)
	})
}

// nodeReboots follows the manual's recipe. The pod of the DaemonSet ends with the node, and
// gets its share of the requests of policy Cluster until it is marked.
func (s *shop) nodeReboots(t *testing.T) error {
	s.waitWhole(t)
	s.beforeReboot(t)
	s.waitServed(t)
	s.waitSpread(t) // so that nothing else keeps the controllers from marking the pod
	endConnections, endCluster, endLocal := s.keepOpen(t, s.ofLocal), s.visit(t, s.ofCluster), s.visit(t, s.ofLocal)

	terminated := s.shutDown(t, "n1")
	s.rebooting = true
	marked := s.waitMarked(t, "n1", terminated)
	time.Sleep(time.Until(terminated.Add(cleanRebootOutage() + 2*time.Second)))

	toCluster := endCluster()
	t.Logf("policy Cluster: %s", toCluster.Outage(terminated))
	return errors.Join(
		checkCleanReboot(marked, []observe.Attempts{toCluster}, terminated),
		failedAfter(endLocal(), terminated, 0), endConnections().beyond(0),
	)
}

// managementLinkDies disconnects the interface of n1 that carries gossip, API and pod traffic. Its
// addresses move, which resets the connections to its Service with policy Local.
func (s *shop) managementLinkDies(t *testing.T) error {
	due := promises.DeadManagementLink.Bound()
	s.waitWhole(t)
	s.waitSpread(t)
	endConnections, endCluster, endLocal := s.keepOpen(t, s.ofLocal), s.visit(t, s.ofCluster), s.visit(t, s.ofLocal)

	cut := time.Now()
	expect.Must(t, s.CutLink(expect.Bounded(t), lab.FirstLink, "n1"))
	s.waitMarked(t, "n1", cut)
	time.Sleep(time.Until(cut.Add(20 * time.Second)))

	toCluster := endCluster()
	t.Logf("policy Cluster: %s", toCluster.Outage(cut))
	err := errors.Join(failedAfter(toCluster, cut, due), failedAfter(endLocal(), cut, due), endConnections().beyond(connectionsEach))
	expect.Must(t, s.Heal(expect.Bounded(t), "n1"))
	s.waitServed(t)
	return err
}

// visit sends five requests a second to each address until end is called. Each has the
// time for a second SYN.
func (s *shop) visit(t *testing.T, addresses []netip.Addr) (end func() observe.Attempts) {
	var clients []*observe.Series
	for _, address := range addresses {
		clients = append(clients, s.Connects(lab.Client, urlOf(address), 200*time.Millisecond, 2*time.Second))
	}
	end = func() observe.Attempts { return observe.StopAll(clients...) }
	t.Cleanup(func() { end() })
	return end
}

func begunAfter(requests observe.Attempts, t time.Time) observe.Attempts {
	return slices.DeleteFunc(slices.Clone(requests), func(a observe.Attempt) bool { return a.Begin.Before(t) })
}

// failedAfter returns an error if a request failed that began later than grace after an event.
func failedAfter(requests observe.Attempts, event time.Time, grace time.Duration) error {
	late := begunAfter(requests, event.Add(grace))
	failed := late.Failed()
	if len(failed) == 0 {
		return nil
	}
	last := failed[len(failed)-1]
	return fmt.Errorf("%d of %d requests failed after %s, the last after %.1f s: %w", len(failed), len(late), grace, last.Begin.Sub(event).Seconds(), last.Err)
}

// connectionsEach is how many connections keepOpen has to an address.
const connectionsEach = 3

// brokenConnections has the errors that ended connections, by their address.
type brokenConnections map[netip.Addr][]error

// beyond returns an error if more than a number of connections broke.
func (b brokenConnections) beyond(most int) error {
	all := slices.Concat(slices.Collect(maps.Values(b))...)
	if len(all) <= most {
		return nil
	}
	return fmt.Errorf("%d connections broke, such as: %w", len(all), all[0])
}

// keepOpen keeps connections to the addresses busy until end is called.
func (s *shop) keepOpen(t *testing.T, addresses []netip.Addr) (end func() brokenConnections) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var (
		clients sync.WaitGroup
		mu      sync.Mutex
		broken  = brokenConnections{}
	)
	for _, address := range slices.Repeat(addresses, connectionsEach) {
		conn := s.dialEcho(t, address)
		clients.Go(func() {
			if err := errors.Join(keepBusy(conn, ctx.Done()), conn.Close()); err != nil {
				mu.Lock()
				defer mu.Unlock()
				broken[address] = append(broken[address], err)
			}
		})
	}
	return func() brokenConnections {
		stop()
		clients.Wait()
		return broken
	}
}
