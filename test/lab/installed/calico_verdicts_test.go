package installed

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// clientsPolicy is a policy of Calico's that admits only the client's two addresses to the application.
const clientsPolicy = `apiVersion: crd.projectcalico.org/v1
kind: NetworkPolicy
metadata: {name: clients, namespace: shop}
spec:
  selector: app == 'web'
  types: [Ingress]
  ingress: [{action: Allow, source: {nets: [%s/32]}}, {action: Allow, source: {nets: ["%s/128"]}}]
`

const denyAllPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all, namespace: shop}
spec: {podSelector: {}, policyTypes: [Ingress]}
`

// applyPolicy applies a policy that keeps the nodes from the application, until the test ends. It
// waits until the policy is in force.
func (c calicoCluster) applyPolicy(t *testing.T, policy string) {
	t.Helper()
	file := writeFile(t, policy)
	c.kubectl(t, "apply", "-f", file)
	t.Cleanup(func() {
		c.kubectl(t, "delete", "-f", file)
		c.waitPodsAdmitNodes(t, true)
	})
	c.waitPodsAdmitNodes(t, false)
}

// The probes fail, but the client is served. So the verdict must be no worse than the previous
// release's.
func (c calicoCluster) healthyBehindAPolicy(t *testing.T) {
	client := c.host(t, lab.Client)
	_, ips := c.serve(t, "local", withPolicy(corev1.ServiceExternalTrafficPolicyLocal))
	c.applyPolicy(t, fmt.Sprintf(clientsPolicy, client.IPv4, client.IPv6))
	c.waitSteady(t, ips)
	previous := c.withPreviousPlugin(t)
	for _, command := range []string{"check shop/local", "status --exit-code", "doctor"} {
		if before, now := previous.countWarnings(t, command), c.countWarnings(t, command); now > before {
			t.Errorf("%s has %d warnings, and had %d", command, now, before)
		}
	}
}

// countWarnings runs the plugin, which must exit with 0, and returns the number of its warnings.
func (c cniCluster) countWarnings(t *testing.T, command string) int {
	t.Helper()
	said, err := c.runPlugin(t.Context(), strings.Fields(command)...)
	t.Logf("%s %s\n%s", c.plugin, command, said)
	if err != nil {
		t.Error(err)
	}
	return len(regexp.MustCompile(`(?m)^(\S+ +)?warn +\S`).FindAllString(said, -1))
}

func (c calicoCluster) defaultDeny(t *testing.T) {
	_, ips := c.serve(t, "local", withPolicy(corev1.ServiceExternalTrafficPolicyLocal))
	c.applyPolicy(t, denyAllPolicy)
	c.waitOutcomes(t, lab.Client, false, echoSockets(ips))
	c.wantFailure(t, "NetworkPolicy deny-all", "check", "shop/local")
	c.wantFailure(t, "(?s)shop/local.*NetworkPolicy deny-all", "status", "--exit-code")
}

// The Service has no pod on another node, so its IPs cannot move. Without a node to compare with, status
// only calls it in doubt.
func (c calicoCluster) nodeDropsForwardedPackets(t *testing.T) {
	const node = "n1"
	c.runMailer(t, node)
	_, ips := c.serve(t, "mail", selecting("mail"), withPolicy(corev1.ServiceExternalTrafficPolicyLocal))
	c.run(t, node, "nft 'table inet broken { chain forward { type filter hook forward priority 0; policy drop; }; }'")
	t.Cleanup(func() { c.run(t, node, "nft delete table inet broken") })
	c.waitOutcomes(t, lab.Client, false, echoSockets(ips))
	wantNoPolicyBlamed(t, c.wantFailure(t, "requests fail through node "+node+"; the pods answer", "check", "shop/mail"))
}

// echoSockets returns the TCP echo of a Service with the default ports, at each of its IPs.
func echoSockets(ips []netip.Addr) (sockets []socket) {
	for _, ip := range ips {
		sockets = append(sockets, socket{"tcp", netip.AddrPortFrom(ip, lab.PodTCPPort)})
	}
	return sockets
}
