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
		"The format's version.")),
	required(checked[documentDoc]("kind", exactly(Kind),
		"The format.")),
	field("clusterName", clusterName(), func(d *documentDoc) *string { return &d.clusterName },
		"Has no effect. It is accepted so that existing configurations stay valid."),
	field("services", servicesShape, func(d *documentDoc) *Services { return &d.services },
		"Which Services are ours."),
	required(field("pools", list("a list of pools", "[{addresses: [192.0.2.100-192.0.2.150]}]", withPlace(poolShape),
		listRules{empty: "without a pool no Service can get an address"}),
		func(d *documentDoc) *[]placed[poolDoc] { return &d.pools },
		"Where addresses come from.")),
	field("advertisements", list("a list of advertisements", "[{name: lan, pools: [public], layer2: {}}]", withPlace(advertisementShape),
		listRules{empty: "remove the key to announce every pool from every eligible node", maxItems: MaxAdvertisements}),
		func(d *documentDoc) *[]placed[advertisementDoc] { return &d.advertisements },
		"Which nodes announce which pools, and how. All matching advertisements apply. Default: all pools, by layer 2, from all eligible nodes."),
	field("bgp", bgpShape, func(d *documentDoc) *bgpDoc { return &d.bgp },
		"Routers. Only advertisements with `bgp` use them."),
	field("membership", membershipShape, func(d *documentDoc) *Membership { return &d.membership },
		"How the announcers find each other."),
	field("placement", oneOf(PlaceSpread, PlaceByHash), func(d *documentDoc) *Placement { return &d.placement },
		"`spread` gives each layer 2 address a home on the emptiest node. With `hash`, a returning node takes its addresses back."),
	field("drainOnCordon", boolean(), func(d *documentDoc) *bool { return &d.drainOnCordon },
		"Whether a cordoned Node hands its addresses over, as after `kubectl baremetal drain`. For kured and Cluster API."),
	field("excludeLabel", excludeLabel(), func(d *documentDoc) *ExcludeLabel { return &d.excludeLabel },
		"Whether `node.kubernetes.io/exclude-from-external-load-balancers` stops a Node from announcing. `honor` means `honour`."),
	field("dataPathCheck", oneOf(DataPathAuto, DataPathOff), func(d *documentDoc) *DataPathCheck { return &d.dataPathCheck },
		"Whether other nodes are preferred while a node's kube-proxy reports ill health (port 10256) or has ended, or its sysctls turn forwarding off. If kube-proxy has never answered, nothing changes."),
	field("synCheck", oneOf(DataPathAuto, DataPathOff), func(d *documentDoc) *DataPathCheck { return &d.synCheck },
		"Whether announcers send TCP SYNs to Services, to see [whether a node forwards](../layer2.md#checks-between-nodes)."),
	field("datapath", notASwitch(datapathShape), func(d *documentDoc) *datapathDoc { return &d.datapath },
		"Settings of the optional [nftables table](../datapath.md)."),
	field("nodes", nodesShape, func(d *documentDoc) *nodesDoc { return &d.nodes },
		"The machines behind Nodes."),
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
		"The `spec.loadBalancerClass` of our Services."),
	field("handleUnclassed", boolean(), func(s *Services) *bool { return &s.HandleUnclassed },
		"Also take Services that name no class."),
	field("compatibility", list("a list of products", "[metallb, kube-vip]", oneOf(Dialects()...), listRules{distinct: true}),
		func(s *Services) *[]Dialect { return &s.Compatibility },
		"Products whose Service annotations work too. May be empty."),
	field("allowMassChange", boolean(), func(s *Services) *bool { return &s.AllowMassChange },
		"Accept a configuration that takes away or moves more than 20 %, and more than 5, of the addresses in use."),
	field("reassignInterval", duration(0, time.Hour, "5s"), func(s *Services) *time.Duration { return &s.ReassignInterval },
		"Pause between Services that `onMismatch: reassign` moves."),
)

