package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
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

const routerOnSecondLAN = `
router bgp 64501
 bgp router-id 192.0.2.1
 no bgp ebgp-requires-policy
 neighbor nodes peer-group
 neighbor nodes remote-as 64500
 neighbor 192.0.2.11 peer-group nodes
 neighbor 192.0.2.12 peer-group nodes
 neighbor 192.0.2.13 peer-group nodes
`

// The plugin must name a problem, and the remedy in docs/bgp.md must cure it. The peer is on eth1,
// the default route is on eth0, and the router checks source addresses there.
func TestBGPProblemsAndTheirRemedies(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	configuration := strings.ReplaceAll(ecmp.ProductConfig, "198.51.100.", "192.0.2.") + "membership: {settle: 0s}\n"
	c := newCluster(t, lab.Options{Nodes: 3, SecondLink: true})
	router := ecmp.Start(t, c.Lab, routerOnSecondLAN)
	c.run(t, lab.Router, "ip address add 10.99.0.1/24 dev eth0; sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=1")
	c.run(t, lab.Client, "ip address add 10.99.0.2/24 dev eth0; ip route add 203.0.113.0/24 via 10.99.0.1 src 10.99.0.2")
	onNodes := func(t *testing.T, script string) {
		for _, n := range c.Nodes() {
			c.run(t, n.Name, script)
		}
	}
	onNodes(t, "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth1.rp_filter=2")
	c.deploy(t, product.Options{Config: configuration})
	term := c.newTerminal(t)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	addresses := []netip.Addr{c.expose(t, "web").address, c.exposeLocal(t).address}
	router.WaitNextHops(t, 3, addresses...)

	doctor := func(t *testing.T) string { return term.Enter(t, checkout(t), "kubectl baremetal doctor || true") }
	noneIsServed := func(t *testing.T) {
		for _, a := range addresses {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if _, err := c.Get(ctx, lab.Client, urlOf(a)); err == nil {
				t.Errorf("%s is served without a remedy", a)
			}
		}
	}
	allAreServed := func(t *testing.T) {
		for _, a := range addresses {
			expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(a)))
		}
		end := c.requesting(t, addresses...)
		time.Sleep(3 * time.Second)
		end()
	}

	step(t, "DoctorWarns", func(t *testing.T) {
		noneIsServed(t)
		wantInOrder(t, doctor(t), `warn +replies +asymmetric routing`, `n1\s+\(eth1\)`, `layer2\.gateways`)
	})
	step(t, "RouteToTheClients", func(t *testing.T) {
		onNodes(t, "ip route add 10.99.0.0/24 via 192.0.2.1")
		allAreServed(t)
	})
	step(t, "PrefixLimit", func(t *testing.T) {
		term.waitShown(t, "bgp", `(n\d +tor +192\.0\.2\.1 +Established +\w+ +2/2 +-\n){3}`)
		router.Enter(t, "address-family ipv4 unicast", "neighbor nodes maximum-prefix 1")
		router.WaitNextHops(t, 0, addresses...)
		noneIsServed(t)
		const reason = `the router closed the session: its prefix limit was reached \(raise the limit[^;\n]*`
		term.waitShown(t, "bgp", `(?s)(n\d +tor +\S+ +\w+ +\w+ +0/2 +-\n){3}.*tor on n1[^:]*: `+reason+`; last attempt: `)

		router.Enter(t, "address-family ipv4 unicast", "neighbor nodes maximum-prefix 2", "clear bgp *")
		router.WaitNextHops(t, 3, addresses...)
		allAreServed(t)
		history := term.waitShown(t, "history", `(?s)(n\d: BGP session with tor up again.*){3}`)
		const down = `n\d: BGP session with tor down: ` + reason
		wantInOrder(t, history, down, down, down, `no route from any node, no BGP session: .*shop/web`, `up again`, `announced again: .*shop/web`)
		for text, want := range map[string]int{"tor down": 3, "no route": 1, "announced again": 1} {
			if got := strings.Count(history, text); got != want {
				t.Errorf("the history has %q %d times, want %d", text, got, want)
			}
		}
		term.waitShown(t, "ui --once", `no route from any node`)
	})
	step(t, "Gateways", func(t *testing.T) {
		onNodes(t, "ip route delete 10.99.0.0/24")
		noneIsServed(t)
		withGateway := strings.Replace(configuration, "{bgp: {}}", "{bgp: {}, layer2: {interfaces: [eth1], gateways: [192.0.2.1]}}", 1)
		expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, withGateway))
		allAreServed(t)
		router.WaitNextHops(t, 3, addresses...)
		if said := doctor(t); strings.Contains(said, "asymmetric routing") {
			t.Errorf("doctor still warns:\n%s", said)
		}
	})
}

// waitShown runs a command of the plugin until its output matches a pattern, and returns the output.
func (term terminal) waitShown(t *testing.T, command, pattern string) (said string) {
	t.Helper()
	args := append([]string{filepath.Join(term.Bin, "kubectl-baremetal")}, strings.Fields(command)...)
	expect.Eventually(t, command+" to show "+pattern, func(ctx context.Context) (err error) {
		said, err = term.Output(ctx, lab.ControlPlane, args...)
		if err == nil && !regexp.MustCompile(pattern).MatchString(said) {
			err = fmt.Errorf("it shows:\n%s", said)
		}
		return err
	})
	t.Logf("kubectl baremetal %s\n%.2000s", command, said)
	return said
}
