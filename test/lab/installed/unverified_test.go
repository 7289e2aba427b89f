package installed

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

func TestPluginReportsOnlyWhatItHasVerified(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	const configuration = ecmp.ProductConfig + "membership: {settle: 0s}\n"
	c := newCluster(t, lab.Options{Nodes: 2})
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	c.run(t, lab.Client, "ip route replace 203.0.113.0/24 via 198.51.100.1")
	term := c.newTerminal(t)
	term.wantExit(t, "status --exit-code", 1, "nothing was verified: not installed")

	c.deploy(t, product.Options{Config: configuration})
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	address := c.expose(t, "web").address
	router.WaitNextHops(t, 2, address)
	term.waitShown(t, "status --exit-code", "0 not served; probed 1 of 1")

	// filter adds chains to each node's firewall until the test ends.
	filter := func(t *testing.T, chains string) {
		for _, n := range c.Nodes() {
			c.run(t, n.Name, "nft 'table inet fault { "+chains+"; }'")
			t.Cleanup(func() { c.run(t, n.Name, "nft delete table inet fault") })
		}
	}

	t.Run("ExternalIPInAPool", func(t *testing.T) {
		c.kubectl(t, "-n", "shop", "expose", "service", "web", "--name", "ingress", "--type", "ClusterIP", "--external-ip", "203.0.113.130")
		defer c.kubectl(t, "-n", "shop", "delete", "service", "ingress")
		preview := func(ranges string) string {
			return "check-config --cluster --exit-code " + writeFile(t, strings.Replace(configuration, "203.0.113.99", ranges, 1))
		}
		term.wantExit(t, preview("203.0.113.139"), 0)
		clusterIP := strings.TrimSpace(c.kubectl(t, "-n", "shop", "get", "service", "ingress", "-o", "jsonpath={.spec.clusterIP}"))
		term.wantExit(t, preview("203.0.113.139, "+clusterIP), 4, "overlaps the range of cluster IPs")
	})

	_, err := c.Start(lab.ControlPlane, "ui", []string{term.Plugin, "--kubeconfig", c.AdminKubeconfig(), "--request-timeout", "30s", "ui"}, nil)
	expect.Must(t, err)
	t.Run("PageKeepsAFailureWithoutSessions", func(t *testing.T) {
		filter(t, fmt.Sprintf("chain prerouting { type filter hook prerouting priority -150; ip daddr %s meta l4proto tcp reject with tcp reset; }", address))
		expect.Within(t, 2*time.Minute, "the page to show the failure", c.pageMatches(failedRow))
		staysRed := func(duration time.Duration) {
			for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) {
				expect.Must(t, c.pageMatches(failedRow)(expect.Bounded(t)))
			}
		}
		router.Enter(t, "neighbor nodes shutdown")
		router.WaitNextHops(t, 0, address)
		staysRed(20 * time.Second) // announcers report a lost session after 10 s
		router.Enter(t, "no neighbor nodes shutdown")
		router.WaitNextHops(t, 2, address)
		term.waitShown(t, "status", "is refused")
		staysRed(5 * time.Second)
	})
	expect.Eventually(t, "the page to show the repair", c.pageMatches(`All Services are served`))

	t.Run("FirewallBlocksForwardingAndTheKubelet", func(t *testing.T) {
		filter(t, "chain forward { type filter hook forward priority -10; drop; }; chain input { type filter hook input priority -10; tcp dport 10250 drop; }")
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := c.Get(ctx, lab.Client, urlOf(address)); err == nil {
			t.Error("the Service is still served")
		}
		term.wantExit(t, "status --exit-code", 1, "nothing was verified: the announcer on n1")
		term.wantExit(t, "check", 1, "nothing was verified: the announcer on n1")
		term.wantExit(t, "status -o name", 0)
	})
	term.waitShown(t, "status --exit-code", "0 not served; probed 1 of 1")
}

// wantExit runs a command of the plugin, and checks its exit code, and that it prints patterns in order.
func (term terminal) wantExit(t *testing.T, command string, code int, patterns ...string) {
	t.Helper()
	said := term.Enter(t, checkout(t), "code=0; kubectl baremetal "+command+" --request-timeout 10s 2>&1 || code=$?; echo exit code $code.")
	wantInOrder(t, said, append(patterns, fmt.Sprintf(`exit code %d\.`, code))...)
}

// failedRow matches the row of shop/web in the text of the status page, if its badge is red.
const failedRow = `shop/web not served 203\.`

var tagsAndSpaces = regexp.MustCompile(`(<[^>]*>|\s)+`)

// pageMatches returns a function that loads the status page, and fails unless its text matches pattern.
func (c *cluster) pageMatches(pattern string) func(context.Context) error {
	return func(ctx context.Context) error {
		page, err := c.Output(ctx, lab.ControlPlane, "curl", "--silent", "--show-error", "--noproxy", "*", "http://127.0.0.1:8958/")
		_, body, _ := strings.Cut(page, "<body")
		body, _, _ = strings.Cut(body, "<script>")
		if text := tagsAndSpaces.ReplaceAllString(body, " "); !regexp.MustCompile(pattern).MatchString(text) {
			return errors.Join(err, fmt.Errorf("want %q on the page: %s", pattern, text))
		}
		return nil
	}
}
