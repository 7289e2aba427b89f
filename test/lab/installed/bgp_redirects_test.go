package installed

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const clientsInTheLAN = "Clients in the nodes' LAN" // a heading in docs/routers.md

// redirectConfiguration advertises one IP of each family to the lab's router.
const redirectConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools: [{addresses: [203.0.113.1, "2001:db8:1::1"]}]
advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: tor, address: 198.51.100.1, asn: 64501, families: [IPv4, IPv6]}]}
`

// commonRouter makes the lab's router send redirects, as Linux does by default, and drop invalid
// packets. It undoes the manual's steps.
const commonRouter = `sysctl net.ipv4.conf.all.send_redirects=1 net.ipv4.conf.eth0.send_redirects=1
nft 'add table inet filter; delete table inet filter; table inet filter {
	chain forward { type filter hook forward priority filter; ct state invalid drop; }
	chain output { type filter hook output priority filter; }
}'`

// redirectCluster has a Local Service with one pod, whose client is in the nodes' LAN.
type redirectCluster struct {
	terminal
	router    *ecmp.Router
	addresses []netip.Addr
}

// A router's redirect ties a client to the node of a Local pod, so the client fails when the pod
// moves. The manual's two steps must cure that, and the second step alone must not.
func TestRouterRedirectsAndTheirRemedy(t *testing.T) {
	c := newRedirectCluster(t)
	inLab := strings.NewReplacer("192.0.2.0/24", lab.LANv4.String(), "2001:db8::/64", lab.LANv6.String(), "198.51.100.0/24", "203.0.113.0/24")
	steps := manual.Blocks(t, "routers.md", clientsInTheLAN)
	passAllStates, turnRedirectsOff := inLab.Replace(steps[0]), steps[1]
	forgetRedirects := strings.Join(manual.InlineCommands(t, "routers.md", clientsInTheLAN, "ip"), "\n")

	step(t, "MoveCutsTheClientOff", func(t *testing.T) {
		c.run(t, lab.Router, commonRouter)
		c.waitRedirected(t)
		c.wantServed(t, 10)
		c.movePod(t, "n1", "n3")
		c.wantServed(t, 0)
		wantInOrder(t, c.Enter(t, checkout(t), "kubectl baremetal doctor || true"), `bgp-paths`, `ICMP\s+redirects`, `docs/bgp\.md#if-requests-fail`)
	})
	step(t, "SecondStepAloneCutsTheClientOff", func(t *testing.T) {
		c.run(t, lab.Router, turnRedirectsOff)
		c.run(t, lab.Client, forgetRedirects)
		c.wantServed(t, 0)
	})
	step(t, "BothStepsCureTheMove", func(t *testing.T) {
		c.run(t, lab.Router, commonRouter)
		c.waitRedirected(t)
		c.run(t, lab.Router, passAllStates+turnRedirectsOff)
		c.run(t, lab.Client, forgetRedirects)
		c.wantServed(t, 10)
		c.movePod(t, "n3", "n1")
		c.wantServed(t, 10)
	})
}

func newRedirectCluster(t *testing.T) redirectCluster {
	base := newCluster(t, lab.Options{Nodes: 3})
	router := ecmp.Start(t, base.Lab, ecmp.RouterConfig(t)+" address-family ipv6 unicast\n  neighbor nodes activate\n exit-address-family\n")
	base.deploy(t, product.Options{Config: redirectConfiguration})
	c := redirectCluster{base.newTerminal(t), router, []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8:1::1")}}
	c.waitReady(t)
	c.kubectl(t, "create", "namespace", "shop")
	c.exposeSolo(t)
	c.kubectl(t, "-n", "shop", "patch", "service", "solo", "-p", `{"spec": {"ipFamilyPolicy": "RequireDualStack"}}`)
	c.waitRoutedTo(t, "n1")

	// The lab's hosts forward packets, and so ignore redirects. A real client does not.
	c.run(t, lab.Client, "sysctl net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0")
	return c
}

// waitRedirected sends requests until the client bypasses the router. Linux ignores a redirect while
// a system call holds the socket, and over a veth the first redirects arrive that early.
func (c redirectCluster) waitRedirected(t *testing.T) {
	t.Helper()
	router := c.host(t, lab.Router)
	for _, address := range c.addresses {
		expect.Eventually(t, "a redirect for "+address.String(), func(ctx context.Context) error {
			if _, err := c.Get(ctx, lab.Client, urlOf(address)); err != nil {
				return err
			}
			route := c.run(t, lab.Client, "ip route get "+address.String())
			if strings.Contains(route, "via "+router.IPv4.String()+" ") || strings.Contains(route, "via "+router.IPv6.String()+" ") {
				return fmt.Errorf("the client's route is %s", route)
			}
			t.Log(route)
			return nil
		})
	}
}

// movePod replaces the Service's pod with a pod on another node.
func (c redirectCluster) movePod(t *testing.T, from, to string) {
	t.Helper()
	c.kubectl(t, "uncordon", to)
	c.kubectl(t, "cordon", from)
	c.kubectl(t, "-n", "shop", "delete", "pods", "-l", lab.AppLabel+"=solo")
	c.waitRoutedTo(t, to)
}

// waitRoutedTo waits until the router's own requests reach the pod on a node.
func (c redirectCluster) waitRoutedTo(t *testing.T, node string) {
	t.Helper()
	_, err := c.WaitPodReady(expect.Bounded(t), "shop", "solo", node, true)
	expect.Must(t, err)
	for _, address := range c.addresses {
		expect.Eventually(t, "a response to the router from "+address.String(), func(ctx context.Context) error {
			_, err := c.Get(ctx, lab.Router, urlOf(address))
			return err
		})
	}
	c.router.WaitNextHops(t, 1, c.addresses...)
}

// wantServed sends ten requests from the client to each IP, and checks how many succeed.
func (c redirectCluster) wantServed(t *testing.T, want int) {
	t.Helper()
	const requests = 10
	for _, address := range c.addresses {
		results := make(chan error, requests)
		for range requests {
			time.Sleep(100 * time.Millisecond)
			go func() {
				_, err := c.Get(t.Context(), lab.Client, urlOf(address))
				results <- err
			}()
		}
		served := 0
		for range requests {
			if err := <-results; err == nil {
				served++
			}
		}
		t.Logf("%s: %d of %d requests succeeded", address, served, requests)
		if served != want {
			t.Errorf("want %d; the client's route is %s", want, c.run(t, lab.Client, "ip route get "+address.String()))
		}
	}
}
