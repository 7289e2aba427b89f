package installed

import (
	"fmt"
	"sync"
	"testing"
	"time"

	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

func TestRestrictedServicesBehindFilters(t *testing.T) {
	c := newOfficeCluster(t)
	c.deploy(t, product.Options{Config: dualStackConfiguration})
	c.serve(t)
	c.movesNothing(t, "FirewallForTheRanges", c.firewallForTheRanges)
	step(t, "DefaultDeny", c.defaultDeny)
}

// guardPods drops the new connections that each node forwards to its own pods, if they have matched
// none of the rules in accept.
func (c *officeCluster) guardPods(t *testing.T, accept string) {
	for _, n := range c.Nodes() {
		drop := fmt.Sprintf("ct state new ip daddr %s drop; ct state new ip6 daddr %s drop", n.PodsV4, n.PodsV6)
		c.firewall(t, "forward", accept+drop, n.Name)
	}
}

func (c *officeCluster) firewallForTheRanges(t *testing.T) {
	client := c.host(t, lab.Client)
	// The lab has no tunnels. So a connection without DNAT stands for one from the pod network.
	c.guardPods(t, fmt.Sprintf("ip saddr %s accept; ip6 saddr %s accept; ct status & dnat == 0 accept; ", client.IPv4, client.IPv6))
	time.Sleep(baselineTime)
	c.prints(t, true, "status --exit-code", "1 in doubt", "a firewall that admits only the source ranges")
	c.prints(t, true, "check shop/web-cluster", "a firewall that admits only the source ranges")
}

// defaultDeny enforces its NetworkPolicy by a firewall, because the lab has no policy controller.
func (c *officeCluster) defaultDeny(t *testing.T) {
	policy := &networking.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Name: "default-deny"}}
	_, err := c.Client().NetworkingV1().NetworkPolicies("shop").Create(expect.Bounded(t), policy, metav1.CreateOptions{})
	expect.Must(t, err)
	defer c.kubectl(t, "-n", "shop", "delete", "networkpolicy", policy.Name)
	c.guardPods(t, "")

	const cause = "NetworkPolicy default-deny admits no client"
	c.prints(t, false, "check shop/web-local", cause)
	var commands sync.WaitGroup
	for range 3 {
		// The lab raises the timeout, which would hide a queue in the announcers.
		commands.Go(func() { c.prints(t, false, "status --exit-code --request-timeout 3s", "2 not served", cause) })
	}
	commands.Wait()
}
