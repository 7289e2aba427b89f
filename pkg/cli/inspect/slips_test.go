package inspect

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	unchanged = "2 addresses in use, 0 would change"
	rackEntry = "{name: n1, labels: {rack: a}}"
	useMetal3 = "source: metal3, metal3: {namespace: hosts}"
)

func poolKey(key string) []string {
	return replace("{name: lan, addresses", "{name: lan, "+key+", addresses")
}
func adKey(key string) []string             { return replace("pools: [lan]", "pools: [lan], "+key) }
func layer2Key(key string) []string         { return replace("layer2: {", "layer2: {"+key+", ") }
func routeKey(key string) []string          { return replace("bgp: {", "bgp: {"+key+", ") }
func withInventory(entries string) []string { return topLevel("nodes: {inventory: [" + entries + "]}") }

// inRack lets only Nodes with the label rack=a announce the pool lan.
func inRack(entries string) []string {
	return slices.Concat(adKey("nodeSelector: rack=a"), withInventory(entries))
}

func labelN1(key string) func(*runningCluster) {
	return func(c *runningCluster) { c.nodes[0].Labels[key] = "a" }
}

// egressBy makes the pod of shop/web send from the Service's IP.
func egressBy(annotation string) func(*runningCluster) {
	return func(c *runningCluster) {
		c.services[0].Annotations = map[string]string{annotation: "true"}
		c.services[0].Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
		slice := discovery.EndpointSlice{Endpoints: []discovery.Endpoint{{NodeName: new("n1")}}}
		slice.Namespace, slice.Labels = "shop", map[string]string{discovery.LabelServiceName: "web"}
		c.endpoints = append(c.endpoints, slice)
		web := &c.world.Services[0]
		web.Local, web.Egress = true, true
		web.Pods = []plan.Pod{{Address: netip.MustParseAddr("10.244.0.5"), Node: "n1"}}
	}
}

func withoutPods(c *runningCluster) {
	c.endpoints, c.world.Services[0].Endpoints.Ready, c.world.Services[0].Pods = nil, nil, nil
	c.services[0].Status.Conditions[1].Status = "False" // Announced
}

func all(steps ...func(*runningCluster)) func(*runningCluster) {
	return func(c *runningCluster) {
		for _, step := range steps {
			step(c)
		}
	}
}

