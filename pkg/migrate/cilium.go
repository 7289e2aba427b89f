package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The pseudo-labels with which Cilium selects Services by namespace and name.
const (
	serviceNamespace = "io.kubernetes.service.namespace"
	serviceName      = "io.kubernetes.service.name"
)

// cilium converts Cilium's pools, layer 2 policies and BGP resources.
func (im *importer) cilium() {
	for _, o := range im.objectsOf("cilium.io", "CiliumLoadBalancerIPPool") {
		im.ciliumPool(o)
	}
	for _, o := range im.objectsOf("cilium.io", "CiliumL2AnnouncementPolicy") {
		im.ciliumL2(o)
	}
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPPeeringPolicy") {
		im.ciliumPeering(o)
	}
	im.ciliumBGP()
}

// ciliumNodes converts o's nodeSelector to a list with one selector string, or nil if it selects
// all Nodes.
func (o *object) ciliumNodes() []string { return listOf(o.object("nodeSelector").selector()) }

// hasIPv6 reports whether the pool has IPv6 addresses.
func (p pool) hasIPv6() bool {
	return slices.ContainsFunc(p.Addresses, func(item string) bool { return strings.Contains(item, ":") })
}

func (im *importer) ciliumPool(o *object) {
	spec := o.part("spec")
	p := pool{sourceName: o.name, product: config.Cilium, labels: o.labels, from: o}
	cidrs := p.ciliumBlocks(spec)
	switch edge := spec.text("allowFirstLastIPs"); {
	case edge == "No":
		p.Exclude = spec.ends("allowFirstLastIPs", cidrs)
	case edge == "" && len(cidrs) > 0:
		spec.note("allowFirstLastIPs", "not set: Cilium allocates the first and last addresses of a CIDR only since 1.16. The new pool includes them; if your version is older and they must not be used, list them under exclude")
	}
	if spec.boolean("disabled", false) {
		p.State = "draining"
	}
	spec.object("serviceSelector").ciliumServices(&p)
	finish(o, spec)
	if len(p.Addresses) == 0 {
		spec.lose("", "the pool has no addresses, so it is left out")
		return
	}
	im.addPool(p)
}

// ciliumBlocks adds the address blocks in a Cilium pool's spec to p, and returns the blocks that
// are CIDRs.
func (p *pool) ciliumBlocks(spec *object) []string {
	var cidrs []string
	for _, b := range slices.Concat(spec.items("cidrs"), spec.items("blocks")) {
		switch cidr, start := b.text("cidr"), b.text("start"); {
		case cidr != "":
			block := b.address("cidr", cidr)
			cidrs, p.Addresses = append(cidrs, block...), append(p.Addresses, block...)
			if start != "" || b.has("stop") {
				b.skip("stop")
				b.note("", "start and stop are left out, because cidr overrides them in Cilium")
			}
		case start != "":
			text := start
			if stop := b.text("stop"); stop != "" && stop != start {
				text += "-" + stop
			}
			p.Addresses = append(p.Addresses, b.address("start", text)...)
		}
		b.done()
	}
	return cidrs
}

// ciliumServices converts o, a Cilium pool's serviceSelector, to p's namespace and Service
// restrictions. Restrictions that cannot be enforced are reported as losses. o may be nil.
func (o *object) ciliumServices(p *pool) {
	if o == nil {
		return
	}
	own, namespaces, name := splitSelector(o.selector())
	if own == everyService {
		own = ""
		if name == "" && namespaces.isEmpty() {
			o.note("", readAsAllServices)
		}
	}
	p.Namespaces, p.NamespaceSelector, p.ServiceSelector = namespaces.names, listOf(namespaces.selector), listOf(own)
	p.setEnforceNamespaces(true)
	if name != "" {
		p.AutoAssign = newFalse()
		o.lose("", "%s: pools cannot select a Service by name: use pools[].reservations. The pool allocates only on request, so other Services do not get its addresses automatically", name)
	}
	if own != "" {
		o.lose("", "applies only to automatic allocation: a Service that requests this pool or its addresses gets them regardless of its labels")
	}
}

// namespaceSelection selects namespaces by name or by label selector.
type namespaceSelection struct {
	names    []string
	selector string
}

