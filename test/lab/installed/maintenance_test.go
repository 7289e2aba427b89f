package installed

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// evictableWeb has a pod on each of three nodes. An evicted pod closes its keep-alive connections,
// and exits 5 s later without finishing its transfers.
const evictableWeb = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      dnsPolicy: Default
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}
      containers:
      - name: web
        image: "` + lab.PodImage + `"
        args: [pod]
        readinessProbe: {tcpSocket: {port: 8080}}
        lifecycle: {preStop: {httpGet: {path: /prestop, port: 8080}}}
`

const (
	// aftermath is how long the clients go on after each operation.
	aftermath = 15 * time.Second

	// rebootTransferTime outlasts an immediate eviction, but not the recipe's first wait.
	rebootTransferTime = 35 * time.Second

	// bootTime is how long a rebooting node is off the network: less than any firmware needs. The lab
	// alone needs only 0.2 s, which the other nodes cannot tell from a pause.
	bootTime = 2 * time.Second
)

// A busyCluster has the nftables rules, and two Services under load.
type busyCluster struct {
	terminal
	config string

	// single has the policy Cluster and one pod, on n3, so that all SNAT ports lead to the same
	// TIME_WAIT sockets. local has the policy Local and the pods of evictableWeb.
	single, local netip.Addr
}

func TestMaintenanceUnderTraffic(t *testing.T) {
	t.Parallel()
	t.Run("Layer2", func(t *testing.T) {
		c := newBusyCluster(t, configuration+"advertisements: [{layer2: {}, nodeSelector: kubernetes.io/hostname!=n3}]\n")
		// Both IPs start on n2. Its drain moves them to n1, and the reboot moves them back.
		c.Enter(t, checkout(t), "kubectl baremetal drain n1\nkubectl baremetal undrain n1")
		c.maintain(t)
	})
	t.Run("BGP", func(t *testing.T) {
		c := newBusyCluster(t, ecmp.ProductConfig)
		ecmp.Start(t, c.Lab, ecmp.RouterConfig(t)).WaitNextHops(t, 3, c.single, c.local)
		c.maintain(t)
	})
}

func newBusyCluster(t *testing.T, config string) busyCluster {
	config += "membership: {settle: 3s}\n"
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	c.deploy(t, product.Options{Config: config})
	term := c.newTerminal(t)
	_, err := c.RunPods(expect.Bounded(t), "shop", "single", "n3")
	expect.Must(t, err)
	c.kubectl(t, "apply", "-f", writeFile(t, evictableWeb))
	c.waitReady(t)
	c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/web")
	for i := range clientIPs {
		c.run(t, lab.Client, fmt.Sprintf("ip address add %s/24 dev %s", clientIP(i), lab.FirstLink))
	}
	single := c.exposeAs(t, lab.LoadBalancer("shop", "single", "single"))
	return busyCluster{term, config, single.address, c.exposeLocal(t).address}
}

// maintain runs the operations one after the other, so each finds the closed connections of the
// previous ones.
func (c busyCluster) maintain(t *testing.T) {
	for _, address := range []netip.Addr{c.single, c.local} {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	for _, operation := range []struct {
		name         string
		do           func(*testing.T)
		transferTime time.Duration // zero: as long as the other clients
	}{
		{name: "Undisturbed", do: func(*testing.T) {}},
		{name: "ConfigurationEdit", do: c.shortenLinger},
		{name: "Rollout", do: c.restartAnnouncers},
		{name: "Drain", do: c.drainAndUndrain},
		{name: "Reboot", do: c.rebootByRecipe, transferTime: rebootTransferTime},
	} {
		t.Run(operation.name, func(t *testing.T) {
			clients := c.startLoad(t, operation.transferTime)
			operation.do(t)
			time.Sleep(aftermath)
			expect.Must(t, promises.RepeatedSYNs.Check(clients.stop(t)))
		})
	}
}

// shortenLinger edits the advertisement, and waits until every announcer has applied the edit. It
// also limits how long a stale conntrack entry can delay the reboot.
func (c busyCluster) shortenLinger(t *testing.T) {
	info := regexp.MustCompile(`announcer_config_info\{.*`)
	activeOn := func(ctx context.Context, n lab.Host) string {
		metrics, err := c.Get(ctx, n.Name, fmt.Sprintf("http://127.0.0.1:%d/metrics", product.HTTPPort))
		expect.Must(t, err)
		return info.FindString(metrics)
	}
	before := activeOn(t.Context(), c.Nodes()[0])
	edited := strings.Replace(c.config, "advertisements: [{", "advertisements: [{linger: 2m, ", 1)
	expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, edited))
	for _, n := range c.Nodes() {
		expect.Eventually(t, n.Name+" to apply the edit", func(ctx context.Context) error {
			if activeOn(ctx, n) == before {
				return fmt.Errorf("it still reports %q", before)
			}
			return nil
		})
	}
}

func (c busyCluster) drainAndUndrain(t *testing.T) {
	wantInOrder(t, c.Enter(t, checkout(t), "kubectl baremetal drain n2"), `\d+ connections are left`)
	time.Sleep(5 * time.Second)
	c.Enter(t, checkout(t), "kubectl baremetal undrain n2")
}

func (c busyCluster) rebootByRecipe(t *testing.T) {
	output := c.Enter(t, checkout(t), withoutReboot(t, manual.Blocks(t, "operations.md", "Reboot a node")[0]))
	wantInOrder(t, output, `\d+ connections are left`, "node/n1 drained", "no connection is left")
	c.shutDown(t, "n1")
	time.Sleep(bootTime)
	c.revive(t, "n1")
	c.waitReady(t)
	c.Enter(t, checkout(t), commandsAfterReboot(t))
}

func (c busyCluster) restartAnnouncers(t *testing.T) {
	c.kubectl(t, "-n", product.Namespace, "rollout", "restart", "daemonset/"+product.Announcer)
	c.waitReady(t)
}
