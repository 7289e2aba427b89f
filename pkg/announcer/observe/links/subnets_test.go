package links

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// poolCluster decides a pool's subnet as the controller does, from the reports of three hosts.
type poolCluster struct {
	t        *testing.T
	hosts    []*fakeHost
	selector config.SubnetSelector
	state    subnet.State
}

// newPoolCluster returns a cluster whose hosts have the given interfaces, as in fakeHost.has. An N
// in an address stands for the host's number. The InternalIP is 192.0.2.N.
func newPoolCluster(t *testing.T, family config.Family, selector config.SubnetSelector, interfaces string) *poolCluster {
	c := &poolCluster{t: t, selector: selector, state: subnet.State{Family: family}}
	for i := range 3 {
		c.hosts = append(c.hosts, newFakeHost(t, numbered(interfaces, i)))
	}
	c.survey()
	return c
}

func numbered(text string, host int) string {
	return strings.ReplaceAll(text, "N", fmt.Sprint(11+host))
}

// change gives the hosts the interfaces one after the other, and then lets time pass. The controller
// surveys them after each step.
func (c *poolCluster) change(interfaces string, lasts time.Duration) {
	for i, h := range c.hosts {
		h.has(numbered(interfaces, i))
		c.survey()
	}
	for _, h := range c.hosts {
		h.wait(lasts)
		c.survey()
	}
}

func (c *poolCluster) survey() {
	survey := subnet.Survey{Complete: true}
	for i, h := range c.hosts {
		survey.Nodes = append(survey.Nodes, subnet.Node{
			Name: numbered("nN", i), Addresses: addrs(numbered("192.0.2.N", i)), Answered: true, Subnets: h.table.Subnets,
		})
	}
	c.state = subnet.Decide(c.state, c.selector, survey)
}

// poolHas checks the pool's verdict and its subnets: the current one, followed by all former ones.
func (c *poolCluster) poolHas(verdict subnet.Verdict, subnets string) {
	c.t.Helper()
	got := fmt.Sprint(append([]netip.Prefix{c.state.Subnet}, c.state.Former...))
	if c.state.Verdict != verdict || got != "["+subnets+"]" {
		c.t.Errorf("the pool is %s in %s (%s), want %s in [%s]", c.state.Verdict, got, c.state.Message, verdict, subnets)
	}
}

func TestPoolFollowsThePrefixBesideAnUnpluggedInterface(t *testing.T) {
	const eth0, spare = "eth0 192.0.2.N/24 ", "; eth1 192.0.2.1N/24 "
	c := newPoolCluster(t, config.IPv6, config.SubnetSelector{}, eth0+"2001:db8:a::N/64"+spare+"2001:db8:a::1N/64")
	c.change(eth0+"2001:db8:a::N/64; eth1 unplugged", time.Hour)
	c.poolHas(subnet.InUse, "2001:db8:a::/64")

	const renumbered = eth0 + "deprecated=2001:db8:a::N/64 2001:db8:b::N/64"
	c.change(renumbered+"; eth1 unplugged", 0)
	c.poolHas(subnet.InUse, "2001:db8:b::/64 2001:db8:a::/64")

	// With the carrier, the remembered address is reported again for a few seconds.
	c.change(renumbered+"; eth1", time.Second)
	c.poolHas(subnet.SecondPrefix, "2001:db8:b::/64 2001:db8:a::/64")
	c.change(renumbered+spare+"2001:db8:b::1N/64", Grace)
	c.poolHas(subnet.InUse, "2001:db8:b::/64 2001:db8:a::/64")
}

const (
	firstLAN  = " 192.0.2.N/24 2001:db8:a::N/64"
	secondLAN = " 198.51.100.N/24 2001:db8:b::N/64"
	twoLANs   = "eth0" + firstLAN + "; eth1" + secondLAN
)

func TestSwitchRebootMovesNoPool(t *testing.T) {
	wide := config.SubnetSelector{Interface: "eth*"}
	for name, lan := range map[string]struct {
		first, later config.SubnetSelector
		others       string // the interfaces besides eth0, whose switch reboots
	}{
		"one link":                       {},
		"two links":                      {others: "; eth1" + secondLAN},
		"two links, and a wide selector": {later: wide, others: "; eth1" + secondLAN},
		"two links, and an interface":    {config.SubnetSelector{Interface: "eth0"}, config.SubnetSelector{Interface: "eth0"}, "; eth1" + secondLAN},
	} {
		for family, prefix := range map[config.Family]string{config.IPv4: "192.0.2.0/24", config.IPv6: "2001:db8:a::/64"} {
			for kept, whileOff := range map[string]subnet.Verdict{"": subnet.NoSuccessor, firstLAN: subnet.InUse} {
				t.Run(fmt.Sprintf("%s/%s/keeps addresses=%t", name, family, kept != ""), func(t *testing.T) {
					c := newPoolCluster(t, family, lan.first, "eth0"+firstLAN+lan.others)
					c.selector = lan.later
					c.change("eth0 unplugged"+kept+lan.others, time.Minute)
					c.poolHas(whileOff, prefix)
					c.change("eth0"+kept+lan.others, 5*time.Second) // DHCP is slow
					c.poolHas(subnet.InUse, prefix)
					c.change("eth0"+firstLAN+lan.others, time.Minute)
					c.poolHas(subnet.InUse, prefix)
				})
			}
		}
	}
}

func TestAmbiguousPoolStaysSoWhileOneSwitchIsOffIfHostsKeepTheirAddresses(t *testing.T) {
	for _, family := range []config.Family{config.IPv4, config.IPv6} {
		c := newPoolCluster(t, family, config.SubnetSelector{Interface: "eth*"}, twoLANs)
		c.change("eth0"+firstLAN+"; eth1 unplugged"+secondLAN, time.Hour)
		c.poolHas(subnet.Ambiguous, netip.Prefix{}.String())
	}
}

func TestUnpluggedInterfaceReportsTheSubnetsOfTheAddressesThatItKeeps(t *testing.T) {
	h := newFakeHost(t, "eth0 192.0.2.11/24 2001:db8::11/128 route=2001:db8::/64")
	h.has("eth0 unplugged 2001:db8::11/128")
	if got := h.table.Subnets; len(got) != 1 || got[0].Prefix.String() != "2001:db8::/64" {
		t.Errorf("the subnets are %+v, want only 2001:db8::/64", got)
	}
}
