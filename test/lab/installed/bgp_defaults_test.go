package installed

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// This test measures BGP's default timers from a client behind FRR and kernel ECMP.
func TestBGPWithDefaults(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	c.deploy(t, product.Options{Config: ecmp.ProductConfig + "membership: {settle: 0s}\n"})
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	_, err := c.RunPods(expect.Bounded(t), "shop", "single", "n1")
	expect.Must(t, err)
	c.waitReady(t)

	onePod := lab.LoadBalancer("shop", "single", "single")
	onePod.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	cluster, local, single := c.expose(t, "web").address, c.exposeLocal(t).address, c.exposeAs(t, onePod).address
	all := []netip.Addr{cluster, local, single}
	router.WaitNextHops(t, 3, cluster, local)
	for _, a := range all {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(a)))
	}
	routes := router.Monitor(t)
	routeChanged := func() bool { return strings.Contains(routes.Log(), "203.0.113.") }

	unnoticed := func(t *testing.T, do func(*testing.T)) {
		connections := c.connect(t, slices.Repeat(all, 3)...)
		endRequests := c.requesting(t, all...)
		announced := c.announcedSince(t, "single")
		do(t)
		c.waitRoutesSent(t)
		if now := c.announcedSince(t, "single"); !now.Equal(announced) {
			t.Errorf("the Service with one advertiser was announced since %s, and is now since %s", announced, now)
		}
		endRequests()
		endAll(t, connections)
		if routeChanged() {
			t.Errorf("routes have changed:\n%s", routes.Log())
		}
	}
	step(t, "Rollout", func(t *testing.T) {
		unnoticed(t, func(t *testing.T) {
			c.kubectl(t, "-n", product.Namespace, "rollout", "restart", "daemonset/"+product.Announcer)
			c.waitReady(t)
		})
	})
	step(t, "Kill", func(t *testing.T) {
		unnoticed(t, func(t *testing.T) { expect.Must(t, c.KillProgram("n1", product.Announcer)) })
	})
	step(t, "CutThePower", func(t *testing.T) {
		var clients []*observe.Series
		for _, a := range all {
			client := c.Connects(lab.Client, urlOf(a), 100*time.Millisecond, time.Second)
			defer client.Stop()
			clients = append(clients, client)
		}
		expect.Must(t, c.Cut(expect.Bounded(t), "n3"))
		fault := time.Now()
		expect.Must(t, c.KillNode(expect.Bounded(t), "n3"))
		router.WaitNextHops(t, 2, cluster, local)
		expect.Must(t, promises.HoldTime.Check(time.Since(fault)))
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(cluster)))
		for i, client := range clients {
			outage := client.Stop().Outage(fault)
			t.Logf("%s: %s", all[i], outage)
			expect.Must(t, promises.HoldTime.Check(outage.Last))
		}
		if !routeChanged() {
			t.Error("the monitor of routes has seen nothing")
		}
	})
	step(t, "Reboot", func(t *testing.T) {
		_, err := c.ShutDownNode(expect.Bounded(t), "n2", lab.ShutdownTime)
		expect.Must(t, err)
		hops, err := router.NextHops(expect.Bounded(t), cluster)
		expect.Must(t, err)
		if !slices.Equal(hops, []netip.Addr{c.host(t, "n1").IPv4}) {
			t.Errorf("when the power of n2 goes, the router sends to %v", hops)
		}
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(local)))
	})
}

// announcedSince waits until a Service's condition Announced is True, and returns since when it is.
func (c *cluster) announcedSince(t *testing.T, name string) (since time.Time) {
	t.Helper()
	expect.Eventually(t, name+" to be announced", func(ctx context.Context) error {
		svc, err := c.Client().CoreV1().Services("shop").Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		announced := meta.FindStatusCondition(svc.Status.Conditions, "ccm-baremetal.io/Announced")
		if announced == nil || announced.Status != metav1.ConditionTrue {
			return fmt.Errorf("its condition is %+v", announced)
		}
		since = announced.LastTransitionTime.Time
		return nil
	})
	return since
}

// waitRoutesSent waits until each announcer has a session with the default timers, and the router
// has had the time to act on its End-of-RIB.
func (c *cluster) waitRoutesSent(t *testing.T) {
	t.Helper()
	for _, n := range c.Nodes() {
		expect.Eventually(t, "the session of "+n.Name, func(ctx context.Context) error {
			pod, err := c.installed.Announcer(ctx, n.Name)
			if err != nil {
				return err
			}
			said, err := c.installed.Query(ctx, pod, "bgp")
			if err == nil && !strings.Contains(said, "hold time 9s, keepalive 3s, graceful restart 8s") {
				err = fmt.Errorf("it says:\n%s", said)
			}
			return err
		})
	}
	time.Sleep(2 * time.Second)
}
