package installed

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// podNetworkDelay is the time from the start of a booted node's announcer to its pod routes.
const podNetworkDelay = 12 * time.Second

// Only n1 and n2 announce. The short linger bounds the recipe's waits for connections.
const twoAnnouncingNodes = "advertisements: [{nodeSelector: kubernetes.io/hostname!=n3, linger: 10s, "

// A bootCluster has the default hold-down, and a DaemonSet that serves on a node as soon as it has
// booted.
type bootCluster struct {
	terminal
	router *ecmp.Router // nil in layer 2 mode

	remote netip.Addr // the policy Cluster, and one pod on n3
	local  netip.Addr // the policy Local, and the DaemonSet's pods
	web    netip.Addr // the policy Cluster, and the DaemonSet's pods
}

func TestBootedNodeWithALatePodNetwork(t *testing.T) {
	t.Parallel()
	routed := strings.Replace(ecmp.ProductConfig, "advertisements: [{", twoAnnouncingNodes, 1)
	options := lab.Options{Nodes: 3, DefaultTimers: true}
	t.Run("BGP", func(t *testing.T) {
		c := newCluster(t, options)
		router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
		newBootCluster(t, c, router, product.Options{Config: routed}).bootInEachWay(t)
	})
	t.Run("FRRSidecar", func(t *testing.T) {
		c := newCluster(t, options)
		router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
		newBootCluster(t, c, router, product.Options{
			Rendered: c.withSidecar(t, "trixie", false),
			Config:   strings.Replace(routed, "bgp: {localASN", "bgp: {backend: frr, localASN", 1),
		}).bootInEachWay(t)
	})
	t.Run("Layer2", func(t *testing.T) {
		installation := product.Options{Config: configuration + twoAnnouncingNodes + "layer2: {}}]\n"}
		newBootCluster(t, newCluster(t, options), nil, installation).bootInEachWay(t)
	})
}

func newBootCluster(t *testing.T, c *cluster, router *ecmp.Router, installation product.Options) bootCluster {
	c.deploy(t, installation)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	_, err := c.RunPods(expect.Bounded(t), "shop", "remote", "n3")
	expect.Must(t, err)
	c.waitReady(t)
	return bootCluster{
		terminal: c.newTerminal(t), router: router,
		remote: c.exposeAs(t, lab.LoadBalancer("shop", "remote", "remote")).address,
		local:  c.exposeLocal(t).address,
		web:    c.expose(t, "web").address,
	}
}

func (c bootCluster) bootInEachWay(t *testing.T) {
	// A DaemonSet's pod stays ready for a while if its node shuts down or its Node is deleted.
	withoutWeb := []netip.Addr{c.remote, c.local}
	c.waitServedBy(t, 2)
	step(t, "PowerCut", func(t *testing.T) {
		expect.Must(t, c.KillNode(expect.Bounded(t), "n2"))
		c.waitServedBy(t, 1)
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(c.web)))
		c.failsNoRequest(t, append(withoutWeb, c.web), func() { c.bootLate(t, "n2", c.ReviveNode)() })
	})
	step(t, "NewNode", func(t *testing.T) {
		expect.Must(t, c.RemoveNode(expect.Bounded(t), "n2"))
		expect.Must(t, os.Remove(filepath.Join(c.Dir(), "nodes/n2/var/lib/ccm-baremetal/record"))) // a new machine has no state file
		c.waitServedBy(t, 1)
		c.failsNoRequest(t, withoutWeb, func() { c.bootLate(t, "n2", c.JoinNode)() })
	})
	step(t, "TwoRebootsInTurn", func(t *testing.T) {
		c.failsNoRequest(t, withoutWeb, func() {
			_, waitFirst := c.rebootByRecipe(t, "n1")
			output, waitSecond := c.rebootByRecipe(t, "n2")
			wantInOrder(t, output, "waiting up to 1m0s for n1", "annotation ccm-baremetal.io/drain is true")
			waitFirst()
			c.Enter(t, checkout(t), "kubectl baremetal rebalance")
			waitSecond()
		})
	})
}

// waitServedBy waits until the router has that many next hops, and the Services are served.
func (c bootCluster) waitServedBy(t *testing.T, nextHops int) {
	t.Helper()
	if c.router != nil {
		c.router.WaitNextHops(t, nextHops, c.remote, c.local)
	}
	for _, address := range []netip.Addr{c.remote, c.local} {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
}

// failsNoRequest sends requests to the addresses during boot, and until the booted node serves again.
func (c bootCluster) failsNoRequest(t *testing.T, addresses []netip.Addr, boot func()) {
	t.Helper()
	var clients []*observe.Series
	for _, address := range addresses {
		clients = append(clients, c.Connects(lab.Client, urlOf(address), 50*time.Millisecond, 5*time.Second))
	}
	defer observe.StopAll(clients...)
	boot()
	c.Enter(t, checkout(t), "kubectl baremetal rebalance") // it waits for the hold-down
	c.waitServedBy(t, 2)
	all := observe.StopAll(clients...)
	t.Log(all)
	if len(all.Failed()) > 0 {
		t.Error("requests have failed")
	}
}

// bootLate turns node on with powerOn, and returns once its announcer runs. The node gets its pod
// routes podNetworkDelay later, and the returned function waits for that.
func (c bootCluster) bootLate(t *testing.T, node string, powerOn func(context.Context, string) error) (wait func()) {
	t.Helper()
	expect.Must(t, c.DelayPodNetwork(node))
	expect.Must(t, powerOn(expect.Bounded(t), node))
	expect.Within(t, recovery, "the announcer on "+node, func(ctx context.Context) error {
		_, err := c.Get(ctx, node, fmt.Sprintf("http://127.0.0.1:%d/healthz", product.HTTPPort))
		return err
	})
	started := make(chan error, 1)
	time.AfterFunc(podNetworkDelay, func() { started <- c.StartPodNetwork(t.Context(), node) })
	return func() { expect.Must(t, <-started) }
}

// rebootByRecipe follows the manual's recipe for a node that is not the last. It returns the output of
// the commands before the reboot, and bootLate's function.
func (c bootCluster) rebootByRecipe(t *testing.T, node string) (output string, wait func()) {
	t.Helper()
	blocks, forNode := manual.Blocks(t, "operations.md", "Reboot a node"), strings.NewReplacer("n1", node)
	output = c.Enter(t, checkout(t), forNode.Replace(withoutReboot(t, blocks[0])))
	c.shutDown(t, node)
	time.Sleep(bootTime)
	wait = c.bootLate(t, node, c.ReviveNode)
	c.waitShown(t, "members", `(?m)^`+node+` .*booted`)
	c.Enter(t, checkout(t), forNode.Replace(blocks[1]))
	return output, wait
}
