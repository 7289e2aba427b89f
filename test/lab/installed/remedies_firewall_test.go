package installed

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// firewallRemedies are the remedies for firewalls and forwarding.
var firewallRemedies = []remedy{
	{"UFW", remedyCluster.ufw}, // last, because a node that ufw has blocked may rank lower for ten minutes
}

// ufw enables ufw on all nodes, and follows the manual. An announcer must still join after a restart,
// when no conntrack entry lets its gossip through.
func (c remedyCluster) ufw(t *testing.T) {
	object := lab.LoadBalancer("shop", "behind-ufw", "web")
	object.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv6Protocol}
	ipv6 := c.exposeAs(t, object).address
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "service", object.Name) })

	recipe := manual.Blocks(t, "security.md", "ufw")
	rules, targetPort := recipe[0], asLabTargetPort.Replace(recipe[1])
	shells := map[string]string{}
	for _, n := range c.Nodes() {
		shells[n.Name] = privateUFW(t)
		t.Cleanup(func() { c.run(t, n.Name, shells[n.Name]+"ufw disable") })
		c.run(t, n.Name, shells[n.Name]+fmt.Sprintf("ufw allow from %s; ufw --force enable", c.host(t, lab.ControlPlane).IPv4))
	}
	if _, err := c.Get(expect.Bounded(t), lab.Client, c.web.url()); err == nil {
		t.Fatal("the Service answers without the manual's rules")
	}
	runOnAllNodes := func(block string) {
		for node, shell := range shells {
			c.run(t, node, shell+asLabIPv4.Replace(block)+asLabIPv6.Replace(block))
		}
	}
	runOnAllNodes(rules)

	pod, err := c.installed.Announcer(expect.Bounded(t), "n1")
	expect.Must(t, err)
	c.kubectl(t, "-n", product.Namespace, "delete", "pod", pod.Name)
	c.waitReady(t)
	c.waitCured(t, "doctor", "^(warn|fail) (gossip|clients) ", c.web.address, ipv6)

	hostNetwork := c.exposeHostNetwork(t)
	c.pollPlugin(t, "doctor", "to suspect a firewall", func(output string) bool {
		advice, _ := adviceIn(output, "^warn clients ")
		return strings.Contains(advice, "firewall")
	})
	runOnAllNodes(targetPort)
	c.waitCured(t, "doctor", "^(warn|fail) clients ", hostNetwork...)
}

// privateUFW returns shell code that defines the command ufw, with a new default configuration of its
// own. The sysctls that ufw would set are left alone.
func privateUFW(t *testing.T) string {
	t.Helper()
	program, err := lab.DebianProgram(t.Context(), "ufw")
	expect.Must(t, err)
	root := t.TempDir()
	expect.Must(t, exec.CommandContext(t.Context(), "sh", "-ec", `cp -a "$1/." "$2"; cd "$2"
[ -e lib ] || ln -s usr/lib lib
cp usr/share/ufw/iptables/*.rules usr/share/ufw/ufw.conf etc/ufw
sed -i /^IPT_SYSCTL=/d etc/default/ufw
sed -i s/^LOGLEVEL=.*/LOGLEVEL=off/ etc/ufw/ufw.conf`, "sh", strings.TrimSuffix(program, "/usr/bin/ufw"), root).Run())
	return fmt.Sprintf(`ufw() { PYTHONPATH=%[1]s/usr/lib/python3/dist-packages %[1]s/usr/sbin/ufw --rootdir=%[1]s --datadir=%[1]s "$@"; }`+"\n", root)
}
