package installed

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// These tests run the real Cilium, and are skipped without CCM_CILIUM. A lab with Cilium is slow
// to start, so their subtests share one. Each subtest removes its Services again.

// ciliumConfiguration lets stand-ins and draining outlast a step on a busy machine.
const ciliumConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s, standIn: 10m}
pools: [{addresses: [198.51.100.100-198.51.100.159, "2001:db8:51::1000/120"]}]
advertisements: [{linger: 1h, layer2: {}}]
`

var ciliumCNI = cni{agents: "k8s-app=cilium", tunnelPort: 8472}

// A ciliumCluster has the steps that only Cilium needs.
type ciliumCluster struct{ cniCluster }

func newCiliumCluster(t *testing.T, setup string) ciliumCluster {
	c := newCNICluster(t, lab.Options{Nodes: 3, Cilium: setup}, ciliumCNI)
	c.install(t, ciliumConfiguration)
	return ciliumCluster{c}
}

func TestCiliumWithoutKubeProxy(t *testing.T) {
	for _, setup := range []string{lab.CiliumVXLAN, lab.CiliumDSR} {
		t.Run(setup, func(t *testing.T) {
			sysctls := machineSysctls(t)
			c := newCiliumCluster(t, setup)
			t.Run("Confinement", func(t *testing.T) { c.confinement(t, sysctls) })
			t.Run("HealthyServices", c.healthyServices)
			t.Run("HealthyBehindAPolicy", c.healthyBehindAPolicy)
			t.Run("ProgramRuns", func(t *testing.T) { c.waitProgram(t, true) })
			t.Run("NodePorts", c.nodePorts)
			t.Run("TargetPortIsARestrictedNodePort", c.targetPortIsARestrictedNodePort)
			for _, policy := range bothPolicies {
				t.Run("Drain"+string(policy), func(t *testing.T) { c.drainKeepsConnections(t, policy, false) })
			}
			t.Run("LocalRollout", func(t *testing.T) { c.localRollout(t, ciliumLag) })
			t.Run("DrainedNodeReboots", c.drainedNodeReboots)
			if setup == lab.CiliumVXLAN { // late, because the announcers may then avoid a node for ten minutes
				t.Run("OwnerCutOffBehindAPolicy", c.ownerCutOffBehindAPolicy)
				t.Run("PodNetworkCut", c.podNetworkCut)
			}
			t.Run("UpgradeAndRollback", c.upgradeAndRollback)
		})
	}
}

// With kube-proxy, the rules work without the program. So clients and the plugin must see what they
// saw with the previous release, whether the program runs or not.
func TestCiliumBesideKubeProxy(t *testing.T) {
	c := newCiliumCluster(t, lab.CiliumKubeProxy)
	var before []string
	step(t, "PreviousRelease", func(t *testing.T) {
		c.deployPrevious(t, "base", ciliumConfiguration)
		c.waitReady(t)
		before = ciliumCluster{c.withPreviousPlugin(t)}.verdicts(t)
	})
	for _, bpf := range []bool{true, false} {
		t.Run(fmt.Sprint("BPF=", bpf), func(t *testing.T) {
			objects, err := c.RenderChart(t.Context(), product.CCM, manifests(t, "chart"), fmt.Sprint("bpf=", bpf))
			expect.Must(t, err)
			c.deploy(t, product.Options{Rendered: writeFile(t, objects)})
			c.waitReady(t)
			c.waitProgram(t, bpf)
			t.Run("Plugin", func(t *testing.T) {
				if len(before) == 0 {
					t.Skip("needs the verdicts of the step PreviousRelease")
				}
				if now := c.verdicts(t); !slices.Equal(now, before) {
					t.Errorf("the verdicts are\n%q\nand were\n%q", now, before)
				}
			})
			t.Run("NodePorts", c.nodePorts)
			for _, policy := range bothPolicies {
				t.Run("Drain"+string(policy), func(t *testing.T) { c.drainKeepsConnections(t, policy, true) })
			}
			t.Run("LocalRollout", func(t *testing.T) { c.localRollout(t, 0) })
		})
	}
	t.Run("UpgradeAndRollback", c.upgradeAndRollback)
}

// confinement checks that the agents have left the machine alone. Only a socket program translates a
// cluster IP for a process in the node's network, so that shows which processes have the programs.
func (c ciliumCluster) confinement(t *testing.T, sysctls map[string]string) {
	wantMachineUnchanged(t, sysctls)
	s, _ := c.serve(t, "confined")
	clusterIP := socket{"tcp", netip.AddrPortFrom(netip.MustParseAddr(s.Spec.ClusterIP), lab.PodTCPPort)}
	for _, n := range c.Nodes() {
		c.waitServedOnNode(t, n.Name, clusterIP)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		if clusterIP.echoOnce(ctx, n.Namespace) == nil {
			t.Errorf("the socket programs of %s apply to a process outside the node", n.Name)
		}
		cancel()
	}
}

// verdicts returns the result and the name of each check that the plugin prints for a Service with
// source ranges and one without. The plugin must exit with 0, and never mention the program.
func (c ciliumCluster) verdicts(t *testing.T) (all []string) {
	client := c.host(t, lab.Client)
	c.serve(t, "open")
	c.serve(t, "restricted", limitedTo(client.IPv4.String()+"/32", client.IPv6.String()+"/128"))
	c.waitPluginPasses(t, "status", "--exit-code")
	for _, command := range []string{"doctor", "check shop/open", "check shop/restricted", "explain shop/restricted", "status --exit-code"} {
		said, err := c.runPlugin(t.Context(), strings.Fields(command)...)
		t.Logf("kubectl baremetal %s\n%s", command, said)
		if err != nil || regexp.MustCompile(`tcx|\bBPF\b|clients outside`).MatchString(said) {
			t.Errorf("%s reports a problem: %v", command, err)
		}
		for _, line := range regexp.MustCompile(`(?m)^(ok|note|warn|fail) +\S+`).FindAllString(said, -1) {
			all = append(all, command+": "+strings.Join(strings.Fields(line), " "))
		}
	}
	return all
}

func (c ciliumCluster) upgradeAndRollback(t *testing.T) {
	c.deployPrevious(t, "base", ciliumConfiguration)
	c.waitReady(t)
	c.upgradeAndRollBack(t, ciliumConfiguration, c.serveBothPolicies(t))
}
