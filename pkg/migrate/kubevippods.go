package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// kubeVIPMode describes how kube-vip announces Service IPs.
type kubeVIPMode struct {
	env         *object // the pod's environment; nil if no pod was found
	layer2, bgp bool
	link        string   // kube-vip's interface setting, which may be "auto"
	nodes       []string // node selectors; nil means all nodes
	stays       bool     // kube-vip keeps serving its own class, so nothing is imported from it
}

// kubeVIPPods imports the environment of kube-vip's pods, and returns how they announce Services.
// Static pods are normally identical on all nodes, so it uses the first workload that serves
// Services, and reports differing workloads as losses. hasPools is false if the sources have no pool
// of kube-vip.
func (im *importer) kubeVIPPods(hasPools bool) kubeVIPMode {
	var alike []kubeVIPWorkload
	for _, w := range im.kubeVIPWorkloads() {
		im.kubeVIPControlPlane(w)
		switch {
		case !w.servesServices() && w.fileMayServeServices():
			w.env.lose(w.configFileKey(), unreadConfigFile)
		case !w.servesServices():
			w.env.note("svc_enable", "is not true, so this kube-vip serves no Services and its settings are not imported")
		case w.on("lb_class_only") && !hasPools && !im.serves(w.class()):
			im.keptClasses[w.class()] = true
			w.env.note("lb_class_only", "this kube-vip serves only its own class and has no pools, so its settings are not imported: keep it running for the Services of that class")
		case len(alike) == 0 || w.sameSettings(alike[0]):
			im.stop(config.KubeVIP, w.classes()...)
			alike = append(alike, w)
		default:
			im.stop(config.KubeVIP, w.classes()...)
			advice := "use nodeSelector for per-Node settings"
			if w.on("bgp_enable") {
				advice = perNodePeers
			}
			w.env.lose("", "%s has different settings, which were imported instead: %s", alike[0].env.path, advice)
		}
	}
	if len(alike) == 0 {
		return kubeVIPMode{stays: len(im.keptClasses) > 0}
	}
	if !slices.ContainsFunc(alike, func(w kubeVIPWorkload) bool { return w.spec != nil }) {
		alike[0].env.note("", "a static pod has no node selector, so the configuration selects all nodes: add a nodeSelector if only some have its interface or BGP sessions")
	}
	return im.kubeVIPEnv(alike[0], kubeVIPNodes(alike))
}

