package inspect

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

type schemaNode struct {
	Properties map[string]schemaNode
	Items      *schemaNode
}

// leaves returns the paths of the keys below path that contain no further keys.
func (n schemaNode) leaves(path string) (out []string) {
	if n.Items != nil && n.Items.Properties != nil {
		return n.Items.leaves(path + "[]")
	}
	if n.Properties == nil {
		return []string{strings.TrimPrefix(path, ".")}
	}
	for name, child := range n.Properties {
		out = append(out, child.leaves(path+"."+name)...)
	}
	return out
}

func TestPreviewAccountsForEveryKey(t *testing.T) {
	var schema schemaNode
	if err := json.Unmarshal(config.Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	paths := slices.Sorted(slices.Values(schema.leaves("")))
	if diff := cmp.Diff(paths, slices.Sorted(maps.Keys(preview.Keys))); diff != "" {
		t.Fatalf("-schema +preview.Keys\n%s", diff)
	}
	edits := editsByKey()
	for _, path := range paths {
		if path == "apiVersion" || path == "kind" { // each has only one valid value
			continue
		}
		e, found := edits[path]
		if !found {
			t.Errorf("%s has no edit in editsByKey", path)
			continue
		}
		e.name = path
		out := e.run(t)
		lines := strings.Split(strings.TrimSpace(out), "\n")
		result, named, _ := strings.Cut(lines[len(lines)-1], "; not checked: ")
		var ok bool
		switch preview.Keys[path].State {
		case preview.Evaluated:
			ok = !strings.HasSuffix(result, " 0 would change") && named == ""
		case preview.Harmless:
			ok = result == unchanged && named == ""
		case preview.NotChecked:
			want := strings.Replace(path, "bgp.communityAliases", "advertisements[].bgp.communities", 1)
			ok = slices.Contains(strings.Split(named, ", "), want)
		}
		if !ok {
			t.Errorf("the preview contradicts the row of %s:\n%s", path, out)
		}
	}
}

func TestPreviewNamesUncheckedKeysInJSON(t *testing.T) {
	c := newRunningCluster(t, twoProtocols)
	forbidAnnouncers(c)
	out, _ := c.preview(t, twoProtocols+"synCheck: off\nmembership: {quorum: majority}\n", "-o", "json")
	const want = `"notChecked": "the nodes' announcers, interfaces and BGP sessions, because you have no permission to query the announcers; membership.quorum; synCheck"`
	if !strings.Contains(out, want) {
		t.Errorf("want %s in\n%s", want, out)
	}
}

func TestPreviewNamesNoKeyIfTheDefaultAdvertisementIsWrittenOut(t *testing.T) {
	const pools = "pools: [{addresses: [192.0.2.100/30]}]\n"
	c := newRunningCluster(t, pools)
	c.addService("web", "192.0.2.100")
	out, _ := c.preview(t, pools+"advertisements: [{name: lan, layer2: {}}]\nbgp: {}\nnodes: {}\nmembership: {}\ndatapath: {}\n")
	if !strings.HasSuffix(out, "0 would change\n") {
		t.Error(out)
	}
}

func (c *runningCluster) SubnetReports(context.Context) map[string][]subnet.Subnet {
	out := map[string][]subnet.Subnet{}
	for _, m := range c.world.Members {
		for _, l := range m.Links {
			out[m.Name] = append(out[m.Name], subnet.Subnet{Interface: l.Name, Prefix: l.Prefixes[0], Preferred: true})
		}
	}
	return out
}

// editsByKey returns an edit of each key. For an evaluated key, the edit affects an IP in use.
func editsByKey() map[string]editCase {
	reassign := poolKey("onMismatch: reassign")
	inLAN := func(key string) []string { return replace("reassign", "reassign, "+key) }
	byHostParts := func(keys string) editCase {
		return editCase{setup: reassign, edit: replace("addresses: [192.0.2.100/30]", "hostParts: [0.0.0.100-0.0.0.103], "+keys)}
	}
	reserving := func(entry string) []string { return poolKey("onMismatch: reassign, reservations: [" + entry + "]") }
	topology := func(key, label string) editCase {
		return editCase{setup: slices.Concat(adKey("nodeSelector: "+label+"=a"), withInventory("{name: n1, "+key+": a}")),
			edit: replace(key+": a", key+": b"), state: labelN1(label)}
	}
	inBGP := func(key string) []string { return replace("bgp:\n", "bgp:\n  "+key+"\n") }
	section := func(name string) func(string) []string {
		return func(key string) []string { return topLevel(name + ": {" + key + "}") }
	}
	requestPools := func(c *runningCluster) {
		c.services[0].Annotations = map[string]string{lbrequest.AnnotationPool: "lan,public"}
	}

	edits := map[string]editCase{
		"placement":     {edit: topLevel("placement: hash")},
		"drainOnCordon": {edit: topLevel("drainOnCordon: true"), state: func(c *runningCluster) { c.world.Nodes[0].Cordoned = true }},
		"excludeLabel":  {setup: topLevel("excludeLabel: ignore"), edit: replace("ignore", "honour"), state: labelN1(config.LabelExclude)},

		"services.loadBalancerClass": {edit: topLevel("services: {loadBalancerClass: example.org/lb}"),
			state: func(c *runningCluster) {
				c.services[0].Spec.LoadBalancerClass = &c.world.Config.Services.LoadBalancerClass
			}},
		"services.compatibility": {setup: poolKey("egress: true"), edit: topLevel("services: {compatibility: []}"), state: egressBy(config.KubeVIPEgress)},

		"pools[].name":             {edit: replace("lan, addr", "public, addr", "public, addr", "lan, addr")},
		"pools[].addresses":        {setup: allowMassChange, edit: shrinkLAN},
		"pools[].hostParts":        {setup: reassign, edit: replace("addresses: [192.0.2.100/30]", "hostParts: [0.0.0.101]")},
		"pools[].subnet.interface": byHostParts("subnet: {interface: vlan20}"),
		"pools[].subnet.within":    byHostParts("subnet: {within: [203.0.113.0/24]}"),
		"pools[].avoidBuggyIPs": {setup: replace("0.0/30]", "0.0/30], onMismatch: reassign"), edit: inLAN("avoidBuggyIPs: true"),
			state: func(c *runningCluster) { c.addService("zero", "198.51.100.0") }},
		"pools[].enforceNamespaces":        {setup: poolKey("onMismatch: reassign, namespaces: [web]"), edit: inLAN("enforceNamespaces: true"), state: requestPools},
		"pools[].reservations[].service":   {setup: reserving("{service: shop/web, addresses: [192.0.2.100]}"), edit: replace("shop/web", "shop/db")},
		"pools[].reservations[].addresses": {setup: reserving("{service: shop/db, addresses: [192.0.2.101]}"), edit: replace(".101", ".100")},
		"pools[].reservations[].hostParts": byHostParts("reservations: [{service: shop/db, hostParts: [0.0.0.100]}]"),
		"pools[].onMismatch":               {setup: poolKey("state: disabled"), edit: replace("disabled", "disabled, onMismatch: reassign")},
		"pools[].egress":                   {setup: poolKey("egress: true"), edit: replace("true", "false"), state: egressBy(config.AnnotationEgress)},
		"pools[].announcedByOthers":        {edit: append(poolKey("announcedByOthers: true"), "- {name: lan, pools", "# ")},

		"advertisements[].name":                         {edit: replace("lan, pools", "office, pools")},
		"advertisements[].pools":                        {edit: replace("[lan]", "[public]")},
		"advertisements[].layer2.prefer[].nodeSelector": {edit: layer2Key("prefer: [{nodeSelector: name=n2}]")},
		"advertisements[].layer2.prefer[].weight":       {setup: layer2Key("prefer: [{nodeSelector: name=n1}, {nodeSelector: name=n2}]"), edit: replace("=n2", "=n2, weight: 2")},
		"advertisements[].bgp.peers":                    {setup: addPeer(downPeer), edit: routeKey("peers: [down]")},

		"bgp.localASN":           {edit: replace("64500", "64600")},
		"bgp.communityAliases":   {setup: slices.Concat(inBGP("communityAliases: {blue: '1:1'}"), routeKey("communities: [blue]")), edit: replace("1:1", "1:2")},
		"bgp.peers[].name":       {edit: replace("name: tor", "name: switch")},
		"bgp.peers[].address":    {edit: replace("192.0.2.1,", "192.0.2.2,")},
		"bgp.peers[].interface":  {setup: append(useBackend("frr"), "address: 192.0.2.1,", "interface: eth0,"), edit: replace("eth0", "vlan20")},
		"bgp.peers[].asn":        {edit: wrongASN},
		"bgp.peers[].multihop":   {setup: peerKey("multihop: 3"), edit: replace("multihop: 3", "multihop: 2")},
		"bgp.peers[].bfdProfile": {setup: useBFD, edit: replace(" bfdProfile: fast,", "")},
		"bgp.bfdProfiles[].name": {setup: useBFD, edit: replace("fast", "quick")},

		"nodes.source":                   {edit: section("nodes")(useMetal3)},
		"nodes.metal3.namespace":         {setup: section("nodes")(useMetal3), edit: replace("hosts", "other")},
		"nodes.inventory[].name":         {setup: inRack(rackEntry), edit: replace("n1", "m1"), state: labelN1("rack")},
		"nodes.inventory[].selector":     {setup: inRack("{selector: name=n1, labels: {rack: a}}"), edit: replace("n1", "m1"), state: labelN1("rack")},
		"nodes.inventory[].labels":       {setup: inRack(rackEntry), edit: replace("rack: a", "rack: b"), state: labelN1("rack")},
		"nodes.inventory[].zone":         topology("zone", v1.LabelTopologyZone),
		"nodes.inventory[].region":       topology("region", v1.LabelTopologyRegion),
		"nodes.inventory[].instanceType": topology("instanceType", v1.LabelInstanceTypeStable),
	}

	// add adds an edit of base for each setting, which insert puts into its section.
	add := func(prefix string, base editCase, insert func(string) []string, settings ...string) {
		for _, setting := range settings {
			key, _, _ := strings.Cut(setting, ":")
			base.edit = insert(setting)
			edits[prefix+key] = base
		}
	}
	after := func(text string) func(string) []string {
		return func(key string) []string { return replace(text, text+", "+key) }
	}
	var plain editCase
	add("", plain, topLevel, "clusterName: a", "dataPathCheck: off", "synCheck: off")
	add("services.", plain, section("services"), "handleUnclassed: false", "allowMassChange: true", "reassignInterval: 0s")
	add("pools[].", editCase{setup: reassign}, inLAN, "exclude: [192.0.2.100]", "state: disabled", "namespaces: [web]", "namespaceSelector: a=b",
		"serviceSelector: a=b", "priority: -1", "autoAssign: false", "order: highest", "maxPerNamespace: 1")
	add("advertisements[].", plain, adKey, "serviceSelector: a=b", "nodeSelector: a=b", "linger: 0s")
	add("advertisements[].layer2.", plain, layer2Key, "interfaces: [vlan20]", "gateways: [192.0.2.9]", "gratuitousRefresh: 5s", "conflictDetection: refuse")
	add("advertisements[].bgp.", editCase{setup: replace("64501", "64500")}, routeKey, "localPref: 0")
	add("advertisements[].bgp.", plain, routeKey, "communities: [no-advertise]", "asPathPrepend: 3", "aggregationLength: 30", "aggregationLengthV6: 120")
	add("bgp.", plain, inBGP, "backend: frr", "routerID: 10.0.0.1", "leavePause: 0s")
	add("bgp.peers[].", plain, peerKey, "port: 197", "localASN: 64600", "sourceAddress: 192.0.2.99", "ttlSecurity: 1", "passwordSecret: tor",
		"families: [IPv6]", "nodeSelector: a=b", "routerID: 10.0.0.1", "holdTime: 3s", "gracefulRestart: 1s", "disableGracefulRestart: true")
	add("bgp.peers[].", editCase{setup: useBackend("frr")}, peerKey, "vrf: red", "passive: true", "keepaliveTime: 1s")
	add("bgp.peers[].", editCase{setup: useBackend("frr-k8s")}, peerKey, "connectTime: 5s")
	add("bgp.bfdProfiles[].", editCase{setup: append(replace("  localASN", "  backend: frr\n  localASN"), useBFD...)}, after("name: fast"),
		"receiveInterval: 10ms", "transmitInterval: 10ms", "detectMultiplier: 2", "echoMode: true", "echoInterval: 10ms", "passiveMode: true", "minimumTTL: 1")
	add("membership.", plain, section("membership"), "port: 8000", "advertise: 192.0.2.0/24", "detection: rapid", "settle: 0s", "standIn: 0s", "quorum: majority")
	add("datapath.", editCase{state: egressBy(config.AnnotationEgress)}, section("datapath"),
		"markBit: 14", "avoidDeadNodes: false", "egressExcept: [10.0.0.0/8]", "egressInterfaces: [eth1]")
	add("nodes.", plain, section("nodes"), "excludeAddresses: [192.0.2.11]", "internalCIDRs: [10.0.0.0/8]", "externalCIDRs: [10.0.0.0/8]", "initializeForeign: true",
		"deleteGone: true", "goneAfter: 10s", "goneSightings: 2", "offAfter: 5s", "deadAfter: 0s", "markPodsOf: ownServices")
	add("nodes.inventory[].", editCase{setup: withInventory("{name: n1}")}, after("name: n1"), "providerID: 'baremetal://a'", "addresses: [192.0.2.21]", "decommissioned: true")
	add("nodes.metal3.", editCase{setup: section("nodes")(useMetal3)}, after("hosts"), "kubeconfigSecret: a", "zoneLabel: a", "regionLabel: a", "instanceTypeLabel: a",
		"labels: [a]", "hostAddresses: true", "matchHostNames: true", "initializeWithoutHost: false", "onMissingHost: delete")
	return edits
}
