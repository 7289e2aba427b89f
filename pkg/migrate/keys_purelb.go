package migrate

import "slices"

// purelbTables are the keys of PureLB: its custom resources, the values of its
// chart, and annotations of Services.
var purelbTables = []table{
	{"ServiceGroup", "ServiceGroup", slices.Concat([]key{
		{"spec.namespaces", "the namespaces whose Services get addresses of the group without asking", kept, "pools[].namespaces", "[web]", "namespaces: [web]"},
		{"spec.enforceNamespaces", "nobody else gets them, and they get no others", kept, "pools[].enforceNamespaces", "", ""},
		{"spec.namespaceDefault", "the group that is taken where several are for a namespace", kept, "pools[].autoAssign", "", ""},
	}, rangeKeys("spec.local"), []key{
		{"spec.local.skipIPv6DAD", "do not look for duplicates of IPv6 addresses", needless, "no address is configured on a link", "true", ""},
	}, rangeKeys("spec.remote"), []key{
		{"spec.netbox", "addresses from NetBox", lost, "addresses that NetBox gives out cannot be carried over: list them", "{url: x}", ""},
		{"spec.external", "addresses from another system", lost, "addresses that another system gives out cannot be carried over: list them", "{provider: x, announce: local}", ""},
		{"spec.epic, spec.acnodal, spec.ego", "addresses from Acnodal's gateway", lost, "addresses that the gateway gives out cannot be carried over", "{url: x}", ""},
	})},
	{"LBNodeAgent", "LBNodeAgent", []key{
		{"spec.nodeSelector", "the Nodes that these settings are for", kept, "advertisements[].nodeSelector", "{matchLabels: {rack: a}}", "nodeSelector: [rack=a]"},
		{"spec.local.localInterface, spec.local.localint", "the link that has the addresses: `default` for that of the default route, or a regular expression", kept, "advertisements[].layer2.interfaces; as globs, without it the link whose subnet holds the address", "^eth1$", "interfaces: [eth1]"},
		{"spec.local.interfaces", "links besides it", kept, "advertisements[].layer2.interfaces; not needed beside `default`", "", ""},
		{"spec.local.dummyInterface, spec.local.extlbint", "the link for addresses that routers are told of", needless, "no address is configured on a link", "kube-lb0", ""},
		{"spec.local.garpConfig, spec.local.sendgarp", "gratuitous announcements", needless, "they are always sent; advertisements[].layer2.gratuitousRefresh says how often they are repeated", "true", ""},
		{"spec.local.addressConfig", "how addresses are configured on links", needless, "no address is configured on a link", "{localInterface: {noPrefixRoute: true}}", ""},
		{"spec.local.addressGuard", "only the ports of Services are open on their addresses", lost, "packets to other ports reach the node: filter them there", "{mode: enforce}", ""},
	}},
	{"BGPConfiguration", "BGPConfiguration, of the GoBGP that comes with it", []key{
		{"spec.global.asn", "our AS number", kept, "bgp.localASN", "64999", "localASN: 64999"},
		{"spec.global.*", "other settings of the server", needless, "each node has a router ID of its own, and listens on no port", "x", ""},
		{"spec.neighbors[].config.neighborAddress", "the router's address", kept, "bgp.peers[].address", "198.51.100.77", "address: 198.51.100.77"},
		{"spec.neighbors[].config.neighborInterface", "the link with the router at its other end, instead of an address", kept, "bgp.peers[].interface", "", ""},
		{"spec.neighbors[].config.peerAsn", "the router's AS number", kept, "bgp.peers[].asn", "64999", "asn: 64999"},
		{"spec.neighbors[].config.localAsn", "our AS number on the session", kept, "bgp.peers[].localASN", "64999", "localASN: 64999"},
		{"spec.neighbors[].config.vrf", "the VRF of the session", kept, "bgp.peers[].vrf", "red", "vrf: red"},
		{"spec.neighbors[].config.authPassword, spec.neighbors[].config.authPasswordSecretRef", "the password, or the Secret that has it", kept, "bgp.peers[].passwordSecret", "", ""},
		{"spec.neighbors[].config.description", "a text for people", needless, "a comment does that", "x", ""},
		{"spec.neighbors[].config.peerGroup, spec.neighbors[].config.adminDown", "settings that are elsewhere, or off", lost, "write what the session has into bgp.peers", "x", ""},
		{"spec.neighbors[].ebgpMultihop.enabled, spec.neighbors[].ebgpMultihop.multihopTtl", "how many hops the router may be away", kept, "bgp.peers[].multihop", "", ""},
		{"spec.neighbors[].timers.config.holdTime", "the session ends after so many seconds without a sign of life", kept, "bgp.peers[].holdTime", "30", "holdTime: 30s"},
		{"spec.neighbors[].timers.config.keepaliveInterval", "seconds between signs of life", kept, "bgp.peers[].keepaliveTime", "5", "keepaliveTime: 5s"},
		{"spec.neighbors[].timers.config.connectRetry", "the pause between attempts to connect", kept, "bgp.peers[].connectTime", "7", "connectTime: 7s"},
		{"spec.neighbors[].transport.localAddress", "the address to connect from", kept, "bgp.peers[].sourceAddress", "198.51.100.9", "sourceAddress: 198.51.100.9"},
		{"spec.neighbors[].nodeSelector", "the Nodes that have the session", kept, "bgp.peers[].nodeSelector", "{matchLabels: {rack: a}}", "nodeSelector: [rack=a]"},
		{"spec.neighbors[].*, spec.neighbors[].transport.*", "other settings of the session", lost, "look what bgp.peers has for it", "{x: 1}", ""},
		{"spec.netlinkImport, spec.netlinkExport", "which routes of the node are told, and learnt", needless, "addresses of Services are told, and nothing is learnt", "{enabled: true}", ""},
		{"spec.*", "groups of routers, policies", lost, "look what bgp.peers and advertisements[].bgp have for it", "[{x: 1}]", ""},
	}},
	{"purelb values", "values of its Helm chart", []key{
		{"serviceGroup", "a ServiceGroup", kept, "the table above; if `create` is true", "", ""},
		{"lbnodeagent", "an LBNodeAgent", kept, "the table above", "", ""},
		{"defaultAnnouncer", "PureLB: also serve Services without a class", kept, "services.handleUnclassed", "", ""},
		{"*", "all others: how PureLB is installed", needless, "not what it does", "{x: 1}", ""},
	}},
	{"annotation", "annotations of Services", []key{
		{"purelb.io/addresses", "the addresses that it wants", kept, "understood", "192.0.2.1", ""},
		{"purelb.io/service-group", "the group that it wants an address of", kept, "understood", "lan", ""},
		{"purelb.io/allow-shared-ip", "the key under which it shares an address", kept, "understood", "k", ""},
		{"purelb.io/multi-pool", "an address of each range", lost, "a Service has one address of a family", `"true"`, ""},
		{"purelb.io/node-affinity", "announce from a node with an endpoint", lost, "externalTrafficPolicy: Local does that", "service-endpoints", ""},
		{"purelb.io/allow-local", "obey externalTrafficPolicy: Local", needless, "it is always obeyed", `"true"`, ""},
		{"purelb.io/skip-ipv6-dad, purelb.io/re-evaluate, purelb.io/allocated-by, purelb.io/allocated-from, purelb.io/pool-type, purelb.io/announcing*", "records of PureLB", needless, "a record", "x", ""},
	}},
}

