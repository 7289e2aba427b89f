package migrate

import "slices"

// selectNodes is the advice for speakers that run only on some nodes.
const selectNodes = "use advertisements[].nodeSelector, or the chart's announcer.nodeSelector"

const exampleAffinity = "{requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: edge, operator: Exists}]}]}}"

// metallbTables are the keys of MetalLB: its custom resources, its ConfigMap up
// to 0.12, the values of its chart, and annotations of Services.
var metallbTables = []table{
	{"IPAddressPool", "IPAddressPool", slices.Concat(poolKeys, []key{
		{"spec.serviceAllocation.priority", kept, "pools[].priority; renumbered, because ccm-baremetal tries the highest priority first", "5", "priority: 20"},
		{"spec.serviceAllocation.namespaces", kept, "pools[].namespaces; with `enforceNamespaces: true`", "[web]", "namespaces: [web]"},
		{"spec.serviceAllocation.namespaceSelectors", kept, "pools[].namespaceSelector; with `enforceNamespaces: true`", "[{matchLabels: {tier: web}}]", "namespaceSelector: [tier=web]"},
		{"spec.serviceAllocation.serviceSelectors", kept, "pools[].serviceSelector; reported as lost, because explicit requests bypass it", "[{matchLabels: {tier: web}}]", "serviceSelector: [tier=web]"},
	})},
	{"AddressPool", "AddressPool, up to 0.13", slices.Concat(poolKeys, []key{
		{"spec.protocol", kept, "advertisements[]", "bgp", "bgp: {}"},
		{"spec.bgpAdvertisements[].aggregationLength", kept, "advertisements[].bgp.aggregationLength", "30", "aggregationLength: 30"},
		{"spec.bgpAdvertisements[].aggregationLengthV6", kept, "advertisements[].bgp.aggregationLengthV6", "126", "aggregationLengthV6: 126"},
		{"spec.bgpAdvertisements[].localPref", kept, "advertisements[].bgp.localPref", "200", "localPref: 200"},
		{"spec.bgpAdvertisements[].communities", kept, "advertisements[].bgp.communities", `["64500:1"]`, "communities: [\"64500:1\"]"},
	})},
	{"L2Advertisement", "L2Advertisement", slices.Concat(advertisementKeys, []key{
		{"spec.interfaces", kept, "advertisements[].layer2.interfaces; the default is the interface in the address's subnet, not all interfaces", "[eth1]", "interfaces: [eth1]"},
		{"spec.preferredNodeSelectors", kept, "advertisements[].layer2.prefer", "[{weight: 5, preference: {matchLabels: {rack: a}}}]", "nodeSelector: rack=a"},
		{"spec.enableL2Lease", needless, "the announcers agree on one owner", "true", ""},
	})},
	{"BGPAdvertisement", "BGPAdvertisement", slices.Concat(advertisementKeys, []key{
		{"spec.peers", kept, "advertisements[].bgp.peers", "[tor]", "peers: [tor]"},
		{"spec.communities", kept, "advertisements[].bgp.communities", `["64500:1"]`, "communities: [\"64500:1\"]"},
		{"spec.localPref", kept, "advertisements[].bgp.localPref", "200", "localPref: 200"},
		{"spec.aggregationLength", kept, "advertisements[].bgp.aggregationLength; lost if a route would exceed the pool", "30", "aggregationLength: 30"},
		{"spec.aggregationLengthV6", kept, "advertisements[].bgp.aggregationLengthV6", "126", "aggregationLengthV6: 126"},
		{"spec.asPathPrepend", kept, "advertisements[].bgp.asPathPrepend; up to 10, and not with frr-k8s", "2", "asPathPrepend: 2"},
	})},
	{"BGPPeer", "BGPPeer", []key{
		{"spec.myASN", kept, "bgp.localASN", "64999", "localASN: 64999"},
		{"spec.peerASN", kept, "bgp.peers[].asn", "64999", "asn: 64999"},
		{"spec.dynamicASN", kept, "bgp.peers[].asn", "internal", "asn: internal"},
		{"spec.localASN", kept, "bgp.peers[].localASN; lost in frr-k8s mode, which ignores it up to 0.16", "64999", "localASN: 64999"},
		{"spec.peerAddress", kept, "bgp.peers[].address", "198.51.100.77", "address: 198.51.100.77"},
		{"spec.interface", kept, "bgp.peers[].interface", "eth1", "interface: eth1"},
		{"spec.sourceAddress", kept, "bgp.peers[].sourceAddress; lost in frr-k8s mode, which ignores it up to 0.16", "198.51.100.9", "sourceAddress: 198.51.100.9"},
		{"spec.peerPort", kept, "bgp.peers[].port", "1179", "port: 1179"},
		{"spec.holdTime", kept, "bgp.peers[].holdTime", "30s", "holdTime: 30s"},
		{"spec.keepaliveTime", kept, "bgp.peers[].keepaliveTime", "5s", "keepaliveTime: 5s"},
		{"spec.connectTime", kept, "bgp.peers[].connectTime", "7s", "connectTime: 7s"},
		{"spec.routerID", kept, "bgp.peers[].routerID", "10.0.0.1", "routerID: 10.0.0.1"},
		{"spec.nodeSelectors", kept, "bgp.peers[].nodeSelector", "[{matchLabels: {rack: a}}]", "nodeSelector: [rack=a]"},
		{"spec.password", kept, "bgp.peers[].passwordSecret; create the Secret that the report names", "example", "passwordSecret: bgp-tor"},
		{"spec.passwordSecret.name", kept, "bgp.peers[].passwordSecret; copy the Secret", "tor-password", "passwordSecret: tor-password"},
		{"spec.passwordSecret.namespace", needless, "the Secret must be in the BGP backend's namespace", "metallb-system", ""},
		{"spec.bfdProfile", kept, "bgp.peers[].bfdProfile", "fast", "bfdProfile: fast"},
		{"spec.enableGracefulRestart", kept, "bgp.peers[].gracefulRestart; 120s, and `disableGracefulRestart` for false", "true", "gracefulRestart: 120s"},
		{"spec.ebgpMultiHop", kept, "bgp.peers[].multihop; 254", "true", "multihop: 254"},
		{"spec.vrf", kept, "bgp.peers[].vrf; none for `default`", "red", "vrf: red"},
		{"spec.dualStackAddressFamily", kept, "bgp.peers[].families", "true", "families: [IPv4, IPv6]"},
		{"spec.disableMP", kept, "bgp.peers[].families; without it, releases before 0.15 with FRR send both families", "", ""},
	}},
	{"BFDProfile", "BFDProfile", []key{
		{"spec.receiveInterval", kept, "bgp.bfdProfiles[].receiveInterval", "100", "receiveInterval: 100ms"},
		{"spec.transmitInterval", kept, "bgp.bfdProfiles[].transmitInterval", "100", "transmitInterval: 100ms"},
		{"spec.detectMultiplier", kept, "bgp.bfdProfiles[].detectMultiplier", "5", "detectMultiplier: 5"},
		{"spec.echoMode", kept, "bgp.bfdProfiles[].echoMode; dropped for IPv6 and multihop, where it has no effect", "true", "echoMode: true"},
		{"spec.echoInterval", kept, "bgp.bfdProfiles[].echoInterval", "70", "echoInterval: 70ms"},
		{"spec.passiveMode", kept, "bgp.bfdProfiles[].passiveMode", "true", "passiveMode: true"},
		{"spec.minimumTtl", kept, "bgp.bfdProfiles[].minimumTTL", "250", "minimumTTL: 250"},
	}},
	{"Community", "Community", []key{
		{"spec.communities[].name, spec.communities[].value", kept, "advertisements[].bgp.communities; as numbers", "", ""},
	}},
	{"config", "ConfigMap `config`, up to 0.12, and `configInline` of the chart", []key{
		{"address-pools[].name", kept, "pools[].name", "web", "name: web"},
		{"address-pools[].protocol", kept, "advertisements[]", "bgp", "bgp: {}"},
		{"address-pools[].addresses", kept, "pools[].addresses", "[192.0.2.8/30]", "addresses: [192.0.2.8/30]"},
		{"address-pools[].cidr", kept, "pools[].addresses", "[192.0.2.128/30]", "192.0.2.128/30"},
		{"address-pools[].auto-assign", kept, "pools[].autoAssign", "false", "autoAssign: false"},
		{"address-pools[].avoid-buggy-ips", kept, "pools[].avoidBuggyIPs", "true", "avoidBuggyIPs: true"},
		{"address-pools[].bgp-advertisements[].aggregation-length", kept, "advertisements[].bgp.aggregationLength", "30", "aggregationLength: 30"},
		{"address-pools[].bgp-advertisements[].aggregation-length-v6", kept, "advertisements[].bgp.aggregationLengthV6", "126", "aggregationLengthV6: 126"},
		{"address-pools[].bgp-advertisements[].localpref", kept, "advertisements[].bgp.localPref", "200", "localPref: 200"},
		{"address-pools[].bgp-advertisements[].communities", kept, "advertisements[].bgp.communities", `["64500:1"]`, "communities: [\"64500:1\"]"},
		{"bgp-communities.*", kept, "advertisements[].bgp.communities; as numbers", "", ""},
		{"peers[].my-asn", kept, "bgp.localASN", "64999", "localASN: 64999"},
		{"peers[].peer-asn", kept, "bgp.peers[].asn", "64999", "asn: 64999"},
		{"peers[].peer-address", kept, "bgp.peers[].address", "198.51.100.77", "address: 198.51.100.77"},
		{"peers[].peer-port", kept, "bgp.peers[].port", "1179", "port: 1179"},
		{"peers[].source-address", kept, "bgp.peers[].sourceAddress", "198.51.100.9", "sourceAddress: 198.51.100.9"},
		{"peers[].router-id", kept, "bgp.peers[].routerID", "10.0.0.1", "routerID: 10.0.0.1"},
		{"peers[].hold-time", kept, "bgp.peers[].holdTime", "30s", "holdTime: 30s"},
		{"peers[].keepalive-time", kept, "bgp.peers[].keepaliveTime", "5s", "keepaliveTime: 5s"},
		{"peers[].ebgp-multihop", kept, "bgp.peers[].multihop; 254", "true", "multihop: 254"},
		{"peers[].password", kept, "bgp.peers[].passwordSecret; create the Secret that the report names", "example", "passwordSecret: bgp-peer-1"},
		{"peers[].node-selectors", kept, "bgp.peers[].nodeSelector", "[{match-labels: {rack: a}}]", "nodeSelector: [rack=a]"},
		{"peers[].bfd-profile", kept, "bgp.peers[].bfdProfile", "fast", "bfdProfile: fast"},
		{"bfd-profiles[].name", kept, "bgp.bfdProfiles[].name", "slow", "name: slow"},
		{"bfd-profiles[].receive-interval", kept, "bgp.bfdProfiles[].receiveInterval", "100", "receiveInterval: 100ms"},
		{"bfd-profiles[].transmit-interval", kept, "bgp.bfdProfiles[].transmitInterval", "100", "transmitInterval: 100ms"},
		{"bfd-profiles[].detect-multiplier", kept, "bgp.bfdProfiles[].detectMultiplier", "5", "detectMultiplier: 5"},
		{"bfd-profiles[].echo-mode", kept, "bgp.bfdProfiles[].echoMode", "true", "echoMode: true"},
		{"bfd-profiles[].echo-interval", kept, "bgp.bfdProfiles[].echoInterval", "70", "echoInterval: 70ms"},
		{"bfd-profiles[].passive-mode", kept, "bgp.bfdProfiles[].passiveMode", "true", "passiveMode: true"},
		{"bfd-profiles[].minimum-ttl", kept, "bgp.bfdProfiles[].minimumTTL", "250", "minimumTTL: 250"},
	}},
	{"values", "values of its Helm chart", []key{
		{"configInline", kept, "the table above", "{address-pools: [{name: inline, protocol: layer2, addresses: [192.0.2.128/30]}]}", "name: inline"},
		{"existingConfigMap", lost, "the configuration is in that ConfigMap: import it too", "metallb-config", ""},
		{"arpAddresses", kept, "pools[].addresses", "192.0.2.128/30", "192.0.2.128/30"},
		{"loadBalancerClass", kept, "services.loadBalancerClass", "example.com/metal", "loadBalancerClass: example.com/metal"},
		{"speaker.ignoreExcludeLB", kept, "excludeLabel", "true", "excludeLabel: ignore"},
		{"speaker.nodeSelector", lost, selectNodes, "{edge: a}", ""},
		{"speaker.affinity.nodeAffinity", lost, selectNodes, exampleAffinity, ""},
		{"speaker.nodeAffinityPreset", lost, selectNodes, "{type: hard, key: edge, values: [a]}", ""},
		{"speaker.frr.enabled, frrk8s.enabled, frrk8s.external", kept, "bgp.backend; only if `embedded` is not enough", "", ""},
		{"USER-SUPPLIED VALUES, COMPUTED VALUES", needless, "headings of `helm get values`", "", ""},
		{"*", needless, "installation settings", "{x: 1}", ""},
	}},
	{"speaker", "DaemonSet of its speakers", []key{
		{"--lb-class", kept, "services.loadBalancerClass", "example.com/metal", "loadBalancerClass: example.com/metal"},
		{"--ignore-exclude-lb", kept, "excludeLabel", "true", "excludeLabel: ignore"},
		{"METALLB_BGP_TYPE", kept, "bgp.backend; only if `embedded` is not enough", "", ""},
		{"nodeSelector", lost, selectNodes, "{edge: a}", ""},
		{"affinity.nodeAffinity", lost, selectNodes, exampleAffinity, ""},
	}},
	{"annotation", "Service annotations", []key{
		{"metallb.io/loadBalancerIPs, metallb.universe.tf/loadBalancerIPs", kept, "understood", "192.0.2.1", ""},
		{"metallb.io/address-pool, metallb.universe.tf/address-pool", kept, "understood", "lan", ""},
		{"metallb.io/allow-shared-ip, metallb.universe.tf/allow-shared-ip", kept, "understood", "k", ""},
		{"metallb.io/ip-allocated-from-pool, metallb.universe.tf/ip-allocated-from-pool", needless, "the product's internal bookkeeping", "lan", ""},
	}},
}

// poolKeys are the keys that both kinds of pools have.
var poolKeys = []key{
	{"spec.addresses", kept, "pools[].addresses", "[192.0.2.8/30]", "addresses: [192.0.2.8/30]"},
	{"spec.autoAssign", kept, "pools[].autoAssign", "false", "autoAssign: false"},
	{"spec.avoidBuggyIPs", kept, "pools[].avoidBuggyIPs", "true", "avoidBuggyIPs: true"},
}

// advertisementKeys are the keys that both kinds of advertisements have.
var advertisementKeys = []key{
	{"spec.ipAddressPools", kept, "advertisements[].pools", "[lan]", "pools: [lan]"},
	{"spec.ipAddressPoolSelectors", kept, "advertisements[].pools; by name", "[{matchLabels: {net: lan}}]", "pools: [lan]"},
	{"spec.nodeSelectors", kept, "advertisements[].nodeSelector", "[{matchLabels: {rack: a}}]", "nodeSelector: [rack=a]"},
	{"spec.serviceSelectors", kept, "advertisements[].serviceSelector", "[{matchLabels: {tier: web}}]", "serviceSelector: [tier=web]"},
}
