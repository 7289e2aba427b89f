package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// A user who comes from MetalLB imports its configuration, and installs the chart without a value.
func TestPlainHelmInstallation(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	c.loadImages(t, product.Options{})
	term := c.newWorkstation(t, helm4)
	term.Enter(t, t.TempDir(), fmt.Sprintf(`kubectl baremetal import %s/test/lab/e2e/testdata/metallb-pool.yaml >config.yaml
kubectl -n kube-system create configmap ccm-baremetal --from-file config.yaml
helm -n kube-system install ccm-baremetal %s`, checkout(t), manifests(t, "chart")))
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.runInternalApplications(t)
	c.waitReady(t)
	web := c.expose(t, "web")
	web.waitServed(t)

	step(t, "Drain", web.drainOwner)
	step(t, "DeadNode", func(t *testing.T) {
		const dead = "n3"
		c.waitSpread(t)
		fault := time.Now()
		expect.Must(t, c.KillNode(expect.Bounded(t), dead))
		c.waitEndpointLeft(t, "probed", dead)
		t.Logf("the backend on %s has left its ClusterIP Service after %.2f s", dead, time.Since(fault).Seconds())
		expect.Must(t, promises.PodsMarked.Check(time.Since(fault)))
	})
}

func TestHelmUpgradeAndRollbackWithDefaultValues(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	previous, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	expect.Must(t, err)
	c.loadImages(t, c.previousRelease(t, "base"))
	c.loadImages(t, product.Options{})
	term := c.newWorkstation(t, helm4)
	helm := func(t *testing.T, command string) {
		term.Enter(t, checkout(t), "helm -n kube-system "+command)
		c.waitReady(t)
		pod := c.kubectl(t, announcerOn("n1", "get", "-o", "jsonpath={.items[*].spec.containers}")...)
		if !strings.Contains(pod, "--datapath") || !strings.Contains(pod, "NET_ADMIN") {
			t.Errorf("want the rules and NET_ADMIN, but the announcer has %s", pod)
		}
	}
	upgrade := func(t *testing.T) { helm(t, "upgrade ccm-baremetal manifests/chart --reset-then-reuse-values") }

	expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, quickConfiguration))
	helm(t, "install ccm-baremetal "+filepath.Join(previous, "manifests", "chart"))
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.runInternalApplications(t)
	addresses := []netip.Addr{c.expose(t, "web").address, c.exposeLocal(t).address}
	for _, address := range addresses {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}

	connections, endRequests := c.connect(t, addresses...), c.requesting(t, addresses...)
	c.wantNoMarks(t, func() {
		step(t, "Upgrade", upgrade)
		step(t, "RollBack", func(t *testing.T) { helm(t, "rollback ccm-baremetal 1") })
		step(t, "UpgradeWithReusedValues", func(t *testing.T) { helm(t, "upgrade ccm-baremetal manifests/chart --reuse-values") })
		step(t, "UpgradeAgain", upgrade)
	})
	endRequests()
	endAll(t, connections)

	c.waitSpread(t)
	t.Run("PauseOfFiveSeconds", c.pauseForFiveSeconds)
}

// loadImages gives the nodes the images of an installation, for Helm to install.
func (c *cluster) loadImages(t *testing.T, o product.Options) {
	t.Helper()
	d, err := product.LoadImages(t.Context(), c.Lab, o)
	expect.Must(t, err)
	c.installed = d
}

// waitEndpointLeft waits until the EndpointSlices of a Service in shop list its endpoint on node as
// not ready.
func (c *cluster) waitEndpointLeft(t *testing.T, service, node string) {
	t.Helper()
	expect.Eventually(t, service+" to lose its endpoint on "+node, func(ctx context.Context) error {
		list, err := c.Client().DiscoveryV1().EndpointSlices("shop").List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + service})
		if err != nil {
			return err
		}
		for _, slice := range list.Items {
			for _, e := range slice.Endpoints {
				if *e.NodeName == node && !*e.Conditions.Ready {
					return nil
				}
			}
		}
		return fmt.Errorf("its slices are %v", list.Items)
	})
}