// kubeVIPNodes returns selectors for the nodes that run any of the workloads; nil
// selects all.
func kubeVIPNodes(workloads []kubeVIPWorkload) []string {
	var out []string
	for _, w := range workloads {
		nodes := w.nodes()
		if nodes == nil && w.spec != nil {
			return nil
		}
		out = append(out, nodes...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// kubeVIPInterface converts kube-vip's interface setting to an interface name. For "auto" and "lo"
// it returns "", which selects the interface by the address's subnet.
func kubeVIPInterface(name string) string {
	if name == "auto" || name == "lo" {
		return ""
	}
	return name
}

// valueFromSupported are the environment variables for which valueFrom is supported.
var valueFromSupported = []string{"bgp_routerid", "bgp_peerpass"}

// secondSession is the loss reported if kube-vip must keep its BGP sessions for the control plane.
const secondSession = "kube-vip keeps its sessions for the control plane's address, and a router accepts one session per source address: " +
	"if announcers peer from the same nodes, the API server or the Services lose their routes. " +
	`Run kube-vip only on the control-plane nodes, give each peer nodeSelector: "!node-role.kubernetes.io/control-plane", and let the router accept the other nodes. ` +
	"Or give each node a second address, and a peer with that sourceAddress"

func (im *importer) kubeVIPEnv(w kubeVIPWorkload, nodes []string) kubeVIPMode {
	env := w.env
	for _, name := range env.keys() {
		k, _ := lookupKey(env.schema, name)
		needsValue := k.fate != needless && !slices.Contains(valueFromSupported, name)
		if _, value := env.pair(name); value.Kind == yaml.MappingNode && needsValue {
			advice := "specify the value directly, and import again"
			if name == "bgp_as" {
				advice += "; " + perNodePeers
			}
			env.lose(name, "valueFrom is not supported: %s", advice)
			*value = *stringNode("", value.Line)
		}
	}
	how := kubeVIPMode{env: env, layer2: w.on("vip_arp"), bgp: w.on("bgp_enable"), nodes: nodes}
	how.link = cmp.Or(env.text("vip_servicesinterface"), env.text("vip_interface"))
	if name := env.text("lb_class_name"); env.flag("lb_class_only") {
		im.useClass(config.KubeVIP, env, "lb_class_only", cmp.Or(name, kubeVIPClass))
	} else if name != "" && name != kubeVIPClass {
		env.lose("lb_class_name", "write services.loadBalancerClass; Services without a class are served too")
	}
	if how.bgp {
		im.kubeVIPRouters(env, nodes)
	}
	if how.bgp && w.servesControlPlane() {
		env.lose("bgp_enable", secondSession)
	}
	env.skip("svc_enable", "cp_enable", "address", "vip_address", "bgp_as", "bgp_peers", "bgp_peeraddress", "bgp_peeras", "bgp_peerpass", "bgp_multihop", "bgp_routerid", "bgp_sourceip", "bgp_hold_time", "bgp_keepalive_interval")
	env.done()
	return how
}

// kubeVIPAdvertisements adds the layer 2 and BGP advertisements for the pools of a kube-vip
// ConfigMap. links maps interface names to pool names. If no kube-vip pod was found, it assumes
// layer 2 from all nodes.
func (im *importer) kubeVIPAdvertisements(data *object, how kubeVIPMode, links map[string][]string) {
	if how.stays {
		return
	}
	if how.env == nil {
		how.layer2 = true
		report := data.note
		if len(links) > 0 && im.clusterUsesKubeVIP(data) {
			report = data.lose // the whole cluster was searched, and kube-vip may use BGP
		}
		report("", "no kube-vip pod that serves Services was read, so the configuration announces by layer 2 from all nodes. "+
			"Import the file of its DaemonSet or static pod too")
	}
	from := data
	if how.env != nil {
		from = how.env
	}
	if how.bgp {
		im.adverts = append(im.adverts, advertisement{Name: "bgp", product: config.KubeVIP, allPools: true, BGP: &bgpRule{}, from: from})
	}
	for _, link := range slices.Sorted(maps.Keys(links)) {
		a := advertisement{Name: "layer2", product: config.KubeVIP, allPools: len(links) == 1, NodeSelector: how.nodes, Layer2: &layer2{Interfaces: listOf(link)}, from: from}
		if !a.allPools {
			a.Pools = links[link]
		}
		if how.layer2 {
			im.adverts = append(im.adverts, a)
		}
	}
}

// loseKubeVIPAnnouncements records a loss, and returns true, if a kube-vip without pools announces the
// IPs that another product allocates. ARP is no loss if othersAdvertise, because it is then often a
// leftover from a template.
func (im *importer) loseKubeVIPAnnouncements(othersAdvertise bool) bool {
	how := im.kubeVIPMode
	if len(im.poolsOf(config.KubeVIP)) > 0 {
		return false
	}
	var key, protocol, settings string
	switch {
	case how.bgp:
		key, protocol, settings = "bgp_enable", "BGP", "bgp: {}"
	case how.layer2 && !othersAdvertise:
		key, protocol = "vip_arp", "ARP"
		settings = "layer2: {}"
		if link := kubeVIPInterface(how.link); link != "" {
			settings = "layer2: {interfaces: [" + link + "]}"
		}
		if len(how.nodes) > 0 {
			settings += ", nodeSelector: [" + quoted(how.nodes) + "]"
		}
	default:
		return false
	}
	advice := "add {name: kube-vip, " + settings + "} to advertisements, and set excludeLabel: ignore if it selects control-plane nodes"
	if im.leavesPoolsToOthers() {
		advice += ". Also remove announcedByOthers from the pools"
	}
	how.env.lose(key, "kube-vip has no pools, and announces by %s the IPs that another product allocates. That is not carried over: %s", protocol, advice)
	return true
}

// clusterUsesKubeVIP reports whether pools, the data of a kube-vip ConfigMap, or a Service with one
// of kube-vip's annotations was read from a cluster.
func (im *importer) clusterUsesKubeVIP(pools *object) bool {
	return pools.source == Cluster || slices.ContainsFunc(im.objectsOf("v1", "Service"), func(o *object) bool {
		return o.source == Cluster && o.hasKubeVIPAnnotation()
	})
}

// kubeVIPRouters imports the BGP peers from kube-vip's environment, and gives each the node
// selectors in nodes.
func (im *importer) kubeVIPRouters(env *object, nodes []string) {
	for item := range strings.SplitSeq(env.text("bgp_peers"), ",") {
		if item != "" {
			im.kubeVIPRouter(env, item, nodes)
		}
	}
	if address := env.text("bgp_peeraddress"); address != "" {
		p := peer{Address: address, ASN: cmp.Or(env.asn("bgp_peeras"), kubeVIPDefaultASN), password: env.at("bgp_peerpass"), NodeSelector: nodes}
		if n := env.get("bgp_peerpass"); n != nil && n.Kind == yaml.MappingNode {
			p.PasswordSecret = scalarUnder(under(n, "secretKeyRef"), "name")
		} else {
			p.plainPassword = env.has("bgp_peerpass")
		}
		im.kubeVIPSession(env, "bgp_peeraddress", p, env.flag("bgp_multihop"))
	}
}

// kubeVIPRouter imports one BGP peer from an item of kube-vip's bgp_peers, which has the form
// address:AS:password:multihop:port:options:BFD. Older releases have no BFD, and put the options
// after a slash. nodes are the peer's node selectors.
func (im *importer) kubeVIPRouter(env *object, item string, nodes []string) {
	p := peer{password: env.at("bgp_peers"), NodeSelector: nodes}
	item, _, hasOldOptions := strings.Cut(item, "/mpbgp_")
	rest, unnumbered := strings.CutPrefix(item, "unnumbered:")
	if v6, after, bracket := strings.Cut(strings.TrimPrefix(rest, "["), "]"); bracket && strings.HasPrefix(rest, "[") {
		p.Address, rest = v6, after
	}
	parts := append(strings.Split(rest, ":"), make([]string, 7)...)
	switch {
	case unnumbered:
		p.Interface = parts[0]
	case p.Address == "":
		p.Address = parts[0]
	}
	asn, err := strconv.ParseUint(parts[1], 10, 32)
	p.ASN = asn
	if err != nil && unnumbered {
		p.ASN = string(config.External)
	} else if err != nil {
		env.errorf("bgp_peers", "%s has no AS number: expected address:AS", cmp.Or(p.Address, "an item"))
		return
	}
	p.plainPassword = parts[2] != ""
	p.Port, err = strconv.ParseUint(cmp.Or(parts[4], "0"), 10, 16)
	if err != nil {
		env.errorf("bgp_peers", "the port of %s is not a number up to 65535: expected address:AS:password:multihop:port", p.Address+p.Interface)
		return
	}
	if parts[5] != "" || hasOldOptions {
		env.lose("bgp_peers", "%s: write bgp.peers[].families: [IPv4, IPv6]", cmp.Or(parts[5], "the MP-BGP options of "+p.Address+p.Interface))
	}
	p.BFDProfile = im.kubeVIPBFD(env, strings.Split(parts[6], ";"))
	im.kubeVIPSession(env, "bgp_peers", p, isTrue(parts[3]))
}

// kubeVIPBFD adds a BFD profile for the fields of kube-vip's
// "enabled;receive;transmit;multiplier" setting, and returns its name. It returns "" if BFD is
// disabled or fields are missing.
func (im *importer) kubeVIPBFD(env *object, parts []string) string {
	if len(parts) < 4 || !isTrue(parts[0]) {
		return ""
	}
	multiplier, _ := strconv.ParseUint(parts[3], 10, 8)
	b := bfdProfile{
		Name: im.profileName("kube-vip"), DetectMultiplier: multiplier, from: env,
		ReceiveInterval: cmp.Or(parts[1], "300") + "ms", TransmitInterval: cmp.Or(parts[2], "300") + "ms",
	}
	return im.addProfile(b)
}

// The defaults of kube-vip's --localAS and --peerAS, and of --bgpHoldTimer.
const (
	kubeVIPDefaultASN      = 65000
	kubeVIPDefaultHoldTime = "30s"
)

// kubeVIPSession completes p with kube-vip's global BGP settings from env, such as the local ASN
// and timers, and adds the peer. key is the variable that defined the peer, for messages.
func (im *importer) kubeVIPSession(env *object, key string, p peer, multihop bool) {
	p.LocalASN = cmp.Or(env.asn("bgp_as"), kubeVIPDefaultASN)
	p.SourceAddress = env.text("bgp_sourceip")
	env.timers(&p, "bgp_hold_time", "bgp_keepalive_interval")
	if !env.has("bgp_hold_time") {
		p.HoldTime = cmp.Or(p.HoldTime, kubeVIPDefaultHoldTime)
	}
	if n := env.get("bgp_routerid"); n != nil && n.Kind == yaml.ScalarNode {
		p.RouterID = env.text("bgp_routerid")
	}
	if multihop && !p.internal() && p.Interface == "" {
		p.Multihop = ttlAnyHops
	}
	if len(p.NodeSelector) > 0 && (p.RouterID != "" || p.SourceAddress != "") {
		env.note(key, "the router ID or source address is fixed: make sure that the node selector matches only one Node")
	}
	if p.plainPassword {
		p.PasswordSecret = fmt.Sprintf("bgp-%s", uniqueName(p.Address+p.Interface, map[string]bool{}))
	}
	place := *env
	place.path = env.at(key).Path
	im.addPeer(&place, p)
}
