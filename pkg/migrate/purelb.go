package migrate

import (
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// purelb converts PureLB's service groups, node agents and BGP configuration.
func (im *importer) purelb() {
	im.pureValues()
	groups := im.objectsOf("purelb.io", "ServiceGroup")
	bound := pureBindings(groups)
	var local, remote []string
	for _, o := range groups {
		spec := o.part("spec")
		switch im.pureGroup(o, spec, bound) {
		case "local":
			local = append(local, o.name)
		case "remote":
			remote = append(remote, o.name)
		}
		finish(o, spec)
	}
	im.pureLayer2(local, len(remote) > 0)
	im.pureRouters()
	if len(remote) > 0 && len(im.peers) > 0 {
		im.adverts = append(im.adverts, advertisement{Name: "routers", Pools: remote, product: config.PureLB, BGP: &bgpRule{}})
	}
}

// pureValues converts PureLB's Helm values to the ServiceGroup and LBNodeAgent objects that the
// chart would create, and imports the loadBalancerClass that the values imply.
func (im *importer) pureValues() {
	for _, o := range im.bare {
		if o.schema != "purelb values" {
			continue
		}
		if g := o.object("serviceGroup"); g.boolean("create", false) {
			im.pureObject(g, "ServiceGroup", g.text("name"), under(g.node, "spec"))
		}
		if a := o.object("lbnodeagent"); a != nil {
			local := &yaml.Node{Kind: yaml.MappingNode, Line: a.node.Line}
			if key, value := a.pair("localint"); key != nil {
				local.Content = append(local.Content, key, value)
			}
			im.pureObject(a, "LBNodeAgent", "default", mapping("local", local))
		}
		if who := o.text("defaultAnnouncer"); who != "" && who != "PureLB" {
			im.useClass(config.PureLB, o, "defaultAnnouncer", "purelb.io/purelb")
		}
		o.done()
	}
}

// pureObject adds a PureLB object with the given kind, name and spec, as the Helm chart would
// create it. from provides the position for messages. It does nothing if spec is nil.
func (im *importer) pureObject(from *object, kind, name string, spec *yaml.Node) {
	if spec == nil {
		return
	}
	o := im.object(from.source, from.path, kind, mapping("spec", spec))
	o.group, o.kind, o.name = "purelb.io", kind, name
	im.objects = append(im.objects, o)
}

// binding lists the PureLB ServiceGroups that are bound to one namespace.
type binding struct {
	groups, defaults []string
	enforced         bool
}

// pureBindings maps each namespace that PureLB's ServiceGroups list to the groups bound to it.
func pureBindings(groups []*object) map[string]binding {
	out := map[string]binding{}
	for _, o := range groups {
		spec := o.part("spec")
		names := spec.stringList("namespaces")
		slices.Sort(names)
		for _, namespace := range slices.Compact(names) {
			b := out[namespace]
			b.groups = append(b.groups, o.name)
			if spec.boolean("namespaceDefault", false) {
				b.defaults = append(b.defaults, o.name)
			}
			b.enforced = b.enforced || spec.boolean("enforceNamespaces", false)
			out[namespace] = b
		}
	}
	return out
}

// serves reports whether group is the namespace's default ServiceGroup, from which Services get an
// address unless they request another group.
func (b binding) serves(group string) bool {
	if len(b.groups) == 1 {
		return b.groups[0] == group
	}
	return slices.Equal(b.defaults, []string{group})
}

// pureGroup imports a PureLB ServiceGroup as a pool. It returns "local" if the addresses are in the
// nodes' subnets, "remote" if they are routed, or "" if the group was skipped. bound is the result
// of pureBindings.
func (im *importer) pureGroup(o, spec *object, bound map[string]binding) string {
	p := pool{sourceName: o.name, product: config.PureLB, labels: o.labels, from: o}
	where := ""
	for _, key := range []string{"local", "remote"} {
		part := spec.object(key)
		if part == nil {
			continue
		}
		if !p.pureRanges(part, key == "remote") {
			spec.skip("namespaces", "enforceNamespaces", "namespaceDefault")
			return ""
		}
		part.done()
		where = key
	}
	if len(p.Addresses) == 0 {
		spec.lose("", "there are no addresses in the group: it is left out")
		return ""
	}
	if where == "remote" && len(im.objectsOf("bgp.purelb.io", "BGPConfiguration")) == 0 {
		spec.lose("remote", "these addresses are routed, but the input has no router: add bgp.peers, or this pool is not announced")
	}
	if where == "local" && scalarUnder(o.node, "apiVersion") != "purelb.io/v2" { // Helm values have no version
		spec.note("local", "imported as layer 2, but in PureLB's v1 API the group is routed if no node is in its subnet. "+
			"In that case, add your routers to bgp.peers, and give this pool a bgp advertisement instead")
	}
	o.pureNamespaces(&p, spec, bound)
	im.addPool(p)
	return where
}

// pureNamespaces sets p's namespace restrictions and autoAssign from the PureLB ServiceGroup o.
// Among groups without namespaces, "default" serves every namespace that has no group of its own,
// and the others allocate only on request.
func (o *object) pureNamespaces(p *pool, spec *object, bound map[string]binding) {
	p.Namespaces = spec.stringList("namespaces")
	spec.skip("enforceNamespaces", "namespaceDefault") // already read by pureBindings
	serves := o.name == "default" && len(p.Namespaces) == 0
	enforced := false
	var others []string // namespaces that have groups of their own
	for namespace, b := range bound {
		if !slices.Contains(p.Namespaces, namespace) {
			if slices.ContainsFunc(b.groups, b.serves) || b.enforced {
				others = append(others, namespace)
			}
			continue
		}
		enforced = enforced || b.enforced
		serves = serves || b.serves(o.name)
	}
	if !serves {
		p.AutoAssign = newFalse()
		o.note("", "as in PureLB, this pool allocates only to Services that request it")
	}
	slices.Sort(others)
	if len(others) > 0 && len(p.Namespaces) == 0 && serves {
		p.NamespaceSelector = []string{"kubernetes.io/metadata.name notin (" + strings.Join(others, ",") + ")"}
	}
	p.setEnforceNamespaces(enforced)
}

// pureRanges adds to p the ranges in the local or remote section of a ServiceGroup, in any of
// PureLB's formats. It returns false if PureLB would reject the group because a range is outside
// its subnet.
func (p *pool) pureRanges(part *object, remote bool) bool {
	ranges := slices.Concat(part.items("v4pools"), part.items("v6pools"))
	for _, key := range []string{"v4pool", "v6pool"} {
		if one := part.object(key); one != nil {
			ranges = append(ranges, one)
		}
	}
	if part.has("pool") {
		ranges = append(ranges, part)
	}
	for _, r := range ranges {
		if !p.pureRange(r, remote) {
			return false
		}
		if r != part {
			r.done()
		}
	}
	p.Addresses = disjoint(p.Addresses)
	return true
}

func (p *pool) pureRange(o *object, remote bool) bool {
	text, subnet := o.text("pool"), o.text("subnet")
	if length := o.text("aggregation"); remote && !slices.Contains([]string{"", "default", "/32", "/128"}, length) {
		o.lose("aggregation", "use advertisements[].bgp.aggregationLength")
	}
	if text == "" {
		return true
	}
	if prefix, err := netip.ParsePrefix(text); err == nil && prefix != prefix.Masked() {
		text = prefix.Addr().String() + "-" + netipx.RangeOfPrefix(prefix).To().String()
		o.note("pool", "the range starts at the given address, as in PureLB: %s", text)
	}
	items := o.address("pool", text)
	for _, item := range items {
		span, wrong := spanOf(item)
		network, err := netip.ParsePrefix(subnet)
		if wrong == nil && (err != nil || !network.Contains(span.From()) || !network.Contains(span.To())) {
			o.lose("pool", "%s is not in the subnet %q: PureLB refuses the whole group for that, so it is left out", item, subnet)
			return false
		}
	}
	p.Addresses = append(p.Addresses, items...)
	return true
}

// pureLayer2 adds a layer 2 advertisement for each PureLB LBNodeAgent, with the agent's Nodes and
// interfaces, or a default advertisement if there are no agents. local names the pools to announce.
// others is true if there are also remote pools, which must be left out.
func (im *importer) pureLayer2(local []string, others bool) {
	a := advertisement{Name: "layer2", product: config.PureLB, allPools: !others, Layer2: &layer2{}}
	if others {
		a.Pools = local
	}
	before := len(im.adverts)
	agents := im.objectsOf("purelb.io", "LBNodeAgent")
	for _, o := range agents {
		spec := o.part("spec")
		one := a
		one.Pools, one.from = slices.Clone(a.Pools), spec
		one.NodeSelector = listOf(spec.object("nodeSelector").selector())
		one.Layer2 = &layer2{Interfaces: spec.pureInterfaces()}
		if len(agents) > 1 {
			one.Name = o.name
			if len(one.NodeSelector) == 0 {
				spec.note("", "in PureLB it applies to the Nodes that no other LBNodeAgent selects; here it applies to all Nodes: add a nodeSelector if that matters")
			}
		}
		im.adverts = append(im.adverts, one)
		finish(o, spec)
	}
	if len(local) == 0 {
		im.adverts = im.adverts[:before]
	} else if len(agents) == 0 {
		im.adverts = append(im.adverts, a)
	}
}

// pureInterfaces returns the interface names and globs in o, an LBNodeAgent spec. Nil means the
// default: the interface whose subnet contains the address.
func (o *object) pureInterfaces() []string {
	local := o.object("local")
	defer local.done()
	var out []string
	byRoute := true
	for _, key := range []string{"localint", "localInterface"} {
		if text := local.text(key); text != "" && text != "default" {
			out, byRoute = append(out, local.globs(key, text)...), false
		}
	}
	more := local.stringList("interfaces")
	if byRoute && len(more) > 0 {
		local.note("interfaces", "%s: not needed, because an address is announced on the interface in its subnet", quoted(more))
		return nil
	}
	out = append(out, more...)
	slices.Sort(out)
	return slices.Compact(out)
}

// pureRouters imports the BGP peers from the BGPConfigurations of PureLB's bundled GoBGP.
func (im *importer) pureRouters() {
	for _, o := range im.objectsOf("bgp.purelb.io", "BGPConfiguration") {
		spec := o.part("spec")
		global := spec.object("global")
		asn := global.asn("asn")
		for _, n := range spec.items("neighbors") {
			c := n.part("config")
			p := peer{LocalASN: c.asn("localAsn"), ASN: c.asn("peerAsn"), Address: c.text("neighborAddress"), Interface: c.text("neighborInterface"), VRF: c.text("vrf")}
			if p.LocalASN == 0 {
				p.LocalASN = asn
			}
			p.NodeSelector = listOf(n.object("nodeSelector").selector())
			p.PasswordSecret, p.password = c.object("authPasswordSecretRef").text("name"), c.at("authPasswordSecretRef")
			if c.has("authPassword") {
				p.PasswordSecret, p.plainPassword = "bgp-"+uniqueName(p.Address, map[string]bool{}), true
			}
			n.object("ebgpMultihop").pureHops(&p)
			n.object("timers").pureTimers(&p)
			transport := n.object("transport")
			p.SourceAddress = transport.text("localAddress")
			im.addPeer(c, p)
			transport.done()
			c.done()
			n.done()
		}
		global.done()
		finish(o, spec)
	}
}

// pureHops sets p.Multihop from o, a PureLB neighbour's ebgpMultihop section, if it is enabled and
// p is an eBGP peer.
func (o *object) pureHops(p *peer) {
	ttl := o.number("multihopTtl", 255)
	if o.boolean("enabled", false) && !p.internal() {
		p.Multihop = min(max(ttl, 2), ttlAnyHops)
	}
	o.done()
}

// pureTimers sets p's hold, keepalive and connect times from o, a PureLB neighbour's timers
// section.
func (o *object) pureTimers(p *peer) {
	if timers := o.object("config"); timers != nil {
		timers.timers(p, "holdTime", "keepaliveInterval")
		p.ConnectTime = timers.duration("connectRetry")
		timers.done()
	}
	o.done()
}
