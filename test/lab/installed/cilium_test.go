package installed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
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

var bothPolicies = []corev1.ServiceExternalTrafficPolicy{corev1.ServiceExternalTrafficPolicyCluster, corev1.ServiceExternalTrafficPolicyLocal}

// A ciliumCluster has Cilium, the product, and a pod of the application on each of three nodes.
type ciliumCluster struct{ *tableCluster }

func newCiliumCluster(t *testing.T, setup string) ciliumCluster {
	c := ciliumCluster{&tableCluster{cluster: newCluster(t, lab.Options{Nodes: 3, Cilium: setup}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	c.deploy(t, product.Options{Config: ciliumConfiguration})
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	return c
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
		release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
		expect.Must(t, err)
		previous := ciliumCluster{&tableCluster{cluster: c.cluster, plugin: filepath.Join(release, "bin", "kubectl-baremetal")}}
		before = previous.verdicts(t)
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

// machineSysctls returns the machine's values of the sysctls that an agent sets, and that no
// namespace separates.
func machineSysctls(t *testing.T) map[string]string {
	values := map[string]string{}
	for _, name := range []string{"kernel/unprivileged_bpf_disabled", "kernel/timer_migration", "net/core/bpf_jit_enable", "net/core/fb_tunnels_only_for_init_net"} {
		value, err := os.ReadFile("/proc/sys/" + name)
		if !errors.Is(err, os.ErrNotExist) { // a container lacks some
			expect.Must(t, err)
		}
		values[name] = string(value)
	}
	return values
}

// confinement checks that the agents have left the machine alone. Only a socket program translates a
// cluster IP for a process in the node's network, so that shows which processes have the programs.
func (c ciliumCluster) confinement(t *testing.T, sysctls map[string]string) {
	for name, now := range machineSysctls(t) {
		if now != sysctls[name] {
			t.Errorf("the machine's %s has changed from %q to %q", name, sysctls[name], now)
		}
	}
	pinned, err := filepath.Glob("/sys/fs/bpf/*/*/cilium*")
	if err != nil || len(pinned) > 0 {
		t.Errorf("the machine has the pinned objects %q: %v", pinned, err)
	}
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

// agent returns the name of the pod of Cilium's agent on a node.
func (c ciliumCluster) agent(t *testing.T, node string) string {
	t.Helper()
	return strings.TrimSpace(c.kubectl(t, "-n", "kube-system", "get", "pods", "-l", "k8s-app=cilium", "--field-selector", "spec.nodeName="+node, "-o", "name"))
}

// waitServedOnNode waits until the sockets serve a process of the node, which has the node's socket
// programs. It runs in the agent's pod, because that has a shell.
func (c ciliumCluster) waitServedOnNode(t *testing.T, node string, sockets ...socket) {
	t.Helper()
	agent := c.agent(t, node)
	var script strings.Builder
	for _, s := range sockets {
		fmt.Fprintf(&script, "exec 3<>/dev/%s/%s/%d; printf x >&3; read -n 1 -t 5 <&3\n", s.network, s.to.Addr(), s.to.Port())
	}
	expect.Eventually(t, fmt.Sprintf("%s to be served at %d sockets", node, len(sockets)), func(ctx context.Context) error {
		_, err := c.Kubectl(ctx, "-n", "kube-system", "exec", agent, "--", "timeout", "20", "bash", "-exc", script.String())
		return err
	})
}

func withPolicy(policy corev1.ServiceExternalTrafficPolicy) edit {
	return func(s *corev1.Service) { s.Spec.ExternalTrafficPolicy = policy }
}

func selecting(app string) edit {
	return func(s *corev1.Service) { s.Spec.Selector[lab.AppLabel] = app }
}

// serve creates a dual-stack Service until the test ends, and waits until all its IPs serve the client.
//
// The steps reuse IPs, so the first requests can leave untranslated conntrack entries. That is the known
// fault syn-before-kube-proxy. serve deletes them, or a later request from such a port would fail.
func (c ciliumCluster) serve(t *testing.T, name string, edits ...edit) (*corev1.Service, []netip.Addr) {
	t.Helper()
	s := c.createEdited(t, "shop", name, append(edits, dualStack)...)
	c.deleteLater(t, "service", name)
	ips := c.waitIPs(t, s)
	c.waitSteady(t, ips)
	for _, ip := range ips {
		c.deleteConntrackEntries(t, ip, netlink.ConntrackReplySrcIP)
	}
	return s, ips
}

func (c ciliumCluster) waitSteady(t *testing.T, ips []netip.Addr) {
	t.Helper()
	for _, ip := range ips {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(ip)))
	}
}

// serveBothPolicies returns the IPs of a Service for each policy, named after the policy.
func (c ciliumCluster) serveBothPolicies(t *testing.T) (all []netip.Addr) {
	t.Helper()
	for _, policy := range bothPolicies {
		_, ips := c.serve(t, strings.ToLower(string(policy)), withPolicy(policy))
		all = append(all, ips...)
	}
	return all
}

// deleteLater deletes objects of the application's namespace when the test ends.
func (c ciliumCluster) deleteLater(t *testing.T, kind string, names ...string) {
	t.Cleanup(func() { c.kubectl(t, append([]string{"-n", "shop", "delete", kind}, names...)...) })
}

// waitProgram waits until every announcer reports that its tcx program runs, or why it does not.
func (c ciliumCluster) waitProgram(t *testing.T, runs bool) {
	t.Helper()
	for _, n := range c.Nodes() {
		expect.Eventually(t, fmt.Sprintf("the program to run (%t) on %s", runs, n.Name), func(ctx context.Context) error {
			page, err := c.Get(ctx, n.Name, fmt.Sprintf("http://127.0.0.1:%d%s", product.DebugPort, debugapi.PlanPath))
			if err != nil {
				return err
			}
			var plan struct{ Datapath debugapi.Datapath }
			if err := json.Unmarshal([]byte(page), &plan); err != nil {
				return err
			}
			if d := plan.Datapath; d.ProgramRuns != runs || (d.ProgramError == "") != runs {
				return fmt.Errorf("it runs: %t, with the error %q", d.ProgramRuns, d.ProgramError)
			}
			return nil
		})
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
