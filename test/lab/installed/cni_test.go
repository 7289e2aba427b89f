package installed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// The files cni_*_test.go have the steps that the tests on Cilium and on Calico share.

// cni contains the differences between the real CNIs that the shared steps need.
type cni struct {
	agents     string // selects its pods on the nodes, in kube-system
	tunnelPort uint16 // the UDP port of its VXLAN
}

// A cniCluster has a real CNI, and a pod of the application on each node.
type cniCluster struct {
	*tableCluster
	cni
}

// newCNICluster returns a cluster that does not have the product yet.
func newCNICluster(t *testing.T, o lab.Options, network cni) cniCluster {
	c := cniCluster{&tableCluster{cluster: newCluster(t, o), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}, network}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	return c
}

// install deploys the product, and waits until it is ready.
func (c cniCluster) install(t *testing.T, configuration string) {
	t.Helper()
	c.deploy(t, product.Options{Config: configuration})
	c.waitReady(t)
}

// withPreviousPlugin returns the same cluster, whose steps run the plugin of the previous release.
func (c cniCluster) withPreviousPlugin(t *testing.T) cniCluster {
	t.Helper()
	release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	expect.Must(t, err)
	return cniCluster{&tableCluster{cluster: c.cluster, plugin: filepath.Join(release, "bin", "kubectl-baremetal")}, c.cni}
}

var bothPolicies = []corev1.ServiceExternalTrafficPolicy{corev1.ServiceExternalTrafficPolicyCluster, corev1.ServiceExternalTrafficPolicyLocal}

// machineSysctls returns the machine's values of the sysctls that an agent sets, and that no
// namespace separates.
func machineSysctls(t *testing.T) map[string]string {
	values := map[string]string{}
	for _, name := range []string{"kernel/unprivileged_bpf_disabled", "kernel/timer_migration", "net/core/bpf_jit_enable", "net/core/bpf_jit_harden", "net/core/fb_tunnels_only_for_init_net"} {
		value, err := os.ReadFile("/proc/sys/" + name)
		if !errors.Is(err, os.ErrNotExist) { // a container lacks some
			expect.Must(t, err)
		}
		values[name] = string(value)
	}
	return values
}

// wantMachineUnchanged checks that the CNI has neither changed the sysctls, nor pinned its objects in
// the machine's BPF file system.
func wantMachineUnchanged(t *testing.T, sysctls map[string]string) {
	t.Helper()
	for name, now := range machineSysctls(t) {
		if now != sysctls[name] {
			t.Errorf("the machine's %s has changed from %q to %q", name, sysctls[name], now)
		}
	}
	for _, pattern := range []string{"cilium*", "cali*"} {
		pinned, err := filepath.Glob("/sys/fs/bpf/*/*/" + pattern)
		if err != nil || len(pinned) > 0 {
			t.Errorf("the machine has the pinned objects %q: %v", pinned, err)
		}
	}
}

// agent returns the name of the pod of the CNI's agent on a node.
func (c cniCluster) agent(t *testing.T, node string) string {
	t.Helper()
	return strings.TrimSpace(c.kubectl(t, "-n", "kube-system", "get", "pods", "-l", c.agents, "--field-selector", "spec.nodeName="+node, "-o", "name"))
}

// waitServedOnNode waits until the sockets serve a process of the node, which has the node's socket
// programs. It runs in the agent's pod, because that has a shell.
func (c cniCluster) waitServedOnNode(t *testing.T, node string, sockets ...socket) {
	t.Helper()
	c.waitServedInPod(t, c.agent(t, node), sockets...)
}

// waitServedInPod waits until the sockets serve a process in one of the CNI's pods.
func (c cniCluster) waitServedInPod(t *testing.T, pod string, sockets ...socket) {
	t.Helper()
	var script strings.Builder
	for _, s := range sockets {
		fmt.Fprintf(&script, "exec 3<>/dev/%s/%s/%d; printf x >&3; read -n 1 -t 5 <&3\n", s.network, s.to.Addr(), s.to.Port())
	}
	expect.Eventually(t, fmt.Sprintf("%s to be served at %d sockets", pod, len(sockets)), func(ctx context.Context) error {
		_, err := c.Kubectl(ctx, "-n", "kube-system", "exec", pod, "--", "timeout", "20", "bash", "-exc", script.String())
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
func (c cniCluster) serve(t *testing.T, name string, edits ...edit) (*corev1.Service, []netip.Addr) {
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

func (c cniCluster) waitSteady(t *testing.T, ips []netip.Addr) {
	t.Helper()
	for _, ip := range ips {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(ip)))
	}
}

// serveBothPolicies returns the IPs of a Service for each policy, named after the policy.
func (c cniCluster) serveBothPolicies(t *testing.T) (all []netip.Addr) {
	t.Helper()
	for _, policy := range bothPolicies {
		_, ips := c.serve(t, strings.ToLower(string(policy)), withPolicy(policy))
		all = append(all, ips...)
	}
	return all
}

// runMailer runs the only pod of the application mail on a node, until the test ends.
func (c cniCluster) runMailer(t *testing.T, node string) {
	t.Helper()
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(mailer, node)))
	t.Cleanup(func() {
		c.kubectl(t, "-n", "shop", "delete", "deployment", "mail")
		c.kubectl(t, "-n", "shop", "delete", "pods", "-l", "app=mail", "--force") // their hook would take ten minutes
	})
}

// deleteLater deletes objects of the application's namespace when the test ends.
func (c cniCluster) deleteLater(t *testing.T, kind string, names ...string) {
	t.Cleanup(func() { c.kubectl(t, append([]string{"-n", "shop", "delete", kind}, names...)...) })
}

// waitProgram waits until every announcer reports that its tcx program runs, or why it does not.
func (c cniCluster) waitProgram(t *testing.T, runs bool) {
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
