package migrate

import "slices"

// multiPool is the advice for replacing PureLB's multiPool option.
const multiPool = "Services keep their addresses; for new ones, name a pool per range and set ccm-baremetal.io/address-count: per-pool"

// purelbTables are the keys of PureLB: its custom resources, the values of its
// chart, and annotations of Services.
var purelbTables = []table{
	{"ServiceGroup", "ServiceGroup", slices.Concat([]key{
		{"spec.namespaces", kept, "pools[].namespaces", "[web]", "namespaces: [web]"},
		{"spec.enforceNamespaces", kept, "pools[].enforceNamespaces; `false` if unset", "", ""},
		{"spec.namespaceDefault", kept, "pools[].autoAssign", "", ""},
	}, rangeKeys("spec.local"), []key{
		{"spec.local.skipIPv6DAD", needless, "no address is configured on an interface", "true", ""},
	}, rangeKeys("spec.remote"), []key{
		{"spec.netbox", lost, "allocation by NetBox is not supported: list the addresses in a pool", "{url: x}", ""},
		{"spec.external", lost, "allocation by an external system is not supported: list the addresses in a pool", "{provider: x, announce: local}", ""},
		{"spec.epic, spec.acnodal, spec.ego", lost, "allocation by a gateway is not supported", "{url: x}", ""},
	})},
	{"LBNodeAgent", "LBNodeAgent", []key{
		{"spec.nodeSelector", kept, "advertisements[].nodeSelector", "{matchLabels: {rack: a}}", "nodeSelector: [rack=a]"},
		{"spec.local.localInterface, spec.local.localint", kept, "advertisements[].layer2.interfaces; as globs, and `default` becomes the interface in the address's subnet", "^eth1$", "interfaces: [eth1]"},
		{"spec.local.interfaces", kept, "advertisements[].layer2.interfaces; not needed with `default`", "", ""},
		{"spec.local.dummyInterface, spec.local.extlbint", needless, "no address is configured on an interface", "kube-lb0", ""},
		{"spec.local.garpConfig, spec.local.sendgarp", needless, "gratuitous ARP is always sent, see `gratuitousRefresh`", "true", ""},
		{"spec.local.addressConfig", needless, "no address is configured on an interface", "{localInterface: {noPrefixRoute: true}}", ""},
		{"spec.local.addressGuard", needless, closedPorts, "{mode: enforce}", ""},
	}},
	{"BGPConfiguration", "BGPConfiguration of the bundled GoBGP", []key{
		{"spec.global.asn", kept, "bgp.localASN", "64999", "localASN: 64999"},
		{"spec.global.*", needless, "each node derives its own router ID, and listens on no port", "x", ""},
		{"spec.neighbors[].config.neighborAddress", kept, "bgp.peers[].address", "198.51.100.77", "address: 198.51.100.77"},
		{"spec.neighbors[].config.neighborInterface", kept, "bgp.peers[].interface", "", ""},
		{"spec.neighbors[].config.peerAsn", kept, "bgp.peers[].asn", "64999", "asn: 64999"},
		{"spec.neighbors[].config.localAsn", kept, "bgp.peers[].localASN", "64999", "localASN: 64999"},
		{"spec.neighbors[].config.vrf", kept, "bgp.peers[].vrf; none for `default`", "red", "vrf: red"},
		{"spec.neighbors[].config.authPassword, spec.neighbors[].config.authPasswordSecretRef", kept, "bgp.peers[].passwordSecret", "", ""},
		{"spec.neighbors[].config.description", needless, "use a comment", "x", ""},
		{"spec.neighbors[].config.peerGroup, spec.neighbors[].config.adminDown", lost, "configure each session directly in bgp.peers", "x", ""},
		{"spec.neighbors[].ebgpMultihop.enabled, spec.neighbors[].ebgpMultihop.multihopTtl", kept, "bgp.peers[].multihop", "", ""},
		{"spec.neighbors[].timers.config.holdTime", kept, "bgp.peers[].holdTime", "30", "holdTime: 30s"},
		{"spec.neighbors[].timers.config.keepaliveInterval", kept, "bgp.peers[].keepaliveTime", "5", "keepaliveTime: 5s"},
		{"spec.neighbors[].timers.config.connectRetry", kept, "bgp.peers[].connectTime", "7", "connectTime: 7s"},
		{"spec.neighbors[].transport.localAddress", kept, "bgp.peers[].sourceAddress", "198.51.100.9", "sourceAddress: 198.51.100.9"},
		{"spec.neighbors[].nodeSelector", kept, "bgp.peers[].nodeSelector", "{matchLabels: {rack: a}}", "nodeSelector: [rack=a]"},
		{"spec.neighbors[].*, spec.neighbors[].transport.*", lost, "see bgp.peers", "{x: 1}", ""},
		{"spec.netlinkImport, spec.netlinkExport", needless, "only Services are advertised, and no route is imported", "{enabled: true}", ""},
		{"spec.*", lost, "see bgp.peers and advertisements[].bgp", "[{x: 1}]", ""},
	}},
	{"purelb values", "values of its Helm chart", []key{
		{"serviceGroup", kept, "the table above; if `create` is true", "", ""},
		{"lbnodeagent", kept, "the table above", "", ""},
		{"defaultAnnouncer", kept, "services.handleUnclassed", "", ""},
		{"*", needless, "installation settings", "{x: 1}", ""},
	}},
	{"annotation", "Service annotations", []key{
		{"purelb.io/addresses", kept, "understood", "192.0.2.1", ""},
		{"purelb.io/service-group", kept, "understood", "lan", ""},
		{"purelb.io/allow-shared-ip", kept, "understood", "k", ""},
		{"purelb.io/multi-pool", lost, multiPool, `"true"`, ""},
		{"purelb.io/node-affinity", lost, "use externalTrafficPolicy: Local", "service-endpoints", ""},
		{"purelb.io/allow-local", needless, "`externalTrafficPolicy: Local` always applies", `"true"`, ""},
		{"purelb.io/skip-ipv6-dad, purelb.io/re-evaluate, purelb.io/allocated-by, purelb.io/allocated-from, purelb.io/pool-type, purelb.io/announcing*", needless, "the product's internal bookkeeping", "x", ""},
	}},
}

// below returns a copy of k with the given prefix prepended to its name.
func (k key) below(prefix string) key {
	k.name = prefix + k.name
	return k
}

// rangeKeys returns the key table entries for a PureLB ServiceGroup's address ranges. below is
// "spec.local" or "spec.remote".
func rangeKeys(below string) []key {
	aggregation := key{"aggregation", needless, "no address is configured on an interface", "/32", ""}
	if below == "spec.remote" {
		aggregation.fate, aggregation.value = lost, "/24"
		aggregation.detail = "use advertisements[].bgp.aggregationLength"
	}
	var pools []key
	for _, in := range []string{"", "v4pool.", "v6pool.", "v4pools[].", "v6pools[]."} {
		value, gives := "192.0.2.9-192.0.2.11", "192.0.2.9-192.0.2.11"
		if in == "v6pool." || in == "v6pools[]." {
			value, gives = "2001:db8::9-2001:db8::b", "2001:db8::9-2001:db8::b"
		}
		pools = append(pools,
			key{below + "." + in + "pool", kept, "pools[].addresses", value, gives},
			key{below + "." + in + "subnet", needless, "a group outside its subnet is dropped, as in PureLB", "", ""},
			aggregation.below(below+"."+in),
		)
	}
	return append(pools,
		key{below + ".multiPool", lost, multiPool, "true", ""},
		key{below + ".balancePools", lost, "ranges of a pool are filled one after the other", "true", ""},
	)
}
