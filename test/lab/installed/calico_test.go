package installed

import (
	"fmt"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// These tests run the real Calico, and are skipped without CCM_CALICO. As with Cilium, their subtests
// share a lab, and each subtest removes its Services again.

// calicoConfiguration lets stand-ins and draining outlast a step on a busy machine.
const calicoConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s, standIn: 10m}
pools: [{addresses: [198.51.100.100-198.51.100.159, "2001:db8:51::1000/120"], egress: true}]
advertisements: [{linger: 1h, layer2: {}}]
`

// A calicoCluster has the steps that only Calico needs.
type calicoCluster struct{ cniCluster }

// newCalicoCluster returns a cluster that does not have the product yet.
func newCalicoCluster(t *testing.T, setup, proxyMode string) calicoCluster {
	o := lab.Options{Nodes: 3, Calico: setup, ProxyMode: proxyMode, DefaultTimers: true}
	return calicoCluster{newCNICluster(t, o, cni{agents: "k8s-app=calico-node", tunnelPort: 4789})}
}

// configureFelix sets a key of the FelixConfiguration. Felix then restarts by itself.
func (c calicoCluster) configureFelix(t *testing.T, key, value string) {
	t.Helper()
	c.kubectl(t, "patch", "felixconfiguration", "default", "--type=merge", "-p", fmt.Sprintf(`{"spec": {%q: %q}}`, key, value))
}

func TestCalicoWithVXLANAndIPTables(t *testing.T) {
	c := newCalicoCluster(t, lab.CalicoVXLAN, lab.IPTables)
	c.install(t, calicoConfiguration)
	c.besideKubeProxy(t)
	t.Run("PodNetworkCut", c.podNetworkCut) // late, because the announcers may then avoid a node for ten minutes
	t.Run("PowerCut", c.powerCut)
}

func TestCalicoWithoutATunnelAndWithNFTables(t *testing.T) {
	c := newCalicoCluster(t, lab.CalicoRouted, lab.NFTables)
	t.Run("MoveFromItsLoadBalancer", c.moveFromItsLoadBalancer)
	c.install(t, calicoConfiguration)
	c.besideKubeProxy(t)
	t.Run("PowerCut", c.powerCut)
}

// besideKubeProxy runs the steps that both set-ups with kube-proxy share.
func (c calicoCluster) besideKubeProxy(t *testing.T) {
	t.Run("HealthyServices", c.healthyServices)
	t.Run("HealthyBehindAPolicy", c.healthyBehindAPolicy)
	t.Run("NodePorts", c.nodePorts)
	for _, policy := range bothPolicies {
		t.Run("Drain"+string(policy), func(t *testing.T) { c.drainWithConnections(t, policy, "", nil) })
	}
	t.Run("Egress", c.egress)
	t.Run("DefaultDeny", c.defaultDeny)
	t.Run("NodeDropsForwardedPackets", c.nodeDropsForwardedPackets)
}

// nodePorts checks who is served at the node ports of Services with source ranges. Calico's controller
// is in the pod network, and has a shell.
func (c calicoCluster) nodePorts(t *testing.T) {
	r := c.restrictNodePorts(t)
	t.Run("Pod", func(t *testing.T) {
		c.waitServedInPod(t, "deployment/calico-kube-controllers", r.nodePortsOf(c.Nodes()...)...)
	})
}

func (c calicoCluster) egress(t *testing.T) {
	local := withPolicy(corev1.ServiceExternalTrafficPolicyLocal)
	c.runMailer(t, "n1")
	c.serve(t, "cluster")
	_, c.mail = c.serve(t, "mail", selecting("mail"), local, annotated("ccm-baremetal.io/egress", "true"))
	c.rolloutWithEgress(t)
}

// powerCut turns off the node that has the IPs of both policies.
func (c calicoCluster) powerCut(t *testing.T) {
	const owner = "n3"
	cluster := c.serveOn(t, owner, corev1.ServiceExternalTrafficPolicyCluster)
	local := c.serveOn(t, owner, corev1.ServiceExternalTrafficPolicyLocal)
	c.cutPower(t, func(*testing.T) string { return owner }, service{c.cluster, "cluster", cluster[0]}, service{c.cluster, "local", local[0]})
	c.waitSteady(t, slices.Concat(cluster, local))
}