var poolShape = object(
	"a mapping", "{name: public, addresses: [192.0.2.0/28]}",
	func() poolDoc {
		return poolDoc{Pool: Pool{AutoAssign: true, State: Active, Order: Lowest, OnMismatch: Keep}}
	},
	field("name", withPlace(name("public")), func(p *poolDoc) *placed[string] { return &p.name },
		"Unique. Default: `default`."),
	requiredUnless("hostParts", field("addresses", addresses("[192.0.2.10-192.0.2.60, 198.51.100.0/28]", listRules{empty: "a pool needs addresses"}),
		func(p *poolDoc) *itemList { return &p.addresses },
		"The addresses, of one or both families.")),
	field("hostParts", hostPartList(`["::100-::1ff", 0.0.0.200-0.0.0.220]`, listRules{empty: "remove the key"}),
		func(p *poolDoc) *itemList { return &p.hostParts },
		"Addresses without their network part. They [follow the subnet of the nodes](allocation.md#pools-that-follow-the-subnet)."),
	field("subnet", withPlace(subnetShape), func(p *poolDoc) *placed[subnetDoc] { return &p.subnet },
		"Chooses another subnet for `hostParts`, such as a ULA prefix."),
	field("exclude", excludeList("[192.0.2.20]"), func(p *poolDoc) *itemList { return &p.exclude },
		"Addresses or host parts that this pool does not allocate. Another pool may list them."),
	field("priority", integer(math.MinInt32, math.MaxInt32, "10"), func(p *poolDoc) *int { return &p.Priority },
		"Pools with a higher priority are tried first. Ties go by list order."),
	field("autoAssign", boolean(), func(p *poolDoc) *bool { return &p.AutoAssign },
		"Also serve Services that request neither this pool nor its addresses."),
	field("state", oneOf(Active, Draining, Disabled), func(p *poolDoc) *PoolState { return &p.State },
		"`draining` allocates nothing new. `disabled` allocates nothing, even on request."),
	field("order", oneOf(Lowest, Highest, Hashed), func(p *poolDoc) *Order { return &p.Order },
		"Which free address is next. `hash` is stable per namespace/name."),
	field("avoidBuggyIPs", boolean(), func(p *poolDoc) *bool { return &p.AvoidBuggyIPs },
		"Skip IPv4 addresses that end in .0 or .255."),
	field("namespaces", list("a list of namespaces", "[web, edge]", namespace(), listRules{empty: "remove the key to allow every namespace", distinct: true}),
		func(p *poolDoc) *[]string { return &p.Namespaces },
		"Namespaces to serve, plus those of `namespaceSelector`. Without either: all."),
	field("namespaceSelector", selector(), func(p *poolDoc) *Selector { return &p.NamespaceSelector },
		"Namespaces to serve."),
	field("serviceSelector", selector(), func(p *poolDoc) *Selector { return &p.ServiceSelector },
		"Services to serve."),
	field("enforceNamespaces", boolean(), func(p *poolDoc) *bool { return &p.EnforceNamespaces },
		"Also refuse explicit requests from other namespaces."),
	field("maxPerNamespace", integer(0, math.MaxInt32, "5"), func(p *poolDoc) *int { return &p.MaxPerNamespace },
		"Addresses per namespace. 0 is unlimited."),
	field("reservations", list("a list of reservations", "[{service: web/gw, addresses: [192.0.2.11]}]", withPlace(reservationShape), listRules{}),
		func(p *poolDoc) *[]placed[reservationDoc] { return &p.reservations },
		"Addresses kept for one Service."),
	field("onMismatch", oneOf(Keep, Reassign), func(p *poolDoc) *OnMismatch { return &p.OnMismatch },
		"Whether to replace an address that no longer fits the pool's rules."),
	field("egress", boolean(), func(p *poolDoc) *bool { return &p.Egress },
		"Let Services ask that their pods [leave the cluster with their address](../datapath.md#egress)."),
	field("announcedByOthers", boolean(), func(p *poolDoc) *bool { return &p.AnnouncedByOthers },
		"[Another program announces the pool](../allocation.md#pools-that-others-announce). Needs advertisements that leave it out."),
)

var reservationShape = object(
	"a mapping", "{service: web/gw, addresses: [192.0.2.11]}",
	func() reservationDoc { return reservationDoc{} },
	required(field("service", service(), func(r *reservationDoc) *string { return &r.service },
		"The Service, as namespace/name. It need not exist.")),
	requiredUnless("hostParts", field("addresses", addresses("[192.0.2.11]", listRules{empty: "a reservation needs addresses"}),
		func(r *reservationDoc) *itemList { return &r.addresses },
		"The addresses.")),
	field("hostParts", hostPartList(`["::110"]`, listRules{empty: "remove the key"}), func(r *reservationDoc) *itemList { return &r.hostParts },
		"Some of the pool's `hostParts`."),
)

