package installed

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// nodePorts checks who is served at the node ports of Services with source ranges.
func (c ciliumCluster) nodePorts(t *testing.T) {
	r := c.restrictNodePorts(t)
	nodes := c.Nodes()

	// Cilium itself serves a node's own ports only through its socket programs.
	t.Run("NodeWithoutSocketPrograms", func(t *testing.T) { waitEachServed(t, nodes[0].Namespace, r.nodePortsOf(nodes[1:]...)) })
	t.Run("PodWithoutSocketPrograms", func(t *testing.T) {
		namespace, err := c.PodNamespace(c.webPod(t, nodes[0].Name))
		expect.Must(t, err)
		waitEachServed(t, namespace, r.nodePortsOf(nodes[1:]...))
	})
}

// sharedNumber is a node port of one Service, and the pods' port of another.
const sharedNumber = 30080

// sharedNumberPods serve HTTP at sharedNumber on every node.
const sharedNumberPods = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: high, namespace: shop}
spec:
  selector: {matchLabels: {app: high}}
  template:
    metadata: {labels: {app: high}}
    spec:
      dnsPolicy: Default
      containers: [{name: high, image: "` + lab.PodImage + `", args: [pod, "%d"]}]
`

// With DSR, a packet for another node's pod arrives on that node's interface with the pod's port.
func (c ciliumCluster) targetPortIsARestrictedNodePort(t *testing.T) {
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(sharedNumberPods, sharedNumber)))
	c.deleteLater(t, "daemonset", "high")
	c.kubectl(t, "-n", "shop", "rollout", "status", "daemonset/high")
	restricted := c.createEdited(t, "shop", "restricted", dualStack, echoPorts(7000), limitedTo(routerIPv4, routerIPv6), func(s *corev1.Service) {
		s.Spec.Ports[0].NodePort = sharedNumber
	})
	c.deleteLater(t, "service", restricted.Name)
	for _, n := range c.Nodes() {
		sockets := socketsOf(restricted, []netip.Addr{n.IPv4, n.IPv6}, true)
		c.waitOutcomes(t, lab.Router, true, sockets)
		c.waitOutcomes(t, lab.Client, false, sockets)
	}
	_, ips := c.serve(t, "open", selecting("high"), onlyPort(80), func(s *corev1.Service) {
		s.Spec.Ports[0].TargetPort = intstr.FromInt32(sharedNumber)
	})
	for _, ip := range ips {
		pods := map[string]bool{}
		expect.Eventually(t, fmt.Sprint("every pod to answer at ", ip), func(ctx context.Context) error {
			pod, err := c.Get(ctx, lab.Client, urlOf(ip))
			expect.Must(t, err)
			pods[pod] = true
			if len(pods) < len(c.Nodes()) {
				return fmt.Errorf("only %v have answered", pods)
			}
			return nil
		})
	}
}
