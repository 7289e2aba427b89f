package installed

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// hostNetworkPods serves HTTP on each node's own addresses, like an ingress controller.
const hostNetworkPods = `apiVersion: apps/v1
kind: DaemonSet
metadata: {namespace: shop, name: host}
spec:
  selector: {matchLabels: {app: host}}
  template:
    metadata: {labels: {app: host}}
    spec:
      hostNetwork: true
      dnsPolicy: Default
      terminationGracePeriodSeconds: 0
      containers:
      - name: lab
        image: "` + lab.PodImage + `"
        args: [pod]
        securityContext: {capabilities: {add: [NET_ADMIN]}}
`

// asLabTargetPort replaces the targetPort in the firewall recipes.
var asLabTargetPort = strings.NewReplacer("port=80", fmt.Sprint("port=", lab.PodHTTPPort))

// exposeHostNetwork runs hostNetworkPods until the test ends, behind a dual-stack Service of each
// traffic policy. It returns the Services' IPs.
func (c *cluster) exposeHostNetwork(t *testing.T) (addresses []netip.Addr) {
	t.Helper()
	c.kubectl(t, "apply", "-f", writeFile(t, hostNetworkPods))
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "daemonset", "host") })
	for _, n := range c.Nodes() {
		_, err := c.WaitPodReady(expect.Bounded(t), "shop", "host", n.Name, true)
		expect.Must(t, err)
	}
	for _, policy := range []corev1.ServiceExternalTrafficPolicy{corev1.ServiceExternalTrafficPolicyCluster, corev1.ServiceExternalTrafficPolicyLocal} {
		object := lab.LoadBalancer("shop", "host-"+strings.ToLower(string(policy)), "host")
		object.Spec.Ports = object.Spec.Ports[:1] // HTTP
		object.Spec.ExternalTrafficPolicy = policy
		object.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
		object, err := c.CreateService(expect.Bounded(t), object)
		expect.Must(t, err)
		t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "service", object.Name) })
		ingress, err := c.WaitIngress(expect.Bounded(t), object)
		expect.Must(t, err)
		addresses = append(addresses, ingress...)
	}
	return addresses
}
