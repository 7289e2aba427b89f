package installed

import (
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// A shutdown is one of the two orders in which systemd stops a host. It is a method of lab.Lab.
type shutdown func(ctx context.Context, node string, powerFor time.Duration) (time.Time, error)

// A rebootCluster has a DaemonSet behind a Service of each traffic policy.
type rebootCluster struct {
	*cluster
	web, local service
}

func newRebootCluster(t *testing.T, c *cluster, installation product.Options) rebootCluster {
	c.deploy(t, installation)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	c.waitSpread(t)
	return rebootCluster{c, c.expose(t, "web"), c.exposeLocal(t)}
}

// The owner of an IP reboots. If its network stops first, it must cost no more than a dead node.
func TestRebootWithoutADrainInLayer2Mode(t *testing.T) {
	c := newRebootCluster(t, newCluster(t, lab.Options{Nodes: 4, DefaultTimers: true}), product.Options{Config: quickConfiguration, WithoutRules: true})
	reboot := func(t *testing.T, shutDown shutdown, check func(layer2Outage) error) {
		expect.Must(t, canary.RetryOnStall(t, canary.Detection, func() error {
			node := c.web.owner(t)
			defer c.boot(t, node, c.exposeOnlyOn(t, node))
			return check(c.measureLayer2(t, node, shutDown))
		}))
	}
	step(t, "NetworkLast", func(t *testing.T) {
		reboot(t, c.ShutDownNode, func(o layer2Outage) error {
			return errors.Join(promises.CleanReboot.Check(o.moved), checkCleanReboot(o.marked, o.requests, o.fault))
		})
	})
	step(t, "NetworkFirst", func(t *testing.T) {
		reboot(t, c.ShutDownNetworkFirst, func(o layer2Outage) error {
			broken := []error{promises.SlowestFailover.Check(o.moved), promises.PodsMarked.Check(o.marked)}
			for _, requests := range o.requests {
				broken = append(broken, checkDeadNodeRequests(requests, o.fault))
			}
			return errors.Join(broken...)
		})
	})
}

// cleanRebootOutage returns how long requests may go to the pods of a node that has shut down.
func cleanRebootOutage() time.Duration {
	return promises.CleanReboot.Bound() + time.Second // kube-proxy writes its rules once a second
}

// checkCleanReboot returns an error if the pods that stopped at fault were marked, or got requests,
// later than promised.
func checkCleanReboot(marked time.Duration, requests []observe.Attempts, fault time.Time) error {
	return errors.Join(promises.CleanReboot.Check(marked), failedAfter(slices.Concat(requests...), fault, cleanRebootOutage()))
}

// A layer2Outage is the effect of shutting down the owner of an IP.
type layer2Outage struct {
	fault         time.Time
	moved, marked time.Duration      // from fault until another node has the IP, and until the pod is marked
	requests      []observe.Attempts // by Service
}

// measureLayer2 shuts down node, the owner of c.web.
func (c rebootCluster) measureLayer2(t *testing.T, node string, shutDown shutdown) layer2Outage {
	seen, owner := c.web.watch(t)
	endRequests := c.visitBoth(t)
	fault, err := shutDown(expect.Bounded(t), node, lab.ShutdownTime)
	expect.Must(t, err)
	reply, err := seen.WaitOther(expect.Bounded(t), fault, owner.MAC)
	expect.Must(t, err)
	o := layer2Outage{fault: fault, moved: reply.Time.Sub(fault), marked: c.waitMarked(t, node, fault)}
	t.Logf("%s answers after %.2f s", c.HostOf(reply.MAC), o.moved.Seconds())
	time.Sleep(time.Until(fault.Add(promises.DeadNodeOutage.Bound() + 10*time.Second)))
	o.requests = endRequests(fault)
	return o
}

const routedRebootConfiguration = ecmp.ProductConfig + "membership: {settle: 0s}\n"

func TestRebootWithoutADrainWithBGP(t *testing.T) {
	empty := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	router := ecmp.Start(t, empty.Lab, ecmp.RouterConfig(t))
	c := newRebootCluster(t, empty, product.Options{Config: routedRebootConfiguration, WithoutRules: true})
	addresses := []netip.Addr{c.web.address, c.local.address}

	// reboot returns the next hops at the time of the power-off.
	reboot := func(t *testing.T, node string, shutDown shutdown, marking promises.Promise[time.Duration]) []netip.Addr {
		defer c.boot(t, node, c.exposeOnlyOn(t, node))
		router.WaitNextHops(t, 3, addresses...)
		endRequests := c.visitBoth(t)
		fault, err := shutDown(expect.Bounded(t), node, lab.ShutdownTime)
		expect.Must(t, err)
		hops, err := router.NextHops(expect.Bounded(t), c.web.address)
		expect.Must(t, err)
		router.WaitNextHops(t, 2, addresses...)
		t.Logf("the router has dropped %s after %.1f s at most", node, time.Since(fault).Seconds())
		expect.Must(t, promises.HoldTime.Check(time.Since(fault)))
		expect.Must(t, marking.Check(c.waitMarked(t, node, fault)))

		time.Sleep(time.Until(fault.Add(promises.HoldTime.Bound() + 5*time.Second)))
		for _, requests := range endRequests(fault) {
			expect.Must(t, promises.HoldTime.Check(requests.Outage(fault).Last))
		}
		return hops
	}
	step(t, "NetworkLast", func(t *testing.T) {
		if hops := reboot(t, "n2", c.ShutDownNode, promises.CleanReboot); slices.Contains(hops, c.host(t, "n2").IPv4) {
			t.Errorf("when the power of n2 goes, the router sends to %v", hops)
		}
	})
	step(t, "NetworkFirst", func(t *testing.T) { reboot(t, "n3", c.ShutDownNetworkFirst, promises.PodsMarked) })
	router.WaitNextHops(t, 3, addresses...)
}

// FRR exits with the pods, and the announcer would wait 15 s for FRR. The pods must be marked meanwhile,
// so the power stays on until the deadline for marking.
func TestRebootWithoutADrainWithTheFRRSidecar(t *testing.T) {
	empty := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	router := ecmp.Start(t, empty.Lab, ecmp.RouterConfig(t))
	c := newRebootCluster(t, empty, product.Options{
		Rendered: empty.withSidecar(t, "trixie", true),
		Config:   strings.Replace(routedRebootConfiguration, "bgp: {localASN", "bgp: {backend: frr, localASN", 1),
	})
	router.WaitNextHops(t, 3, c.web.address, c.local.address)

	endRequests := c.visitBoth(t)
	fault, err := c.ShutDownNode(expect.Bounded(t), "n2", promises.CleanReboot.Bound())
	expect.Must(t, err)
	marked := c.waitMarked(t, "n2", fault)
	time.Sleep(5 * time.Second)
	expect.Must(t, checkCleanReboot(marked, endRequests(fault), fault))
}

// visitBoth sends requests to both Services until end is called. end logs their outages since the
// fault, and returns their requests.
func (c rebootCluster) visitBoth(t *testing.T) (end func(fault time.Time) []observe.Attempts) {
	t.Helper()
	expect.Must(t, c.WaitSteady(expect.Bounded(t), c.web.url()))
	expect.Must(t, c.WaitSteady(expect.Bounded(t), c.local.url()))
	toWeb, toLocal := c.Visitors(c.web.url()), c.Visitors(c.local.url())
	t.Cleanup(func() { observe.StopAll(toWeb, toLocal) })
	return func(fault time.Time) []observe.Attempts {
		web, local := toWeb.Stop(), toLocal.Stop()
		t.Logf("policy Cluster: %s", web.Outage(fault))
		t.Logf("policy Local: %s", local.Outage(fault))
		return []observe.Attempts{web, local}
	}
}

// exposeOnlyOn creates a Service that only node can announce, and waits until it is served.
func (c rebootCluster) exposeOnlyOn(t *testing.T, node string) service {
	t.Helper()
	name := strings.ToLower("only-" + rand.Text()[:8])
	_, err := c.RunPods(expect.Bounded(t), "shop", name, node)
	expect.Must(t, err)
	object := lab.LoadBalancer("shop", name, name)
	object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	s := c.exposeAs(t, object)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), s.url()))
	return s
}

// boot turns node on, and waits until it announces the Service from exposeOnlyOn again.
func (c rebootCluster) boot(t *testing.T, node string, only service) {
	t.Helper()
	c.revive(t, node)
	c.waitReady(t)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), only.url()))
	_, err := c.WaitPodReady(expect.Bounded(t), "shop", "web", node, true)
	expect.Must(t, err)
	c.waitSpread(t)
}
