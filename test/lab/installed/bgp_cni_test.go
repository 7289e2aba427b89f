package installed

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// cniOnN2 imitates Calico. It advertises a pod, and the pool once the protocol services is enabled.
const cniOnN2 = `
router id 198.51.100.12;
protocol device { scan time 1; }
protocol static pods { ipv4; route 10.99.0.1/32 blackhole; }
protocol static services { disabled; ipv4; route 203.0.113.0/24 blackhole; }
protocol bgp tor {
 local 198.51.100.12 as 64500; neighbor 198.51.100.1 as 64501;
 graceful restart; connect delay time 2; connect retry time 5; error wait time 5, 30;
 ipv4 { import none; export all; };
}
`

// The plugin must name a CNI that peers with our router, and the set-up in docs/bgp.md must work.
func TestCNIPeersWithTheSameRouter(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	const noHoldDown = "membership: {settle: 0s}\n"
	c := newCluster(t, lab.Options{Nodes: 2})
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	c.run(t, lab.Client, "ip route replace 203.0.113.0/24 via 198.51.100.1")
	socket := filepath.Join(c.Dir(), "cni.ctl")
	_, err := c.Start("n2", "bird", []string{"bird", "-f", "-c", writeFile(t, cniOnN2), "-s", socket}, nil)
	expect.Must(t, err)
	pod := netip.MustParseAddr("10.99.0.1")
	router.WaitNextHops(t, 1, pod)

	c.deploy(t, product.Options{Config: ecmp.ProductConfig + noHoldDown})
	term := c.newTerminal(t)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	address := c.expose(t, "web").address

	step(t, "CommandsNameTheCause", func(t *testing.T) {
		const cause = `another\s+BGP\s+program`
		term.waitShown(t, "bgp", `tor on n2: `+cause+`.*announcedByOthers`)
		for _, command := range []string{"status", "doctor"} {
			wantInOrder(t, term.Enter(t, checkout(t), "kubectl baremetal "+command+" || true"), cause, `announcedByOthers`)
		}
	})
	step(t, "TheCNIAdvertises", func(t *testing.T) {
		recipe := manual.YAMLBlocks(t, "bgp.md", "A CNI that peers with the router")[0]
		head, _, _ := strings.Cut(ecmp.ProductConfig, "pools:")
		c.run(t, "n2", "birdc -s "+socket+" enable services")
		expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, head+strings.ReplaceAll(recipe, "198.51.100.", "203.0.113.")+noHoldDown))
		for _, n := range c.Nodes() {
			term.waitShown(t, "bgp --node "+n.Name, "has no BGP session")
		}
		router.WaitNextHops(t, 0, address)
		router.WaitNextHops(t, 1, pod)
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))

		end := c.requesting(t, address)
		time.Sleep(15 * time.Second) // longer than an announcer's pause between attempts
		end()
		wantInOrder(t, c.run(t, "n2", "birdc -s "+socket+" show protocols tor"), "Established")
		term.Enter(t, checkout(t), "kubectl baremetal status --exit-code")
	})
	step(t, "RebootRecipe", term.followTheRebootRecipeForCalico)
}

// followTheRebootRecipeForCalico checks the script and the plugin. Nothing imitates Calico's reaction to
// the label.
func (term terminal) followTheRebootRecipeForCalico(t *testing.T) {
	const label = "node.kubernetes.io/exclude-from-external-load-balancers"
	blocks := manual.Blocks(t, "operations.md", "Reboot a node that another program announces from")
	before, after := withoutReboot(t, blocks[0]), blocks[1]
	labels := func() string { return term.kubectl(t, "get", "node", "n1", "-o", "jsonpath={.metadata.labels}") }
	term.kubectl(t, "annotate", "node", "n1", "projectcalico.org/IPv4Address=198.51.100.11/24")
	dir := t.TempDir()
	for _, state := range []string{label + "-", label + "="} {
		term.kubectl(t, "label", "node", "n1", state)
		former := labels()
		wantInOrder(t, term.Enter(t, dir, "! kubectl baremetal drain n1 --require-empty 2>&1"), "do not reboot node n1 yet", "Calico may advertise")
		for range 2 { // as after an interruption
			wantInOrder(t, term.Enter(t, dir, before), "node/n1 drained", "may be rebooted")
		}
		term.Enter(t, dir, after)
		if now := labels(); now != former {
			t.Errorf("the labels were %s, and are %s", former, now)
		}
	}
}