func TestPreviewOfLabelsEgressGatewaysAndPorts(t *testing.T) {
	rack, sends := labelN1("rack"), egressBy(config.AnnotationEgress)
	egress, noEgress := poolKey("egress: true"), replace("egress: true, ", "")
	gateway, wrongGateway := layer2Key("gateways: [192.0.2.254]"), replace(".254", ".245")
	standby := replace("advertisements:\n", "advertisements:\n- {name: n2, pools: [lan], nodeSelector: name=n2, layer2: {gateways: [192.0.2.254]}}\n")
	twoRacks := replace("layer2: {}}", "nodeSelector: name=n1, layer2: {gateways: [192.0.2.254]}}\n"+
		"- {name: b, pools: [lan], nodeSelector: name=n2, layer2: {gateways: [192.0.2.253]}}")
	const public = "- {name: public, pools: [public], bgp: {}}\n"
	const unusedGateway = "- {name: dmz, pools: [lan], serviceSelector: a=b, layer2: {gateways: [203.0.113.1]}}\n"
	listedAddress := func(hostAddresses string) []string {
		return topLevel("nodes: {source: metal3, metal3: {namespace: hosts, hostAddresses: " + hostAddresses + "}, inventory: [{name: n1, addresses: [192.0.2.11]}]}")
	}
	dropAddress := replace(", addresses: [192.0.2.11]", "")
	const dark = ", but 1 would be announced by no node: see the warnings"
	for want, cases := range map[string][]editCase{
		dark: {
			{"a renamed label", inRack(rackEntry), replace("{rack:", "{rak:"), rack},
			{"a renamed label, without permission", inRack(rackEntry), replace("{rack:", "{rak:"), all(rack, forbidAnnouncers)},
			{"a deleted inventory", inRack(rackEntry), replace("nodes:", "# nodes:"), rack},
			{"a label that selects another entry", inRack("{selector: old=a, labels: {old: a}}, " + rackEntry), replace("{rack: a", "{old: a, rack: a"), rack},
			{"the label of a peer", slices.Concat(peerKey("nodeSelector: rack=a"), withInventory(rackEntry)), replace("rack: a", "rack: b"), rack},
		},
		", but 1 would lose egress: see the warnings": {
			{"dropped egress", egress, noEgress, sends},
			{"dropped egress, without permission", egress, noEgress, all(sends, forbidAnnouncers)},
			{"dropped egress, without pods", egress, noEgress, all(sends, withoutPods)},
			{"dropped egress, without pods or permission", egress, noEgress, all(sends, withoutPods, forbidAnnouncers)},
			{"kube-vip's annotation", egress, topLevel("services: {compatibility: []}"), egressBy(config.KubeVIPEgress)},
		},
		", but 1 would reply via another gateway: see the warnings": {
			{"a wrong gateway", gateway, wrongGateway, nil},
			{"a wrong gateway, without pods", gateway, wrongGateway, withoutPods},
			{"a wrong gateway on another node", standby, wrongGateway, nil},
			{"a dropped gateway on another node", standby, replace("gateways: [192.0.2.254]", ""), nil},
			{"the gateway of another rack", twoRacks, replace(".253", ".254"), nil},
			{"reordered gateways", twoRacks, replace("lan, pools", "b, pools", "b, pools", "lan, pools", "n1", "n2", "n2", "n1", "254", "253", "253", "254"), nil},
			{"a new gateway at the start", gateway, replace("advertisements:\n", "advertisements:\n"+unusedGateway), nil},
			{"a dropped gateway", gateway, replace("gateways: [192.0.2.254], ", ""), nil},
		},
		", but the configuration has a new prerequisite: see the warnings": {
			{"the port of the health checks", nil, topLevel("membership: {port: 7957}"), nil},
		},
		"; not checked: advertisements[].bgp.communities": {
			{"a community and a new name", nil, append(routeKey("communities: [blackhole]"), "public, pools", "wan, pools"), nil},
			{"a pool in another advertisement", replace("bgp: {}}", "bgp: {}}\n- {name: inner, pools: [lan], bgp: {communities: [no-export]}}"),
				replace("inner, pools: [lan", "inner, pools: [lan, public"), nil},
		},
		", and 1 would move to another node, which resets their connections unless the nftables rules are enabled": {
			{"another node with the same gateway", slices.Concat(gateway, adKey("nodeSelector: name=n1")), replace("=n1", "=n2"), nil},
		},
		", as far as checked": {
			{"the zone of a BareMetalHost", topLevel("nodes: {" + useMetal3 + ", inventory: [{name: n1, zone: a}]}"), replace(", zone: a", ""), nil},
			{"the addresses of a BareMetalHost", listedAddress("true"), dropAddress, nil},
		},
		"": {
			{"renamed advertisements", slices.Concat(gateway, adKey("linger: 5s"), routeKey("communities: [no-export]")), replace(", pools:", "2, pools:"), nil},
			{"a renamed peer and profile", append(peerKey("holdTime: 30s, bfdProfile: fast"), "bgp:\n", "bgp:\n  bfdProfiles: [{name: fast, detectMultiplier: 5}]\n"),
				replace("fast", "slow", "name: tor", "name: switch"), nil},
			{"explicit defaults", nil, slices.Concat(adKey("linger: 5m"), topLevel("membership: {port: 7956, quorum: off}")), nil},
			{"empty lists", nil, slices.Concat(routeKey("communities: []"), topLevel("nodes: {excludeAddresses: []}")), nil},
			{"reordered communities", routeKey("communities: ['1:1', '1:2']"), replace("1:1", "1:2", "1:2", "1:1"), nil},
			{"a new gateway at the end", gateway, replace("bgp:\n", unusedGateway+"bgp:\n"), nil},
			{"reordered advertisements", gateway, replace(public, "", "advertisements:\n", "advertisements:\n"+public), nil},
			{"an added pool", gateway, replace("pools:\n", "pools:\n- {name: more, addresses: [192.0.2.200/30]}\n", "[lan]", "[lan, more]"), nil},
			{"an added node in a rack", twoRacks, replace("name=n2", "name!=n1"), nil},
			{"addresses that no BareMetalHost replaces", listedAddress("false"), dropAddress, nil},
			{"addresses that stay", listedAddress("true"), replace("name: n1,", "name: n1, zone: a,"), nil},
			{"a first inventory", nil, withInventory(rackEntry), nil},
			{"an added label", inRack(rackEntry), replace("{rack: a", "{row: b, rack: a"), rack},
			{"a redundant entry", inRack("{name: n1, addresses: [192.0.2.11], labels: {rack: a}}, {selector: name=n1, labels: {rack: a}}"),
				replace("{name: n1, addresses: [192.0.2.11], labels: {rack: a}}, ", ""), rack},
			{"the entry of a deleted Node", withInventory("{name: n9, addresses: [192.0.2.19], decommissioned: true}"), replace("nodes:", "# nodes:"), nil},
			{"a label that the user has set", inRack("{name: n1, zone: a}"), replace("nodes:", "# nodes:"), rack},
			{"the entry of another provider's Node", inRack(rackEntry), replace("nodes:", "# nodes:"),
				all(rack, func(c *runningCluster) { c.nodes[0].Spec.ProviderID = "proxmox://n1" })},
			{"unused egress", slices.Concat(egress, topLevel("datapath: {egressExcept: [10.0.0.0/8]}")), append(noEgress, "datapath:", "# datapath:"), nil},
			{"egress that stays, without pods", egress, topLevel("clusterName: a"), all(sends, withoutPods)},
			{"egress that does not work", egress, noEgress, all(sends, func(c *runningCluster) { c.world.Services[0].Local = false })},
			{"a gateway of an unused family", gateway, replace(".254", ".254, '2001:db8::1'"), nil},
		},
	} {
		for _, e := range cases {
			got := e.run(t)
			falseWarning := want == "" && strings.Contains(got, "warning")
			if !strings.HasSuffix(got, unchanged+want+"\n") || falseWarning {
				t.Errorf("%s: want the last line to end with %q:\n%s", e.name, want, got)
			}
		}
	}
}
