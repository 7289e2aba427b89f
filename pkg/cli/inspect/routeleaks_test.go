package inspect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
)

// These edits take shop/web's IP out of the pool lan.
var (
	shrinkLAN = replace("192.0.2.100/30", "192.0.2.102/31")
	deleteLAN = replace("- {name: lan, addresses: [192.0.2.100/30]}\n", "", "- {name: lan, pools: [lan], layer2: {}}\n", "")

	allowMassChange = topLevel("services: {allowMassChange: true}")
)

// routeLAN sends the pool lan to the named peer by BGP, in addition to layer 2.
func routeLAN(peer string) []string {
	return replace("layer2: {}", "layer2: {}, bgp: {peers: ["+peer+"]}")
}

func TestPreviewRefusesToSendALeftOverIPToANewRouter(t *testing.T) {
	const toTor = `192.0.2.100 (shop/web) to peer "tor"`
	reassign := poolKey("onMismatch: reassign")
	addServices := func(count int) func(*runningCluster) {
		return func(c *runningCluster) {
			for i := range count {
				c.addService(fmt.Sprint("s", i), fmt.Sprint("192.0.2.", 101+i))
			}
		}
	}
	routerPerNode := replace(
		torPeer, "{name: first, address: 192.0.2.2, asn: 64501, nodeSelector: name=n1}, {name: tor, address: 192.0.2.1, asn: 64501, nodeSelector: name=n2}",
		"layer2: {}", "nodeSelector: name=n1, bgp: {}")
	for want, cases := range map[string][]editCase{
		toTor + "; keep": {
			{"a smaller range", nil, shrinkLAN, nil},
			{"an excluded IP", nil, poolKey("exclude: [192.0.2.100]"), nil},
			{"a deleted pool", nil, deleteLAN, nil},
			{"a deleted pool with reassign", reassign, replace("{name: lan, onM", "{name: office, onM", "[lan]", "[office]", "192.0.2.100/30", "192.0.2.200/30"), nil},
			{"reassign without a free IP", reassign, replace("192.0.2.100/30", "192.0.2.101", "{name: public, addr", "{name: public, autoAssign: false, addr"), addServices(1)},
			{"a second router", slices.Concat(addPeer(otherPeer), routeLAN("other")), shrinkLAN, nil},
			{"the router of another node", routerPerNode, shrinkLAN, nil},
			{"another router under the same name", routeLAN("tor"), slices.Concat(shrinkLAN, replace("192.0.2.1,", "192.0.2.9,")), nil},
			{"a pool that others announced", replace("- {name: lan, pools: [lan], layer2: {}}\n", "", "/30]}\n- {name: public", "/30], announcedByOthers: true}\n- {name: public"), shrinkLAN, nil},
			{"allowMassChange in the active configuration only", allowMassChange, slices.Concat(shrinkLAN, replace("true", "false")), nil},
		},
		`192.0.2.102 (shop/s1) to peer "tor" and 1 more; keep`: {{"four IPs", nil, deleteLAN, addServices(3)}},
	} {
		for _, e := range cases {
			c, edited := e.cluster(t)
			out, code := c.preview(t, edited)
			if code != exit.ConfigRefused || !strings.Contains(out, want) || strings.Contains(out, "more than 20 %") {
				t.Errorf("%s: exit code %d, want %d and %q:\n%s", e.name, code, exit.ConfigRefused, want, out)
			}
		}
	}
}

func TestPreviewAcceptsEditsThatSendNoLeftOverIPToANewRouter(t *testing.T) {
	alreadyOutside := func(c *runningCluster) { c.addService("old", "192.0.2.50") }
	for _, e := range []editCase{
		{"allowMassChange", nil, slices.Concat(shrinkLAN, allowMassChange), nil},
		{"a renamed pool", nil, renameLAN, nil},
		{"a smaller range that keeps the IP", nil, replace("192.0.2.100/30", "192.0.2.100/31"), nil},
		{"an IP that moves to a routed pool", nil, slices.Concat(shrinkLAN, replace("198.51.100.0/30", "198.51.100.0/30, 192.0.2.100")), nil},
		{"an IP that stays in a draining pool", nil, slices.Concat(shrinkLAN, replace("pools:\n", "pools:\n- {name: old, addresses: [192.0.2.100], state: draining}\n", "[lan]", "[lan, old]")), nil},
		{"layer 2 only", replace("bgp: {}", "layer2: {}"), shrinkLAN, nil},
		{"a routed IP that gains layer 2", nil, replace("198.51.100.0/30", "198.51.100.2/31"), nil},
		{"the same router", routeLAN("tor"), shrinkLAN, nil},
		{"the same router under another name", routeLAN("tor"), slices.Concat(shrinkLAN, replace("tor", "leaf")), nil},
		{"reassign with a free IP", poolKey("onMismatch: reassign"), shrinkLAN, nil},
		{"reassign in the same edit", nil, slices.Concat(shrinkLAN, poolKey("onMismatch: reassign")), nil},
		{"a wider pool beside an IP that is already outside", nil, replace("192.0.2.100/30", "192.0.2.96/29"), alreadyOutside},
		{"a new peer beside an IP that is already outside", nil, addPeer(otherPeer), alreadyOutside},
		{"the active configuration with an IP outside", nil, topLevel("# a comment"), alreadyOutside},
		{"an advertisement for other Services", replace("pools: [public]", "pools: [public], serviceSelector: name=api"), shrinkLAN, nil},
		{"a router for the other IP family", peerKey("families: [IPv6]"), shrinkLAN, nil},
		{"a peer that selects no Node", peerKey("nodeSelector: name=none"), shrinkLAN, nil},
		{"a Service that is no longer managed", nil, slices.Concat(shrinkLAN, topLevel("services: {handleUnclassed: false}")), nil},
	} {
		e.run(t)
	}
}