// below returns the key of the same name in another place.
func (k key) below(way string) key {
	k.name = way + k.name
	return k
}

// rangeKeys are the keys of a group's addresses below local and remote.
func rangeKeys(below string) []key {
	aggregation := key{"aggregation", "the length of the route to it", needless, "no address is configured on a link", "/32", ""}
	if below == "spec.remote" {
		aggregation.fate, aggregation.value = lost, "/24"
		aggregation.here = "the length of a route to routers is a matter of an advertisement: bgp.aggregationLength"
	}
	var pools []key
	for _, in := range []string{"", "v4pool.", "v6pool.", "v4pools[].", "v6pools[]."} {
		value, gives := "192.0.2.9-192.0.2.11", "192.0.2.9-192.0.2.11"
		if in == "v6pool." || in == "v6pools[]." {
			value, gives = "2001:db8::9-2001:db8::b", "2001:db8::9-2001:db8::b"
		}
		pools = append(pools,
			key{below + "." + in + "pool", "a CIDR or a range", kept, "pools[].addresses", value, gives},
			key{below + "." + in + "subnet", "the network that all of it must be in", needless, "a group that breaks the rule is left out, as there", "", ""},
			aggregation.below(below+"."+in),
		)
	}
	return append(pools,
		key{below + ".multiPool", "an address of each range for every Service", lost, "a Service has one address of a family", "true", ""},
		key{below + ".balancePools", "take from the emptiest range", lost, "ranges of a pool are filled one after the other", "true", ""},
	)
}
