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

// kubeVIPMode is how kube-vip announces addresses of Services.
type kubeVIPMode struct {
	env         *object // what says so; nil: nothing that was read
	layer2, bgp bool
	link        string // that has the addresses; empty: that of the default route
}

// kubeVIPPods reads the environment of kube-vip's pods. Static pods of several
// nodes say the same, so the first that serves Services counts.
func (im *importer) kubeVIPPods() kubeVIPMode {
	var envs []*object
	for _, o := range im.objects {
		if env := o.settings("env", "vip_", "bgp_", "svc_enable"); env != nil {
			o.holder = true
			envs = append(envs, env)
		}
	}
	for _, o := range im.bare {
		if o.schema == "env" {
			envs = append(envs, o.object("env").as("env"))
		}
	}
	var first *object
	for _, env := range envs {
		switch {
		case !env.flag("svc_enable") && env.has("svc_enable"):
			env.note("svc_enable", "it serves no Services: the address of the control plane is its own affair")
		case first == nil:
			first = env
		case !same(first.node, env.node):
			env.lose("", "%s says something else, and that counts: settings for single Nodes are a matter of nodeSelector here", first.path)
		}
	}
	if first == nil {
		return kubeVIPMode{}
	}
	return im.kubeVIPEnv(first)
}

// fromElsewhere are the variables whose value may be in another place.
var fromElsewhere = []string{"bgp_routerid", "bgp_peerpass"}

func (im *importer) kubeVIPEnv(env *object) kubeVIPMode {
	for _, name := range env.keys() {
		k, _ := known(env.schema, name)
		if _, value := env.pair(name); value.Kind == yaml.MappingNode && k.fate != needless && !slices.Contains(fromElsewhere, name) {
			env.lose(name, "its value is in another place (valueFrom), which is not read: write it here, and import again")
			*value = *word("", value.Line)
		}
	}
	how := kubeVIPMode{env: env, layer2: env.flag("vip_arp"), bgp: env.flag("bgp_enable")}
	if link := cmp.Or(env.text("vip_servicesinterface"), env.text("vip_interface")); link != "lo" {
		how.link = link
	}
	if name := env.text("lb_class_name"); env.flag("lb_class_only") {
		im.class = cmp.Or(im.class, name, "kube-vip.io/kube-vip-class")
	} else if name != "" && name != "kube-vip.io/kube-vip-class" {
		env.lose("lb_class_name", "write services.loadBalancerClass; Services without a class are served too")
	}
	if how.bgp {
		im.kubeVIPRouters(env)
	}
	env.skip("bgp_as", "bgp_peers", "bgp_peeraddress", "bgp_peeras", "bgp_peerpass", "bgp_multihop", "bgp_routerid", "bgp_sourceip", "bgp_hold_time", "bgp_keepalive_interval")
	env.done()
	return how
}

// kubeVIPAnnounces adds the advertisements for the pools of a ConfigMap, which
// are given by the link that has their addresses.
func (im *importer) kubeVIPAnnounces(data *object, how kubeVIPMode, links map[string][]string) {
	if how.env == nil {
		how.layer2 = true
		data.note("", "how kube-vip announces is not in its ConfigMap but in the environment of its pods, which were not read. "+
			"The configuration announces by layer 2 from all nodes: give the file of its DaemonSet or static pod too")
	}
	from := data
	if how.env != nil {
		from = how.env
	}
	if how.bgp {
		im.adverts = append(im.adverts, advertisement{Name: "bgp", product: config.KubeVIP, every: true, BGP: &bgpRule{}, from: from})
	}
	for _, link := range slices.Sorted(maps.Keys(links)) {
		a := advertisement{Name: "layer2", product: config.KubeVIP, every: len(links) == 1, Layer2: &layer2{Interfaces: oneOf(link)}, from: from}
		if !a.every {
			a.Pools = links[link]
		}
		if how.layer2 {
			im.adverts = append(im.adverts, a)
		}
	}
}

// kubeVIPRouters reads the routers that kube-vip has sessions with.
func (im *importer) kubeVIPRouters(env *object) {
	for item := range strings.SplitSeq(env.text("bgp_peers"), ",") {
		if item != "" {
			im.kubeVIPRouter(env, item)
		}
	}
	if address := env.text("bgp_peeraddress"); address != "" {
		p := peer{Address: address, ASN: cmp.Or(env.asn("bgp_peeras"), kubeVIPDefaultASN), password: env.at("bgp_peerpass")}
		if n := env.get("bgp_peerpass"); n != nil && n.Kind == yaml.MappingNode {
			p.PasswordSecret = scalarUnder(under(n, "secretKeyRef"), "name")
		} else {
			p.plain = env.has("bgp_peerpass")
		}
		im.kubeVIPSession(env, "bgp_peeraddress", p, env.flag("bgp_multihop"))
	}
}

// kubeVIPRouter reads one item of bgp_peers:
// address:AS:password:multihop:port:options:BFD.
func (im *importer) kubeVIPRouter(env *object, item string) {
	p := peer{password: env.at("bgp_peers")}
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
	if p.ASN = asn; err != nil && unnumbered {
		p.ASN = string(config.External)
	} else if err != nil {
		env.fault("bgp_peers", "%s has no AS number: expected address:AS", cmp.Or(p.Address, "an item"))
		return
	}
	p.plain = parts[2] != ""
	p.Port, _ = strconv.ParseUint(parts[4], 10, 16)
	if parts[5] != "" {
		env.lose("bgp_peers", "%s: write bgp.peers[].families: [IPv4, IPv6]", parts[5])
	}
	p.BFDProfile = im.kubeVIPDetection(env, strings.Split(parts[6], ";"))
	im.kubeVIPSession(env, "bgp_peers", p, parts[3] == "true")
}

// kubeVIPDetection returns the BFD profile for enabled;receive;transmit;multiplier.
func (im *importer) kubeVIPDetection(env *object, parts []string) string {
	if len(parts) < 4 || parts[0] != "true" {
		return ""
	}
	multiplier, _ := strconv.ParseUint(parts[3], 10, 8)
	b := bfdProfile{
		Name: im.profileName("kube-vip"), DetectMultiplier: multiplier, from: env,
		ReceiveInterval: cmp.Or(parts[1], "300") + "ms", TransmitInterval: cmp.Or(parts[2], "300") + "ms",
	}
	return im.addProfile(b)
}

// kubeVIPDefaultASN is the default of kube-vip's --localAS and --peerAS.
const kubeVIPDefaultASN = 65000

// kubeVIPSession adds a session, with what all of them have in common.
func (im *importer) kubeVIPSession(env *object, key string, p peer, far bool) {
	p.LocalASN = cmp.Or(env.asn("bgp_as"), kubeVIPDefaultASN)
	p.SourceAddress = env.text("bgp_sourceip")
	env.times(&p, "bgp_hold_time", "bgp_keepalive_interval")
	if n := env.get("bgp_routerid"); n != nil && n.Kind == yaml.ScalarNode {
		p.RouterID = env.text("bgp_routerid")
	}
	if far && !p.internal() && p.Interface == "" {
		p.Multihop = ttlAnyHops
	}
	if p.plain {
		p.PasswordSecret = fmt.Sprintf("bgp-%s", unique(p.Address+p.Interface, map[string]bool{}))
	}
	place := *env
	place.path = env.at(key).Path
	im.addPeer(&place, p)
}
