package installed

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// internetPolicy admits every client to the application. With Cilium, an ipBlock matches no node.
const internetPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: internet, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}]}]
`

// admitOnlyTheInternet applies internetPolicy until the test ends, and waits until it is in force.
func (c ciliumCluster) admitOnlyTheInternet(t *testing.T) {
	t.Cleanup(func() { c.waitPodsAdmitNodes(t, true) })
	c.kubectl(t, "apply", "-f", writeFile(t, internetPolicy))
	c.deleteLater(t, "networkpolicy", "internet")
	c.waitPodsAdmitNodes(t, false)
}

func (c ciliumCluster) healthyBehindAPolicy(t *testing.T) {
	ips := c.serveBothPolicies(t)
	c.admitOnlyTheInternet(t)
	c.waitSteady(t, ips)
	c.wantHealthyTenTimes(t)
}

// The owner also has Services that need no tunnel, and have no policy. If all its Services failed,
// the announcers would move the IP within seconds, and the owner would no longer be cut off.
func (c ciliumCluster) ownerCutOffBehindAPolicy(t *testing.T) {
	_, ips := c.serve(t, "cluster")
	owner := c.owner(t, ips[0])
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "other"))
	c.deleteLater(t, "daemonset", "other")
	c.serveOn(t, owner, corev1.ServiceExternalTrafficPolicyLocal, selecting("other"))
	c.admitOnlyTheInternet(t)
	c.waitPluginPasses(t, "check", "shop/cluster")

	c.cutTunnels(t, ips[0], owner)
	c.wantOutageReported(t, "check", "shop/cluster")
	if now := c.owner(t, ips[0]); now != owner {
		t.Errorf("the IP has moved from %s to %s", owner, now)
	}
}