func (s namespaceSelection) isEmpty() bool { return len(s.names) == 0 && s.selector == "" }

// splitSelector splits a Cilium Service selector into its requirements on ordinary labels, on the
// namespace, and on the Service's name.
func splitSelector(text string) (own string, namespaces namespaceSelection, name string) {
	var labels, others, names []string
	for _, r := range requirements(text) {
		switch {
		case r == serviceNamespace || strings.HasPrefix(r, serviceNamespace+"=") || strings.HasPrefix(r, serviceNamespace+" "):
			if value, ok := strings.CutPrefix(r, serviceNamespace+"="); ok {
				namespaces.names = append(namespaces.names, value)
			} else {
				others = append(others, "kubernetes.io/metadata.name"+strings.TrimPrefix(r, serviceNamespace))
			}
		case strings.Contains(r, serviceName):
			names = append(names, r)
		default:
			labels = append(labels, r)
		}
	}
	if len(others) > 0 { // the requirements are ANDed, so they must form one selector
		for _, n := range namespaces.names {
			others = append(others, "kubernetes.io/metadata.name="+n)
		}
		namespaces.names = nil
	}
	namespaces.selector = strings.Join(others, ",")
	return strings.Join(labels, ","), namespaces, strings.Join(names, ",")
}

// requirements splits a selector at the commas that are not in parentheses.
func requirements(text string) []string {
	var out []string
	depth, begin := 0, 0
	for i, r := range text + "," {
		switch {
		case r == '(':
			depth++
		case r == ')':
			depth--
		case r == ',' && depth == 0:
			if i > begin {
				out = append(out, text[begin:i])
			}
			begin = i + 1
		}
	}
	return out
}

func (im *importer) ciliumL2(o *object) {
	spec := o.part("spec")
	a := advertisement{Name: o.name, product: config.Cilium, allPools: true, Layer2: &layer2{}, from: spec}
	im.ciliumSelected(spec, "serviceSelector", spec.object("serviceSelector").selector(), &a)
	a.NodeSelector = spec.ciliumNodes()
	a.Layer2.Interfaces = spec.interfaces("interfaces")
	balancers := spec.boolean("loadBalancerIPs", false)
	finish(o, spec)
	if !balancers {
		spec.note("loadBalancerIPs", "not true, so the policy announces no load balancer IPs and is not imported")
		return
	}
	im.adverts = append(im.adverts, a)
}

// ciliumSelected restricts a to the Services that a Cilium selector matches. Our advertisements
// cannot select namespaces, so it restricts a to the pools dedicated to those namespaces, if the
// pools divide that way. Requirements that cannot be converted are reported as losses at key in o.
func (im *importer) ciliumSelected(o *object, key, selector string, a *advertisement) {
	own, namespaces, name := splitSelector(selector)
	a.ServiceSelector = listOf(own)
	if name != "" {
		o.lose(key, "%s: advertisements cannot select a Service by name: label the Service, and use serviceSelector", name)
	}
	if namespaces.isEmpty() {
		return
	}
	inside, divided := im.poolsDedicatedTo(namespaces.names)
	if divided && namespaces.selector == "" {
		a.allPools, a.Pools = false, inside
		return
	}
	which := cmp.Or(strings.Join(namespaces.names, ", "), namespaces.selector)
	o.lose(key, "Cilium announces only Services in some namespaces (%s), but the new advertisement covers all namespaces: give these namespaces their own pool (pools[].namespaces), and list it in the advertisement's pools", which)
}

// poolsDedicatedTo returns the names of the Cilium pools that serve only namespaces from the given
// list. divided reports whether there is such a pool and no other Cilium pool can serve these
// namespaces.
func (im *importer) poolsDedicatedTo(namespaces []string) (inside []string, divided bool) {
	divided = true
	for _, p := range im.pools {
		among := func(name string) bool { return slices.Contains(namespaces, name) }
		switch {
		case p.product != config.Cilium:
		case len(p.Namespaces) == 0 || len(p.NamespaceSelector) > 0:
			divided = false
		case !slices.ContainsFunc(p.Namespaces, func(name string) bool { return !among(name) }):
			inside = append(inside, p.sourceName)
		case slices.ContainsFunc(p.Namespaces, among):
			divided = false
		}
	}
	return inside, divided && len(inside) > 0
}