var advertisementShape = anyOf(object(
	"a mapping with layer2, bgp or both", "{name: lan, pools: [public], layer2: {}}",
	func() advertisementDoc { return advertisementDoc{Advertisement: Advertisement{Linger: defaultLinger}} },
	field("name", withPlace(name("lan")), func(a *advertisementDoc) *placed[string] { return &a.name },
		"Unique. Default: `default`."),
	field("pools", list("a list of names of pools", "[public]", withPlace(reference("public")), listRules{empty: "remove the key to announce all pools", distinct: true}),
		func(a *advertisementDoc) *[]placed[string] { return &a.pools },
		"Default: all."),
	field("serviceSelector", selector(), func(a *advertisementDoc) *Selector { return &a.ServiceSelector },
		"Services to announce."),
	field("nodeSelector", selector(), func(a *advertisementDoc) *Selector { return &a.NodeSelector },
		"Nodes that announce."),
	field("layer2", withPlace(pointer(layer2Shape)), func(a *advertisementDoc) *placed[*Layer2] { return &a.layer2 },
		"Announce by ARP and NDP. `{}` takes the defaults."),
	field("bgp", withPlace(pointer(bgpAdvertisementShape)), func(a *advertisementDoc) *placed[*bgpAdvertisementDoc] { return &a.bgp },
		"Announce by BGP. `{}` takes the defaults."),
	field("linger", duration(0, 24*time.Hour, "5m"), func(a *advertisementDoc) *time.Duration { return &a.Linger },
		"How long a node [finishes its connections](../datapath.md#connections-linger) after a planned move. `0s` turns it off. If several advertisements apply, the shortest time counts."),
), "layer2", "bgp")

func defaultLayer2() Layer2 {
	return Layer2{GratuitousRefresh: time.Minute, ConflictDetection: ConflictAuto}
}

var layer2Shape = object(
	"a mapping", "{}", defaultLayer2,
	field("interfaces", list("a list of interface names or globs", `["bond0", "eth*"]`, interfacePattern(),
		listRules{empty: "remove the key to choose the interface by the address", distinct: true}),
		func(l *Layer2) *[]string { return &l.Interfaces },
		"Interface names or globs (`*`, `?`, `[a-z]`). Default: the interface whose subnet holds the address."),
	field("prefer", preferences(), func(l *Layer2) *[]Preference { return &l.Prefer },
		"One node selector, or several with weights. Other nodes announce only when none of these can."),
	field("gratuitousRefresh", duration(5*time.Second, time.Hour, "60s"), func(l *Layer2) *time.Duration { return &l.GratuitousRefresh },
		"How often an owner repeats its announcement. It does so at least every 10 s while clients may be cut off."),
	field("conflictDetection", oneOf(ConflictOff, ConflictWarn, ConflictAuto, ConflictRefuse), func(l *Layer2) *ConflictDetection { return &l.ConflictDetection },
		"What to do if [another machine](../layer2.md#conflict-detection) answers for a new address. `warn` announces it, and `refuse` does not. `auto` replaces it if the controller chose it, and else announces it."),
	field("gateways", gateways(), func(l *Layer2) *[]Gateway { return &l.Gateways },
		"The router for [replies](../vlans.md#replies-to-clients-behind-the-router), one per family. A prefix length names the subnet of an interface without addresses."),
)

func defaultMembership() Membership {
	return Membership{Port: 7956, Detection: Fast, Settle: 30 * time.Second, Quorum: QuorumOff, StandIn: time.Minute}
}

var membershipShape = object(
	"a mapping", "{detection: fast}", defaultMembership,
	field("port", integer(1, 65535, "7956"), func(m *Membership) *int { return &m.Port },
		"Gossip port, UDP and TCP. Restart announcers after a change."),
	field("advertise", gossipNetwork(), func(m *Membership) *string { return &m.Advertise },
		"Picks a Node's gossip address. Restart announcers after a change. Default: its first InternalIP."),
	field("detection", oneOf(Rapid, Fast, VM, LAN, WAN), func(m *Membership) *Detection { return &m.Detection },
		"How soon a silent node [counts as dead](../membership.md#failure-detection). Restart announcers after a change."),
	field("settle", duration(0, 10*time.Minute, "30s"), func(m *Membership) *time.Duration { return &m.Settle },
		"How long a returning node [leaves addresses to others](../membership.md#settling). `0s` turns it off."),
	field("standIn", duration(0, 24*time.Hour, "1m"), func(m *Membership) *time.Duration { return &m.StandIn },
		"How long a live machine keeps its addresses without its announcer, while another node answers for it. `0s`: they move with the announcer."),
	field("quorum", oneOf(QuorumOff, QuorumMajority), func(m *Membership) *Quorum { return &m.Quorum },
		"What a node does if it sees half of the members or fewer (split brain). With `off` it probes before it takes an address. With `majority` it announces nothing."),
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
