package installed

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// Each way to install runs in pods and serves a Service. Slow, because the ways take
// turns on one node, and each waits for its rollout and its removal.
func TestWaysToInstall(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	c.runApplication(t)
	c.startRouter(t)

	step(t, "BaseBeforeItsConfiguration", c.baseBeforeItsConfiguration)
	step(t, "LoadBalancersOnly", func(t *testing.T) {
		c.deploy(t, product.Options{Manifests: "lb-only", Config: quickConfiguration})
		c.serveAndRemove(t)
	})
	step(t, "ChartUnderPodSecurity", c.chartUnderPodSecurity)
	step(t, "BGP", func(t *testing.T) {
		c.kubectl(t, "-n", product.Namespace, "create", "secret", "generic", "bgp-tor",
			"--from-file=password="+writeFile(t, routerPassword+"\n"))
		c.deploy(t, product.Options{Manifests: "bgp", Config: routedConfiguration("embedded", 1)})
		c.serveAndRemove(t)
	})
	for i, release := range []string{"bookworm", "trixie"} { // FRR 8.4 and 10
		step(t, "FRROf-"+release, func(t *testing.T) {
			c.kubectl(t, "-n", product.Namespace, "apply", "-f", filepath.Join(manifests(t, "bgp"), "secrets.yaml"))
			c.deploy(t, product.Options{Rendered: c.withSidecar(t, release, false), Config: routedConfiguration("frr", 2+i)})
			c.serveAndRemove(t)
		})
	}
	step(t, "AddedRights", c.addedRights) // last, because it removes nothing
}

// serveAndRemove checks that the installation serves a new Service, and removes both.
func (c *cluster) serveAndRemove(t *testing.T) {
	t.Helper()
	c.waitReady(t)
	c.expose(t, "web").waitServed(t)
	c.kubectl(t, "-n", "shop", "delete", "service", "web")
	expect.Must(t, c.installed.Remove(expect.Bounded(t)))
}

// baseBeforeItsConfiguration checks that without a configuration the pods name the ConfigMap to
// create, and raise no false alarm. They need no restart once it exists.
func (c *cluster) baseBeforeItsConfiguration(t *testing.T) {
	c.deploy(t, product.Options{})
	logs := []string{"-n", product.Namespace, "logs", "--tail=-1", "-l", "app.kubernetes.io/name"}
	c.waitPrinted(t, "ConfigMap kube-system/ccm-baremetal,", logs...)
	expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, quickConfiguration))
	c.waitReady(t)
	for line := range strings.Lines(c.kubectl(t, logs...)) {
		if strings.Contains(line, "might not work") || strings.Contains(line, "Unhandled Error") {
			t.Errorf("a false alarm: %s", line)
		}
	}
	c.serveAndRemove(t)
}

// chartUnderPodSecurity checks that a namespace that enforces the level baseline refuses the pods.
// The label from docs/security.md admits them. The plugin finds that namespace by itself.
func (c *cluster) chartUnderPodSecurity(t *testing.T) {
	const namespace, enforce = "lb", "pod-security.kubernetes.io/enforce="
	objects, err := product.RenderChart(t.Context(), namespace, writeFile(t, fmt.Sprintf("config: %q", quickConfiguration)))
	expect.Must(t, err)
	c.kubectl(t, "create", "namespace", namespace)
	c.kubectl(t, "label", "namespace", namespace, enforce+"baseline")
	c.deploy(t, product.Options{Rendered: writeFile(t, objects), Namespace: namespace})
	c.waitPrinted(t, `violates PodSecurity "baseline`, "-n", namespace, "get", "events")
	c.kubectl(t, "label", "--overwrite", "namespace", namespace, enforce+"privileged")
	c.waitReady(t)
	said := c.newTerminal(t).Enter(t, t.TempDir(), "kubectl baremetal members 2>&1")
	wantInOrder(t, said, "Using the installation in namespace lb", `n1 \*? +\w+`)
	c.serveAndRemove(t)
}
