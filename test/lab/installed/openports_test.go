package installed

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A real client confirms what explain reports about source ranges, with the nftables rules and
// without them.
func TestPluginNamesThePortsThatRangesLeaveOpen(t *testing.T) {
	c := newExposureCluster(t, "")
	c.deploy(t, product.Options{Config: dualStackConfiguration})
	c.waitReady(t)
	ips := map[*corev1.Service][]netip.Addr{}
	create := func(name string, edits ...edit) *corev1.Service {
		s := c.createEdited(t, "shop", name, append(edits, onlyPort(80))...)
		ips[s] = c.waitIPs(t, s)
		return s
	}
	dual := create("dual", dualStack, limitedTo(routerIPv4))
	external := create("external", limitedTo(routerIPv4), withExternalIP("198.51.100.200"))
	byAnnotation := create("annotated")
	c.annotateRanges(t, byAnnotation, routerIPv4)
	create("unlimited")
	nodePort := fmt.Sprintf("http://%s:%d/", c.Nodes()[0].IPv4, dual.Spec.Ports[0].NodePort)

	step(t, "WithTheRules", func(t *testing.T) {
		for _, url := range []string{nodePort, urlOf(ips[byAnnotation][0])} {
			c.waitRequest(t, lab.Router, url, nil)
			c.waitRequest(t, lab.Client, url, context.DeadlineExceeded)
		}
		c.wantPluginOmits(t, "clients outside", "explain", "shop/dual")
	})
	step(t, "WithoutTheRules", func(t *testing.T) {
		c.deploy(t, product.Options{WithoutRules: true})
		c.waitReady(t)
		expect.Within(t, recovery, "the rules to expire", func(ctx context.Context) error {
			_, err := c.Get(ctx, lab.Client, urlOf(ips[byAnnotation][0]))
			return err
		})
		c.waitRequest(t, lab.Router, nodePort, nil)
		c.waitRequest(t, lab.Client, nodePort, context.DeadlineExceeded) // node ports stay filtered for longer
		for _, n := range c.Nodes() {
			c.run(t, n.Name, "for family in ip ip6; do nft delete table $family ccm-baremetal; done")
		}
		c.waitRequest(t, lab.Client, nodePort, nil)
		c.baremetal(t, `its node port \d+/TCP and IP 198\S+, because the nftables rules are off on n1, n2`, "explain", "shop/annotated")
	})
	step(t, "PatchFromExplain", func(t *testing.T) {
		said, err := c.runPlugin(t.Context(), "explain", "shop/dual")
		expect.Must(t, err)
		patch := regexp.MustCompile(`kubectl -n shop patch .*`).FindString(said)
		if patch == "" {
			t.Fatalf("explain has no patch:\n%s", said)
		}
		c.newTerminal(t).Enter(t, t.TempDir(), patch)
		c.waitRequest(t, lab.Client, nodePort, syscall.ECONNREFUSED)
		c.wantOnlyRouter(t, ips[dual][0])
		c.wantPluginOmits(t, "clients outside", "explain", "shop/dual")
	})
	step(t, "EveryIPClosed", func(t *testing.T) {
		c.patchSpec(t, external, `{"externalIPs": null, "loadBalancerSourceRanges": ["`+routerIPv6+`"]}`)
		c.waitRequest(t, lab.Router, urlOf(ips[external][0]), context.DeadlineExceeded) // only the rules refuse
		for _, args := range [][]string{{"status", "--exit-code"}, {"check", "shop/external"}} {
			if said, err := c.runPlugin(t.Context(), args...); err == nil || !strings.Contains(said+err.Error(), "serves nobody over IPv4") {
				t.Errorf("%s: error %v\n%s", args, err, said)
			}
		}
	})
}

// wantPluginOmits runs the plugin, and checks that it succeeds without printing text.
func (c *tableCluster) wantPluginOmits(t *testing.T, text string, args ...string) {
	t.Helper()
	if said, err := c.runPlugin(t.Context(), args...); err != nil || strings.Contains(said, text) {
		t.Errorf("%s must not print %q: error %v\n%s", args, text, err, said)
	}
}
