package inspect

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// addLinks gives each of nodes interfaces without an address.
func addLinks(nodes string, names ...string) func(*runningCluster) {
	return func(c *runningCluster) {
		for i := range c.world.Members {
			m := &c.world.Members[i]
			for _, name := range names {
				if strings.Contains(nodes, m.Name) {
					m.Links = append(m.Links, plan.Link{Name: name, Up: true})
				}
			}
		}
		c.world.Links = c.world.Members[0].Links
	}
}

func apiWithoutPods(c *runningCluster) { c.world.Services[1].Endpoints.Ready = nil }

func TestPreviewNamesTheRouterOrInterfaceThatLosesAnAddress(t *testing.T) {
	const (
		api         = " have another path to 198.51.100.1 (shop/api)"
		behindOther = "; not checked: whether clients behind the router 192.0.2.2 (peer other)" + api
		onVLAN40    = "; not checked: whether clients on vlan40" + api
		moves       = ", and 1 would move to another node, which resets their connections unless the nftables rules are enabled"
	)
	twoRouters := addPeer(otherPeer)
	racks := replace(torPeer, strings.NewReplacer("name: tor", "name: tor, nodeSelector: name!=n3", "name: other", "name: other, nodeSelector: name=n3").Replace(torPeer+", "+otherPeer))
	racksWithOneAddress := []string{racks[0], strings.Replace(racks[1], "192.0.2.2", "192.0.2.1", 1)}
	peersOfOneRouter := []string{racks[0], strings.Replace(racksWithOneAddress[1], "64502", "64501", 1)}
	withoutN3 := replace("pools: [public]", "pools: [public], nodeSelector: name!=n3")
	publicOn := func(interfaces string) []string {
		return replace("bgp: {}", "layer2: {interfaces: "+interfaces+"}", "layer2: {}", "layer2: {}, bgp: {}")
	}
	onN1 := func(interfaces string) []string {
		return append(publicOn(interfaces), "pools: [public]", "pools: [public], nodeSelector: name=n1")
	}
	vlans := addLinks("n1 n2 n3", "vlan40", "vlan41")
	apiIsLocal := func(c *runningCluster) { c.world.Services[1].Local = true }
	bridgeInVLAN20 := func(c *runningCluster) {
		addLinks("n1", "br0")(c)
		c.world.Links[2].Prefixes = []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}
	}
	for want, cases := range map[string][]editCase{
		behindOther: {
			{"a wrong AS number", twoRouters, replace("64502", "64520"), nil},
			{"a wrong address", twoRouters, replace("192.0.2.2,", "192.0.2.22,"), nil},
			{"a list without the peer", twoRouters, routeKey("peers: [tor]"), nil},
			{"a deleted peer", twoRouters, replace(", "+otherPeer, ""), nil},
			{"a deleted peer, without pods", twoRouters, replace(", "+otherPeer, ""), apiWithoutPods},
			{"a peer that selects no node", twoRouters, replace("name: other", "name: other, nodeSelector: a=b"), nil},
			{"the peer of the last node", racks, replace("64502", "64520"), nil},
			{"an advertisement without the last node", racks, withoutN3, nil},
		},
		"; not checked: whether clients behind the router 192.0.2.1 (peer other)" + api: {
			{"one of two routers with the same address", racksWithOneAddress, replace("64502", "64520"), nil},
		},
		onVLAN40: {
			{"another VLAN", publicOn("[vlan40]"), replace("vlan40", "vlan41"), vlans},
			{"another VLAN, without pods", publicOn("[vlan40]"), replace("vlan40", "vlan41"), all(vlans, apiWithoutPods)},
			{"the nodes' LAN", publicOn("[vlan40]"), replace("vlan40", "eth0"), vlans},
			{"one of two VLANs", publicOn("[vlan40, vlan41]"), replace("vlan40, ", ""), vlans},
		},
		moves + onVLAN40: {
			{"another VLAN on another node", onN1("[vlan40]"), replace("vlan40", "vlan41", "=n1", "=n2"), vlans},
		},
		moves: {
			{"a node with its own name for the LAN", onN1("[eth1, ens4]"), replace("=n1", "=n2"), all(addLinks("n1", "eth1"), addLinks("n2", "ens4"))},
		},
		"": {
			{"a third peer", twoRouters, addPeer("{name: third, address: 192.0.2.4, asn: 64504}"), nil},
			{"a renamed peer", twoRouters, replace("name: other", "name: isp"), nil},
			{"exchanged names", twoRouters, replace("name: other", "name: tor", "name: tor", "name: other"), nil},
			{"a list of all peers", twoRouters, routeKey("peers: [tor, other]"), nil},
			{"renamed advertisements", twoRouters, replace(", pools:", "2, pools:"), nil},
			{"a deleted peer that is down", addPeer(downPeer), replace(", "+downPeer, ""), nil},
			{"a peer without a route", slices.Concat(twoRouters, routeKey("peers: [tor]")), replace("64502", "64520"), nil},
			{"the peer of a node without a pod", racks, replace("64502", "64520"), apiIsLocal},
			{"fewer nodes for a peer", twoRouters, replace("name: other", "name: other, nodeSelector: name=n3"), nil},
			{"one of two peers for the same router", peersOfOneRouter, withoutN3, nil},
			{"any external AS", twoRouters, replace("64502", "external"), nil},
			{"the AS of an external router", addPeer("{name: other, address: 192.0.2.2, asn: external}"), replace("external", "64501"), nil},
			{"a wider pattern", publicOn("[vlan40]"), replace("vlan40", "'vlan4*'"), vlans},
			{"another interface in the same subnet", publicOn("[vlan20]"), replace("vlan20", "br0"), bridgeInVLAN20},
		},
	} {
		for _, e := range cases {
			if got := withoutGains(e.run(t)); got != unchanged+want+"\n" {
				t.Errorf("%s: want only a summary that ends with %q:\n%s", e.name, want, got)
			}
		}
	}
}
