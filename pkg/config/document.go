package config

import (
	"fmt"
	"math"
	"path"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// documentDoc is the whole configuration as decoded, before the checks that span several keys.
type documentDoc struct {
	clusterName    string
	services       Services
	pools          []placed[poolDoc]
	advertisements []placed[advertisementDoc]
	bgp            bgpDoc
	membership     Membership
	placement      Placement
	drainOnCordon  bool
	excludeLabel   ExcludeLabel
	dataPathCheck  DataPathCheck
	synCheck       DataPathCheck
	datapath       datapathDoc
	nodes          nodesDoc
}

// poolDoc is a pool as decoded, before assemble completes it.
type poolDoc struct {
	Pool
	name         placed[string]
	addresses    itemList
	hostParts    itemList
	subnet       placed[subnetDoc]
	exclude      itemList
	reservations []placed[reservationDoc]
}

type reservationDoc struct {
	service   string
	addresses itemList
	hostParts itemList
}

// advertisementDoc is an advertisement as decoded, before assemble completes it.
type advertisementDoc struct {
	Advertisement
	name   placed[string]
	pools  []placed[string]
	layer2 placed[*Layer2]
	bgp    placed[*bgpAdvertisementDoc]
}

// documentShape describes the whole configuration. To add a key, add an entry here and a struct
// field to decode it into.
var documentShape = object(
	"a mapping with apiVersion, kind and pools", "{apiVersion: "+APIVersion+", kind: "+Kind+", pools: [{addresses: [192.0.2.100-192.0.2.150]}]}",
	func() documentDoc {
		return documentDoc{
			services:      defaultServices(),
			bgp:           defaultBGP(),
			membership:    defaultMembership(),
			placement:     PlaceSpread,
			excludeLabel:  HonourLabel,
			dataPathCheck: DataPathAuto,
			synCheck:      DataPathAuto,
			datapath:      defaultDatapath(),
			nodes:         defaultNodes(),
		}
	},
	required(checked[documentDoc]("apiVersion", exactly(APIVersion),
		"The version of the configuration format.")),
	required(checked[documentDoc]("kind", exactly(Kind),
		"Identifies the file as a configuration.")),
	field("clusterName", clusterName(), func(d *documentDoc) *string { return &d.clusterName },
		"Has no effect. It is accepted so that existing configurations stay valid."),
	field("services", servicesShape, func(d *documentDoc) *Services { return &d.services },
		"Which Services ccm-baremetal manages."),
	required(field("pools", list("a list of pools", "[{addresses: [192.0.2.100-192.0.2.150]}]", withPlace(poolShape),
		listRules{empty: "without a pool no Service can get an address"}),
		func(d *documentDoc) *[]placed[poolDoc] { return &d.pools },
		"The pools from which Service IPs are allocated.")),
	field("advertisements", list("a list of advertisements", "[{name: lan, pools: [public], layer2: {}}]", withPlace(advertisementShape),
		listRules{empty: "remove the key to announce every pool from every eligible node", maxItems: MaxAdvertisements}),
		func(d *documentDoc) *[]placed[advertisementDoc] { return &d.advertisements },
		"Which nodes announce which pools, and how. All matching advertisements apply. Default: all pools, by layer 2, from all eligible nodes."),
	field("bgp", bgpShape, func(d *documentDoc) *bgpDoc { return &d.bgp },
		"BGP peers and settings. Only advertisements with `bgp` use them."),
	field("membership", membershipShape, func(d *documentDoc) *Membership { return &d.membership },
		"Gossip and failure detection among the announcers."),
	field("placement", oneOf(PlaceSpread, PlaceByHash), func(d *documentDoc) *Placement { return &d.placement },
		"`spread` gives each layer 2 address a home (an assigned node) on the node with the fewest addresses. `hash` chooses by a hash of node and address, so a returning node takes its addresses back."),
	field("drainOnCordon", boolean(), func(d *documentDoc) *bool { return &d.drainOnCordon },
		"Move addresses off a cordoned Node. Useful with kured and Cluster API. With BGP, the Node remains a last resort: unlike after `kubectl baremetal drain`, it can advertise again, which can reset connections."),
	field("excludeLabel", excludeLabel(), func(d *documentDoc) *ExcludeLabel { return &d.excludeLabel },
		"Whether the label `node.kubernetes.io/exclude-from-external-load-balancers` stops a Node from announcing. `honor` is the same as `honour`."),
	field("dataPathCheck", oneOf(DataPathAuto, DataPathOff), func(d *documentDoc) *DataPathCheck { return &d.dataPathCheck },
		"Whether other nodes are preferred while a node's kube-proxy is unhealthy (port 10256) or has exited, or a sysctl disables IP forwarding. A kube-proxy that has never responded is ignored. With `off`, Cilium is taken to replace kube-proxy."),
	field("synCheck", oneOf(DataPathAuto, DataPathOff), func(d *documentDoc) *DataPathCheck { return &d.synCheck },
		"Whether announcers send TCP SYN probes to Services, to check [that a node forwards traffic](../layer2.md#checks-between-nodes)."),
	field("datapath", rejectBoolean(datapathShape), func(d *documentDoc) *datapathDoc { return &d.datapath },
		"Settings for the [nftables rules](../datapath.md)."),
	field("nodes", nodesShape, func(d *documentDoc) *nodesDoc { return &d.nodes },
		"How Nodes are initialized, and what happens when their hosts fail or are removed."),
)

// excludeLabel returns the shape of the excludeLabel key, which accepts "honor" as a synonym of
// "honour".
func excludeLabel() shape[ExcludeLabel] {
	const american ExcludeLabel = "honor"
	s := oneOf(HonourLabel, american, IgnoreLabel)
	read := s.read
	s.read = func(d *decoder, n node) (ExcludeLabel, bool) {
		value, ok := read(d, n)
		if value == american {
			return HonourLabel, ok
		}
		return value, ok
	}
	return s
}

func defaultServices() Services {
	return Services{
		LoadBalancerClass: "ccm-baremetal.io/announcer",
		HandleUnclassed:   true,
		Compatibility:     Dialects(),
		ReassignInterval:  time.Second,
	}
}

var servicesShape = object(
	"a mapping", "{handleUnclassed: false}", defaultServices,
	field("loadBalancerClass", loadBalancerClass(), func(s *Services) *string { return &s.LoadBalancerClass },
		"The `spec.loadBalancerClass` of the Services to manage."),
	field("handleUnclassed", boolean(), func(s *Services) *bool { return &s.HandleUnclassed },
		"Also manage Services without a `loadBalancerClass`."),
	field("compatibility", list("a list of products", "[metallb, kube-vip]", oneOf(Dialects()...), listRules{distinct: true}),
		func(s *Services) *[]Dialect { return &s.Compatibility },
		"Other products whose Service annotations are also accepted. May be empty."),
	field("allowMassChange", boolean(), func(s *Services) *bool { return &s.AllowMassChange },
		"Accept a configuration even if it removes or changes more than 20 %, and more than 5, of the allocated addresses, or sends an address that is in no pool to a new BGP router."),
	field("reassignInterval", duration(0, time.Hour, "5s"), func(s *Services) *time.Duration { return &s.ReassignInterval },
		"The delay between Services when `onMismatch: reassign` changes their addresses."),
)

var poolShape = object(
	"a mapping", "{name: public, addresses: [192.0.2.0/28]}",
	func() poolDoc {
		return poolDoc{Pool: Pool{AutoAssign: true, State: Active, Order: Lowest, OnMismatch: Keep}}
	},
	field("name", withPlace(name("public")), func(p *poolDoc) *placed[string] { return &p.name },
		"A unique name. Default: `default`."),
	requiredUnless("hostParts", field("addresses", addresses("[192.0.2.10-192.0.2.60, 198.51.100.0/28]", listRules{empty: "a pool needs addresses"}),
		func(p *poolDoc) *itemList { return &p.addresses },
		"The pool's IPv4 and IPv6 addresses, CIDRs or ranges.")),
	field("hostParts", hostPartList(`["::100-::1ff", 0.0.0.200-0.0.0.220]`, listRules{empty: "remove the key"}),
		func(p *poolDoc) *itemList { return &p.hostParts },
		"Addresses without their network part. They [follow the subnet of the nodes](allocation.md#pools-that-follow-the-subnet)."),
	field("subnet", withPlace(subnetShape), func(p *poolDoc) *placed[subnetDoc] { return &p.subnet },
		"Selects a different subnet for `hostParts`, such as a ULA prefix."),
	field("exclude", excludeList("[192.0.2.20]"), func(p *poolDoc) *itemList { return &p.exclude },
		"Addresses or host parts that this pool does not allocate. Another pool may list them."),
	field("priority", integer(math.MinInt32, math.MaxInt32, "10"), func(p *poolDoc) *int { return &p.Priority },
		"Pools are tried by descending priority, then in list order. But a Service of a [private pool](allocation.md#private-pools) skips the open public pools."),
	field("autoAssign", boolean(), func(p *poolDoc) *bool { return &p.AutoAssign },
		"Allocate from this pool automatically. If `false`, a Service must request the pool or one of its addresses."),
	field("state", oneOf(Active, Draining, Disabled), func(p *poolDoc) *PoolState { return &p.State },
		"A `draining` or `disabled` pool allocates nothing new, even on request. Its Services keep their addresses, unless it is `disabled` and has `onMismatch: reassign`."),
	field("order", oneOf(Lowest, Highest, Hashed), func(p *poolDoc) *Order { return &p.Order },
		"Which free address is allocated next. `hash` derives it from the Service's namespace and name."),
	field("avoidBuggyIPs", boolean(), func(p *poolDoc) *bool { return &p.AvoidBuggyIPs },
		"Skip IPv4 addresses that end in .0 or .255."),
	field("namespaces", list("a list of namespaces", "[web, edge]", namespace(), listRules{empty: "remove the key to allow every namespace", distinct: true}),
		func(p *poolDoc) *[]string { return &p.Namespaces },
		"Limits the pool to these namespaces, plus any that match `namespaceSelector`. If neither key is set, all namespaces may use the pool."),
	field("namespaceSelector", selector(), func(p *poolDoc) *Selector { return &p.NamespaceSelector },
		"Limits the pool to namespaces with matching labels, plus any in `namespaces`."),
	field("serviceSelector", selector(), func(p *poolDoc) *Selector { return &p.ServiceSelector },
		"Limits automatic allocation to Services with matching labels."),
	field("enforceNamespaces", pointer(boolean()), func(p *poolDoc) **bool { return &p.EnforceNamespaces },
		"Whether the namespace limits also apply to Services that request this pool or its addresses. Default: they do, except to a Service that already has an address from the pool."),
	field("maxPerNamespace", integer(0, math.MaxInt32, "5"), func(p *poolDoc) *int { return &p.MaxPerNamespace },
		"The maximum number of addresses per namespace. 0 means no limit."),
	field("reservations", list("a list of reservations", "[{service: web/gw, addresses: [192.0.2.11]}]", withPlace(reservationShape), listRules{}),
		func(p *poolDoc) *[]placed[reservationDoc] { return &p.reservations },
		"Addresses reserved for specific Services."),
	field("onMismatch", oneOf(Keep, Reassign), func(p *poolDoc) *OnMismatch { return &p.OnMismatch },
		"Whether to keep or replace an allocated address that no longer satisfies the pool's rules."),
	field("egress", boolean(), func(p *poolDoc) *bool { return &p.Egress },
		"Allow Services to use their IP as the [source address of their pods' outgoing traffic](../datapath.md#egress) (SNAT)."),
	field("announcedByOthers", boolean(), func(p *poolDoc) *bool { return &p.AnnouncedByOthers },
		"[Another program announces the pool](../allocation.md#pools-that-others-announce). Requires explicit advertisements that do not cover this pool."),
)

var reservationShape = object(
	"a mapping", "{service: web/gw, addresses: [192.0.2.11]}",
	func() reservationDoc { return reservationDoc{} },
	required(field("service", service(), func(r *reservationDoc) *string { return &r.service },
		"The Service, as namespace/name. It need not exist.")),
	requiredUnless("hostParts", field("addresses", addresses("[192.0.2.11]", listRules{empty: "a reservation needs addresses"}),
		func(r *reservationDoc) *itemList { return &r.addresses },
		"The pool's addresses to reserve.")),
	field("hostParts", hostPartList(`["::110"]`, listRules{empty: "remove the key"}), func(r *reservationDoc) *itemList { return &r.hostParts },
		"The pool's `hostParts` to reserve."),
)

var advertisementShape = anyOf(object(
	"a mapping with layer2, bgp or both", "{name: lan, pools: [public], layer2: {}}",
	func() advertisementDoc { return advertisementDoc{Advertisement: Advertisement{Linger: defaultLinger}} },
	field("name", withPlace(name("lan")), func(a *advertisementDoc) *placed[string] { return &a.name },
		"A unique name. Default: `default`."),
	field("pools", list("a list of names of pools", "[public]", withPlace(reference("public")), listRules{empty: "remove the key to announce all pools", distinct: true}),
		func(a *advertisementDoc) *[]placed[string] { return &a.pools },
		"The names of the pools to announce. Default: all."),
	field("serviceSelector", selector(), func(a *advertisementDoc) *Selector { return &a.ServiceSelector },
		"Announce only Services with matching labels."),
	field("nodeSelector", selector(), func(a *advertisementDoc) *Selector { return &a.NodeSelector },
		"Announce only from Nodes with matching labels."),
	field("layer2", withPlace(pointer(layer2Shape)), func(a *advertisementDoc) *placed[*Layer2] { return &a.layer2 },
		"Announce by ARP and NDP. Write `{}` for the defaults."),
	field("bgp", withPlace(pointer(bgpAdvertisementShape)), func(a *advertisementDoc) *placed[*bgpAdvertisementDoc] { return &a.bgp },
		"Announce by BGP. Write `{}` for the defaults."),
	field("linger", duration(0, 24*time.Hour, "5m"), func(a *advertisementDoc) *time.Duration { return &a.Linger },
		"How long a node [drains its connections](../datapath.md#connections-linger) after a planned move. `0s` disables draining. If several advertisements apply, the shortest time wins."),
), "layer2", "bgp")

func defaultLayer2() Layer2 {
	return Layer2{GratuitousRefresh: time.Minute, ConflictDetection: ConflictAuto}
}

var layer2Shape = object(
	"a mapping", "{}", defaultLayer2,
	field("interfaces", list("a list of interface names or globs", `["bond0", "eth*"]`, interfacePattern(),
		listRules{empty: "remove the key to choose the interface by the address", distinct: true}),
		func(l *Layer2) *[]string { return &l.Interfaces },
		"The interfaces to announce on, as names or globs (`*`, `?`, `[a-z]`). Default: the interface whose subnet contains the address."),
	field("prefer", preferences(), func(l *Layer2) *[]Preference { return &l.Prefer },
		"The preferred nodes, as one selector or several with weights. Other nodes announce only if no preferred node can."),
	field("gratuitousRefresh", duration(5*time.Second, time.Hour, "60s"), func(l *Layer2) *time.Duration { return &l.GratuitousRefresh },
		"How often the announcing node repeats its gratuitous ARP or unsolicited neighbour advertisement. While clients may be cut off, the interval is at most 10 s."),
	field("conflictDetection", oneOf(ConflictOff, ConflictWarn, ConflictAuto, ConflictRefuse), func(l *Layer2) *ConflictDetection { return &l.ConflictDetection },
		"What to do if [another host already uses](../layer2.md#conflict-detection) a new address. `warn` announces the address anyway, and `refuse` does not. `auto` replaces an address that the controller chose, and announces any other."),
	field("gateways", gateways(), func(l *Layer2) *[]Gateway { return &l.Gateways },
		"The router through which [replies](../vlans.md#replies-to-clients-behind-the-router) are sent, one per family. If the interface has no address, add a prefix length to specify its subnet."),
)

func defaultMembership() Membership {
	return Membership{Port: 7956, Detection: Fast, Settle: 30 * time.Second, Quorum: QuorumOff, StandIn: time.Minute}
}

var membershipShape = object(
	"a mapping", "{detection: fast}", defaultMembership,
	field("port", integer(1, 65535, "7956"), func(m *Membership) *int { return &m.Port },
		"Gossip port, UDP and TCP. A change needs [a restart of all announcers at once](../membership.md#change-the-gossip-port-or-network)."),
	field("advertise", gossipNetwork(), func(m *Membership) *string { return &m.Advertise },
		"A CIDR that selects which of a Node's addresses is used for gossip. A change needs [a restart of all announcers at once](../membership.md#change-the-gossip-port-or-network). Default: the first InternalIP."),
	field("detection", oneOf(Rapid, Fast, VM, LAN, WAN), func(m *Membership) *Detection { return &m.Detection },
		"How quickly an unreachable node is [declared dead](../membership.md#failure-detection). Restart announcers after a change."),
	field("settle", duration(0, 10*time.Minute, "30s"), func(m *Membership) *time.Duration { return &m.Settle },
		"The [hold-down](../membership.md#settling) of a returning node, during which other nodes are preferred. A node also waits this long [after a boot](failover.md#after-a-boot) before it advertises by BGP. `0s` disables both."),
	field("standIn", duration(0, 24*time.Hour, "1m"), func(m *Membership) *time.Duration { return &m.StandIn },
		"How long a running node keeps its addresses while its announcer is down. Another node does proxy ARP and NDP for it meanwhile. With `0s`, the addresses move when the announcer stops."),
	field("quorum", oneOf(QuorumOff, QuorumMajority), func(m *Membership) *Quorum { return &m.Quorum },
		"What a node does if it can reach at most half of the announcers (split brain). With `off`, it sends an ARP or NDP probe before it takes an address. With `majority`, it announces nothing."),
)

var nameSyntax = map[string]any{"pattern": `^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`, "maxLength": validation.DNS1123SubdomainMaxLength}

// name returns the shape of a name, such as a pool's, that follows the rules for Kubernetes object
// names.
func name(example string) shape[string] {
	return text("a name", example, func(s string) string {
		if len(validation.IsDNS1123Subdomain(s)) == 0 {
			return ""
		}
		return "is not a valid name: lower-case letters, digits, - and . are allowed, a letter or digit first and last, 253 characters at most"
	}, nameSyntax)
}

// reference returns the shape of a name that refers to another part of the configuration. It
// accepts any string; assemble later checks that the target exists.
func reference(example string) shape[string] {
	return text("a name", example, func(string) string { return "" }, nil)
}

func namespace() shape[string] {
	return text("the name of a namespace", "web", func(s string) string {
		if len(validation.IsDNS1123Label(s)) == 0 {
			return ""
		}
		return "is not a valid namespace name: lower-case letters, digits and - are allowed, a letter or digit first and last, 63 characters at most"
	}, map[string]any{"pattern": `^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`, "maxLength": validation.DNS1123LabelMaxLength})
}

func clusterName() shape[string] {
	return text("a name", "prod-a", func(s string) string {
		if s != "" && len(validation.IsValidLabelValue(s)) == 0 {
			return ""
		}
		return "is not a valid name: letters, digits, -, _ and . are allowed, a letter or digit first and last, 63 characters at most"
	}, map[string]any{"pattern": `^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$`, "maxLength": validation.LabelValueMaxLength})
}

func loadBalancerClass() shape[string] {
	return text("a class", "ccm-baremetal.io/announcer", func(s string) string {
		if problems := validation.IsQualifiedName(s); len(problems) > 0 {
			return "is not a valid class: write it like a label key, for example example.com/internal"
		}
		return ""
	}, map[string]any{"pattern": `^([a-z0-9.-]+/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$`})
}

func service() shape[string] {
	return text("a Service as namespace/name", "web/gw", func(s string) string {
		namespace, name, _ := strings.Cut(s, "/")
		if len(validation.IsDNS1123Label(namespace)) == 0 && len(validation.IsDNS1123Label(name)) == 0 {
			return ""
		}
		return "is not a Service: write namespace/name, for example web/gw"
	}, map[string]any{"pattern": `^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-a-z0-9]*[a-z0-9])?$`})
}

// maxInterfaceName is Linux's IFNAMSIZ without the final NUL.
const maxInterfaceName = 15

var regularExpression = regexp.MustCompile(`^\^|\$$|\][+*]|\)[+*?]`)

func interfacePattern() shape[string] {
	return text("an interface name or glob", `"eth*"`, func(s string) string {
		_, err := path.Match(s, "")
		switch {
		case s == "" || s == "." || s == ".." || strings.ContainsAny(s, "/: \t\r\n"):
			return "is not an interface name: spaces, / and : are not allowed"
		case regularExpression.MatchString(s):
			return "looks like a regular expression: these are globs, such as eth* or eth[0-9]"
		case err != nil:
			return "is not a valid glob: " + err.Error()
		case !strings.ContainsAny(s, `*?[\`) && len(s) > maxInterfaceName:
			return fmt.Sprintf("is too long for an interface name: Linux allows %d characters", maxInterfaceName)
		}
		return ""
	}, map[string]any{"pattern": `^[^/: \t\r\n]+$`})
}

func gossipNetwork() shape[string] {
	return text("a CIDR", "10.0.0.0/8", func(s string) string {
		if s == "" {
			return ""
		}
		return checkCIDR(s)
	}, map[string]any{"pattern": `^([0-9A-Fa-f.:]+/[0-9]+)?$`})
}
