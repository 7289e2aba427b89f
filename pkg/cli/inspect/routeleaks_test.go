package inspect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
)

// These edits take shop/web's IP out of the pool lan.
var (
	shrinkLAN = replace("192.0.2.100/30", "192.0.2.102/31")
	deleteLAN = replace("- {name: lan, addresses: [192.0.2.100/30]}\n", "", "- {name: lan, pools: [lan], layer2: {}}\n", "")

	allowMassChange = topLevel("services: {allowMassChange: true}")
)

var onlyLayer2 = replace("bgp: {}", "layer2: {}")

// leftOverFrom adds the Service shop/old, whose IP an earlier edit took out of the named pool.
func leftOverFrom(pool string) func(*runningCluster) {
	return func(c *runningCluster) {
		old := c.addService("old", "192.0.2.50")
		kept := condition.Confirmation{Address: old.Addresses[0], Pool: pool, Note: "kept though it is in no pool any more"}
		c.services[len(c.services)-1].Status.Conditions[0].Message = kept.String()
	}
}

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
			{"a peer that selects no Node", peerKey("nodeSelector: name=none"), shrinkLAN, nil},
			{"a second router", slices.Concat(addPeer(otherPeer), routeLAN("other")), shrinkLAN, nil},
			{"the router of another node", routerPerNode, shrinkLAN, nil},
			{"another router under the same name", routeLAN("tor"), slices.Concat(shrinkLAN, replace("192.0.2.1,", "192.0.2.9,")), nil},
			{"a pool that others announced", replace("- {name: lan, pools: [lan], layer2: {}}\n", "", "/30]}\n- {name: public", "/30], announcedByOthers: true}\n- {name: public"), shrinkLAN, nil},
			{"allowMassChange in the active configuration only", allowMassChange, slices.Concat(shrinkLAN, replace("true", "false")), nil},
		},
		`192.0.2.102 (shop/s1) to peer "tor" and 1 more; keep`: {{"four IPs", nil, deleteLAN, addServices(3)}},
		`192.0.2.50 (shop/old) to peer "tor"; keep`: {
			{"a first router for another pool", onlyLayer2, replace("[public], layer2", "[public], bgp"), leftOverFrom("lan")},
		},
		`192.0.2.50 (shop/old) to peer "other"; keep`: {
			{"a second router for another pool", nil, addPeer(otherPeer), leftOverFrom("lan")},
			{"the last pool is deleted", nil, addPeer(otherPeer), leftOverFrom("deleted")},
			{"the last pool is unknown", nil, addPeer(otherPeer), leftOverFrom("")},
			{"the last pool has another router", routeLAN("tor"), addPeer(otherPeer), leftOverFrom("lan")},
			{"an advertisement for all pools, but for other Services", nil,
				slices.Concat(addPeer(otherPeer), replace("advertisements:\n", "advertisements:\n- {name: all, serviceSelector: name=api, bgp: {}}\n")), leftOverFrom("lan")},
		},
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
	alreadyOutside := leftOverFrom("")
	for _, e := range []editCase{
		{"allowMassChange", nil, slices.Concat(shrinkLAN, allowMassChange), nil},
		{"a renamed pool", nil, renameLAN, nil},
		{"a smaller range that keeps the IP", nil, replace("192.0.2.100/30", "192.0.2.100/31"), nil},
		{"an IP that moves to a routed pool", nil, slices.Concat(shrinkLAN, replace("198.51.100.0/30", "198.51.100.0/30, 192.0.2.100")), nil},
		{"an IP that stays in a draining pool", nil, slices.Concat(shrinkLAN, replace("pools:\n", "pools:\n- {name: old, addresses: [192.0.2.100], state: draining}\n", "[lan]", "[lan, old]")), nil},
		{"layer 2 only", onlyLayer2, shrinkLAN, nil},
		{"a routed IP that gains layer 2", nil, replace("198.51.100.0/30", "198.51.100.2/31"), nil},
		{"the same router", routeLAN("tor"), shrinkLAN, nil},
		{"the same router under another name", routeLAN("tor"), slices.Concat(shrinkLAN, replace("tor", "leaf")), nil},
		{"reassign with a free IP", poolKey("onMismatch: reassign"), shrinkLAN, nil},
		{"reassign in the same edit", nil, slices.Concat(shrinkLAN, poolKey("onMismatch: reassign")), nil},
		{"a wider pool beside an IP that is already outside", nil, replace("192.0.2.100/30", "192.0.2.96/29"), alreadyOutside},
		{"a second router for the IP's last pool", nil, addPeer(otherPeer), leftOverFrom("public")},
		{"a first router for the IP's last pool", onlyLayer2, routeLAN("tor"), leftOverFrom("lan")},
		{"a router for all pools", onlyLayer2, replace("advertisements:\n", "advertisements:\n- {name: all, bgp: {}}\n"), alreadyOutside},
		{"two advertisements for the router, one for the last pool", onlyLayer2, replace("layer2: {}", "layer2: {}, bgp: {}"), leftOverFrom("lan")},
		{"a new router, and the IP is in a pool again", nil, slices.Concat(addPeer(otherPeer), replace("192.0.2.100/30", "192.0.2.100/30, 192.0.2.50")), leftOverFrom("lan")},
		{"a new router, and the IP is reassigned", nil, slices.Concat(addPeer(otherPeer), poolKey("onMismatch: reassign")), leftOverFrom("lan")},
		{"a new router with allowMassChange", nil, slices.Concat(addPeer(otherPeer), allowMassChange), leftOverFrom("lan")},
		{"a new router that no advertisement lists", replace("bgp: {}", "bgp: {peers: [tor]}"), addPeer(otherPeer), leftOverFrom("lan")},
		{"any external AS for the router of a left-over IP", nil, replace("64501", "external"), leftOverFrom("deleted")},
		{"the active configuration with an IP outside", nil, topLevel("# a comment"), alreadyOutside},
		{"an advertisement for other Services", replace("pools: [public]", "pools: [public], serviceSelector: name=api"), shrinkLAN, nil},
		{"a router for the other IP family", peerKey("families: [IPv6]"), shrinkLAN, nil},
		{"a corrected AS number", routeLAN("tor"), slices.Concat(shrinkLAN, replace("64501", "64502")), nil},
		{"a Service that is no longer managed", nil, slices.Concat(shrinkLAN, topLevel("services: {handleUnclassed: false}")), nil},
	} {
		e.run(t)
	}
}
