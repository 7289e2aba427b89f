package installed

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// nodeBridge gets a node's addresses in moveOntoBridges.
const nodeBridge = "br0"

// In these set-ups, conntrack or an interface's name would mislead the rules or the program.
func TestCiliumWithBridgesAndUntrackedClients(t *testing.T) {
	options := lab.Options{Nodes: 2, Cilium: lab.CiliumDSR, CiliumValues: []string{"installNoConntrackIptablesRules=true"}}
	c := ciliumCluster{newCNICluster(t, options, ciliumCNI)}
	c.install(t, ciliumConfiguration)
	drains := func(t *testing.T) {
		for _, policy := range bothPolicies {
			t.Run("Drain"+string(policy), func(t *testing.T) { c.drainKeepsConnections(t, policy, false) })
		}
	}

	t.Run("UpgradeDuringDraining", c.upgradeDuringDraining)
	t.Run("UntrackedClient", func(t *testing.T) {
		c.moveClientIntoPodNetwork(t)
		c.drainKeepsConnections(t, corev1.ServiceExternalTrafficPolicyCluster, false)
	})
	t.Run("FilteringBridge", func(t *testing.T) {
		c.moveOntoBridges(t)
		c.filterBridges(t, true)
		c.attachCilium(t, nodeBridge)
		drains(t)
	})
	t.Run("CiliumOnTheHealthPort", func(t *testing.T) {
		c.reconfigureCilium(t, "kube-proxy-replacement-healthz-bind-address", "0.0.0.0:10256")
		for _, n := range c.Nodes() {
			_, err := c.Get(t.Context(), n.Name, "http://127.0.0.1:10256/healthz")
			expect.Must(t, err)
		}
		drains(t)
		expect.Must(t, c.checkTrafficCounted(t.Context(), "n1", false))
	})
	t.Run("CiliumOnThePort", func(t *testing.T) {
		c.filterBridges(t, false)
		c.attachCilium(t, nodeBridge, lab.FirstLink)
		t.Run("NodePorts", c.nodePorts)
		drains(t)
	})
}

// upgradeDuringDraining checks that new requests work. A restart of the owner's announcer may reset the
// draining connections.
func (c ciliumCluster) upgradeDuringDraining(t *testing.T) {
	upgrade := func() { c.deploy(t, product.Options{Config: ciliumConfiguration}) }
	rollBack := func() { c.deployPrevious(t, "base", ciliumConfiguration) }
	c.replacesAnnouncers(t, rollBack)
	ips := slices.Concat(c.serveOn(t, "n2", bothPolicies[0]), c.serveOn(t, "n2", bothPolicies[1]))
	c.drainOwner(t, "n2", "drained")
	endRequests := c.requesting(t, ips...)
	for _, deploy := range []func(){upgrade, rollBack, upgrade} {
		c.replacesAnnouncers(t, deploy)
	}
	endRequests()
}

// moveClientIntoPodNetwork makes the client send to the pool from Cilium's native routing CIDR, until the
// test ends. Cilium exempts only IPv4 from conntrack.
//
// A node with a stale neighbour entry would forward an unrelayed packet to the former owner by chance, so
// the nodes drop such packets.
func (c ciliumCluster) moveClientIntoPodNetwork(t *testing.T) {
	const source, pool = "10.0.200.2", "198.51.100.96/27"
	for _, n := range c.Nodes() {
		c.run(t, n.Name, fmt.Sprintf(`ip route add %s via %s; iptables -t raw -S | grep -e --notrack
			nft 'table ip stale { chain forward { type filter hook forward priority 0; ip saddr %[1]s ip daddr %[3]s drop; }; }'`,
			source, c.host(t, lab.Client).IPv4, pool))
	}
	c.run(t, lab.Client, fmt.Sprintf("ip address add %s dev %s; ip route add %s dev %[2]s src %[1]s", source, lab.FirstLink, pool))
	t.Cleanup(func() {
		c.run(t, lab.Client, fmt.Sprintf("ip route delete %s; ip address delete %s/32 dev %s", pool, source, lab.FirstLink))
	})
}

// moveOntoBridges makes each node's first link a port of nodeBridge, which takes over its addresses and
// static routes.
func (c *cluster) moveOntoBridges(t *testing.T) {
	for _, n := range c.Nodes() {
		script := fmt.Sprintf(`ip link add %[1]s address %[3]s type bridge; ip address flush dev %[2]s; ip -6 route flush dev %[2]s
			ip link set %[2]s master %[1]s; ip link set %[1]s up
			ip address add %[4]s/%[5]d dev %[1]s; ip address add %[6]s/%[7]d dev %[1]s nodad`,
			nodeBridge, lab.FirstLink, n.MAC, n.IPv4, lab.LANv4.Bits(), n.IPv6, lab.LANv6.Bits())
		for _, r := range c.StaticRoutes(n) {
			script += fmt.Sprintf("\nip route replace %s via %s", r.Destination, r.Gateway)
		}
		c.run(t, n.Name, script)
	}
}

// filterBridges turns br_netfilter on or off on all nodes.
func (c *cluster) filterBridges(t *testing.T, on bool) {
	value := 0
	if on {
		value = 1
	}
	for _, n := range c.Nodes() {
		c.run(t, n.Name, fmt.Sprintf("cd /proc/sys/net/bridge; echo %d | tee bridge-nf-call-iptables bridge-nf-call-ip6tables", value))
	}
}

// attachCilium moves Cilium's programs to the devices, which must be sorted. An agent is ready before it
// has done that.
func (c ciliumCluster) attachCilium(t *testing.T, devices ...string) {
	c.reconfigureCilium(t, "devices", strings.Join(devices, " "))
	const list = "cd /sys/fs/bpf/cilium/devices; ls */links/cil_from_netdev | cut -d/ -f1"
	for _, n := range c.Nodes() {
		agent := c.agent(t, n.Name)
		expect.Eventually(t, fmt.Sprintf("Cilium on %v of %s", devices, n.Name), func(ctx context.Context) error {
			attached, err := c.Kubectl(ctx, "-n", "kube-system", "exec", agent, "-c", "cilium-agent", "--", "sh", "-c", list)
			if err == nil && !slices.Equal(strings.Fields(attached), devices) {
				return fmt.Errorf("it is on %q", attached)
			}
			return err
		})
	}
}

// reconfigureCilium sets a key of Cilium's ConfigMap, and restarts the agents.
func (c ciliumCluster) reconfigureCilium(t *testing.T, key, value string) {
	c.kubectl(t, "-n", "kube-system", "patch", "configmap", "cilium-config", "-p", fmt.Sprintf(`{"data": {%q: %q}}`, key, value))
	c.kubectl(t, "-n", "kube-system", "rollout", "restart", "daemonset/cilium")
	expect.Must(t, c.WaitCilium(t.Context()))
	c.waitReady(t)
	c.waitProgram(t, true)
}
