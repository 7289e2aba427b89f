package installed

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// An upgrade, drains and two deaths with default settings, on Nodes that wait for their cloud
// provider. Slow, because each announcer settles for 30 s after the upgrade, and pods tolerate a
// dead node for as long.
func TestThreeNodes(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, Uninitialized: true})
	c.deploy(t, product.Options{Config: configuration})
	c.waitReady(t)
	c.runApplication(t)
	web := c.expose(t, "web")

	step(t, "Upgrade", func(t *testing.T) { web.unnoticed(t, c.upgrade) })
	step(t, "DrainOfEachNode", func(t *testing.T) { web.inUse(t, c.drainEach) })
	step(t, "LeaderDiesAndThenTheOwner", func(t *testing.T) {
		c.expose(t, "before") // a replica leads again after the drains
		leader := c.leader(t)
		expect.Must(t, c.KillNode(expect.Bounded(t), leader))
		c.waitControllers(t, leader)
		c.waitControllers(t, leader, web.killOwner(t))
		web.waitServed(t)
		c.expose(t, "after").waitServed(t)
	})
}

// drainEach drains one node after the other, as an upgrade of the cluster does.
func (c *cluster) drainEach(t *testing.T) {
	for _, n := range c.Nodes() {
		c.drain(t, n.Name)
		c.waitControllers(t, n.Name)
		c.kubectl(t, "uncordon", n.Name)
	}
}

// Two nodes, of which either must be enough. Slow, because it waits for a rollout, for
// evictions, and for the 30 s that pods tolerate a dead node.
func TestTwoNodes(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	c.deployPrevious(t, "base", quickConfiguration)
	c.waitReady(t)
	c.runApplication(t)
	web := c.expose(t, "web")

	step(t, "UpgradeFromThePreviousRelease", func(t *testing.T) {
		web.inUse(t, func(t *testing.T) {
			c.deploy(t, product.Options{})
			c.waitReady(t)
		})
	})
	step(t, "KubeletRestart", func(t *testing.T) { kubeletRestartDisturbsNothing(t, web) })
	step(t, "Cordon", func(t *testing.T) {
		c.kubectl(t, "cordon", "n1")
		c.kubectl(t, "-n", product.Namespace, "delete", "pods", "-l", "app.kubernetes.io/name="+product.CCM)
		c.waitControllers(t, "n1")
		c.kubectl(t, "uncordon", "n1")
	})
	step(t, "DrainOfEachNode", func(t *testing.T) { web.inUse(t, c.drainEach) })
	// The last drain has left both controllers on n1.
	step(t, "Death", func(t *testing.T) { survivorServesAndSaysSo(t, web, "n1", "n2") })
	step(t, "Reboot", func(t *testing.T) {
		expect.Must(t, c.ReviveNode(expect.Bounded(t), "n1"))
		c.waitReady(t)
		c.kubectl(t, "annotate", "node", "n2", "ccm-baremetal.io/drain=true")
		seen, _ := web.watch(t)
		_, err := seen.WaitOther(expect.Bounded(t), time.Now(), c.Nodes()[1].MAC)
		expect.Must(t, err)
		web.waitServed(t)
	})
}

func kubeletRestartDisturbsNothing(t *testing.T, web service) {
	c := web.cluster
	containers := func() string {
		return c.kubectl(t, "-n", product.Namespace, "get", "pods", "-l", "app.kubernetes.io/name="+product.Announcer,
			"-o", "jsonpath={..containerID}")
	}
	before := containers()
	web.inUse(t, func(t *testing.T) {
		for _, n := range c.Nodes() {
			expect.Must(t, c.RestartKubelet(expect.Bounded(t), n.Name))
			_, err := c.RunPods(expect.Bounded(t), "shop", "web", n.Name) // the new kubelet is at work
			expect.Must(t, err)
			c.waitReady(t)
		}
	})
	if after := containers(); after != before || before == "" {
		t.Errorf("the announcers' containers were %q and are %q", before, after)
	}
}

func survivorServesAndSaysSo(t *testing.T, web service, dead, survivor string) {
	c := web.cluster
	expect.Must(t, c.KillNode(expect.Bounded(t), dead))
	c.waitControllers(t, dead)
	web.waitServed(t)
	c.expose(t, "after").waitServed(t)
	// Several readiness probes have passed by now.
	announcer, err := c.installed.Announcer(expect.Bounded(t), survivor)
	expect.Must(t, err)
	if !lab.PodReady(announcer) {
		t.Errorf("the announcer that serves is not ready: %+v", announcer.Status.Conditions)
	}
	const condition = `jsonpath={.status.conditions[?(@.type=="ccm-baremetal.io/Announced")]`
	c.waitPrinted(t, survivor, "-n", "shop", "get", "service", web.name, "-o", condition+".message}")
	c.waitPrinted(t, "True", "-n", "shop", "get", "service", web.name, "-o", condition+".status}")
}

// From the previous release to the removal, no step waits for a second node. Slow,
// because the replicas of the controller are replaced one after the other, twice.
func TestOneNode(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	c.deployPrevious(t, "base", configuration)
	c.runApplication(t)
	web := c.expose(t, "web")
	web.waitServed(t)

	step(t, "UpgradeFromThePreviousRelease", func(t *testing.T) {
		c.deploy(t, product.Options{})
		c.waitReady(t)
		web.waitServed(t)
	})
	step(t, "Upgrade", func(t *testing.T) {
		c.upgrade(t)
		web.waitServed(t)
	})
	step(t, "UpgradeThatCannotReachTheAPIServer", c.brokenUpgradeKeepsTheControllers)
	step(t, "Drain", func(t *testing.T) {
		c.drain(t, "n1")
		web.waitServed(t)
	})
	step(t, "Uninstall", func(t *testing.T) {
		expect.Must(t, c.installed.Remove(expect.Bounded(t)))
		web.checkAddress(t)
		c.kubectl(t, "-n", "shop", "delete", "service", web.name) // no finalizer blocks the deletion
	})
}

// brokenUpgradeKeepsTheControllers rolls out replicas that look for the API server at a closed
// port, and undoes that.
func (c *cluster) brokenUpgradeKeepsTheControllers(t *testing.T) {
	const deployment = "deployment/" + product.CCM
	c.kubectl(t, "-n", product.Namespace, "set", "env", deployment, "KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=1")
	said, err := c.Kubectl(t.Context(), "-n", product.Namespace, "rollout", "status", deployment, "--timeout", "1m")
	if err == nil {
		t.Fatalf("the rollout has ended:\n%s", said)
	}
	c.waitControllers(t)
	c.waitPrinted(t, "Startup probe failed: ccm-baremetal: cannot use the API server", "-n", product.Namespace, "get", "events")
	c.expose(t, "meanwhile").waitServed(t)
	c.kubectl(t, "-n", product.Namespace, "rollout", "undo", deployment)
	c.waitReady(t)
}
