package migrate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// kubeVIPPoolPrefixes are the prefixes of the pool keys in the ConfigMap of kube-vip's cloud
// provider.
var kubeVIPPoolPrefixes = []string{"cidr-", "range-"}

// isKubeVIP reports whether a ConfigMap's data defines pools for kube-vip's cloud provider.
func isKubeVIP(configMap *yaml.Node) bool {
	return hasPrefixed(under(configMap, "data"), kubeVIPPoolPrefixes...)
}

// kubevip imports kube-vip: the ConfigMaps of its cloud provider, which allocates addresses, and
// the settings of its pods, which announce them.
func (im *importer) kubevip() {
	var all []*object
	for _, o := range im.objectsOf("v1", "ConfigMap") {
		if o.isConfiguration() {
			all = append(all, o.part("data"))
			if !slices.Contains([]string{"kubevip", "plndr", "kube-vip-cloud-provider"}, o.name) {
				o.note("", "kube-vip's provider reads the ConfigMap kubevip, unless KUBEVIP_CONFIG_MAP names another. %s is imported anyway", o.name)
			}
		}
	}
	for _, o := range im.bare {
		if o.schema == "kubevip" {
			all = append(all, o.object("cm").object("data"))
		}
	}
	im.kubeVIPMode = im.kubeVIPPods(slices.ContainsFunc(all, (*object).hasKubeVIPPool))
	for _, data := range all {
		im.kubeVIPMap(data.as("kubevip"), im.kubeVIPMode)
	}
}

// adviceWithoutPools returns how to go on if the sources have no pool. kube-vip needs none if it runs
// without its cloud provider, and each Service requests its own IP.
func (im *importer) adviceWithoutPools() string {
	usesKubeVIP := im.kubeVIPMode.env != nil || im.kubeVIPMode.stays || slices.ContainsFunc(im.objectsOf("v1", "Service"), (*object).hasKubeVIPAnnotation)
	hasProvider := slices.ContainsFunc(im.objectsOf("v1", "ConfigMap"), func(o *object) bool { return isKubeVIP(o.node) })
	if !usesKubeVIP || hasProvider {
		return "there is nothing to convert"
	}
	return "if kube-vip runs without its cloud provider, also import a file with a range that contains the Services' IPs: " +
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip}, data: {range-global: FIRST-LAST}} (see docs/migrate.md#from-kube-vip)"
}

// hasKubeVIPAnnotation reports whether o has one of kube-vip's annotations.
func (o *object) hasKubeVIPAnnotation() bool {
	return hasPrefixed(under(under(o.node, "metadata"), "annotations"), "kube-vip.io/")
}

// kubeVIPDHCP is the address with which a kube-vip pool selects DHCP.
const kubeVIPDHCP = "0.0.0.0/32"

// hasKubeVIPPool reports whether o, the data of a kube-vip ConfigMap, has a pool that can be
// imported. o may be nil.
func (o *object) hasKubeVIPPool() bool {
	return slices.ContainsFunc(o.keys(), func(key string) bool {
		isPool := slices.ContainsFunc(kubeVIPPoolPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		text := scalarUnder(o.node, key)
		return isPool && text != "" && !strings.Contains(text, kubeVIPDHCP)
	})
}

// kubeVIPMap converts the data of a kube-vip ConfigMap to pools, and adds advertisements according
// to how. For each namespace, kube-vip uses only the first existing key of cidr-NAMESPACE,
// cidr-global, range-NAMESPACE and range-global, even if that pool is full.
func (im *importer) kubeVIPMap(data *object, how kubeVIPMode) {
	order := ""
	if data.text("search-order") == "desc" {
		order = "highest"
	}
	global := data.firstOf("cidr-global", "range-global")
	links := map[string][]string{} // pool names by interface
	var own []string
	for _, namespace := range data.namespaces() {
		if im.exceedsLimits() != "" {
			return
		}
		key := "cidr-" + namespace
		if !data.has(key) && global != "cidr-global" {
			key = "range-" + namespace
		}
		if !data.has(key) {
			data.shadowed("range-"+namespace, "cidr-global")
			continue
		}
		data.shadowed(alternativeKey(key), key)
		if im.kubeVIPPool(data, key, pool{Namespaces: []string{namespace}, Order: order}) {
			own = append(own, namespace)
			link := kubeVIPInterface(cmp.Or(data.text("interface-"+namespace), data.text("interface-global"), how.link))
			links[link] = append(links[link], namespace)
			im.kubeVIPLinks[namespace] = link
		}
	}
	if global != "" {
		p := pool{Order: order}
		if len(own) > 0 {
			p.NamespaceSelector = []string{"kubernetes.io/metadata.name notin (" + strings.Join(own, ",") + ")"}
		}
		if im.kubeVIPPool(data, global, p) {
			link := kubeVIPInterface(cmp.Or(data.text("interface-global"), how.link))
			links[link] = append(links[link], "global")
			im.kubeVIPLinks["global"] = link
		}
		data.shadowed(alternativeKey(global), global)
	}
	im.kubeVIPAdvertisements(data, how, links)
	for _, key := range data.keys() {
		if strings.HasPrefix(key, "interface-") && !data.visited[key] && data.has(key) {
			data.lose(key, "interfaces are set per advertisement: give this namespace its own pool, and an advertisement with layer2.interfaces")
		}
	}
	data.done()
}

// kubeVIPPool completes p with the addresses under key in a kube-vip ConfigMap, adds the pool, and
// reports whether it was added. Like kube-vip, the pool skips IPv4 addresses that end in .0 or
// .255.
func (im *importer) kubeVIPPool(data *object, key string, p pool) bool {
	text := data.text(key)
	if strings.Contains(text, kubeVIPDHCP) {
		data.lose(key, "0.0.0.0/32 selects DHCP, which is not supported: specify addresses outside the DHCP server's range")
		return false
	}
	p.sourceName, p.product, p.from = key[strings.Index(key, "-")+1:], config.KubeVIP, data
	p.setEnforceNamespaces(false) // kube-vip announces any IP that a Service requests
	for item := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(item) != "" {
			p.Addresses = append(p.Addresses, data.address(key, item)...)
		}
	}
	if len(p.Addresses) == 0 {
		data.errorf(key, "contains no addresses")
		return false
	}
	if data.text("skip-end-ips-in-cidr") == "true" {
		p.Exclude = data.ends(key, slices.DeleteFunc(slices.Clone(p.Addresses), func(a string) bool { return strings.Contains(a, ":") }))
	}
	p.Addresses = disjoint(p.Addresses)
	p.AvoidBuggyIPs = slices.ContainsFunc(p.Addresses, hasBuggy)
	if name := p.sourceName; name == "ipv4" || name == "ipv6" {
		data.note(key, "applies to the namespace %s, not to an address family, as in kube-vip", name)
	}
	if im.removeOverlap(data, key, &p) {
		im.addPool(p)
		im.kubeVIPTaken.add(p.Addresses)
		return true
	}
	return false
}

// removeOverlap removes from p the addresses that belong to an earlier kube-vip pool, and reports
// whether any remain. The overlap is reported as a loss at key, because kube-vip could allocate
// these addresses from either pool.
func (im *importer) removeOverlap(data *object, key string, p *pool) bool {
	var both, others []string
	for _, item := range p.Addresses {
		if taken := im.kubeVIPTaken.overlapping(item); len(taken) > 0 {
			both, others = append(both, item), append(others, taken...)
		}
	}
	if len(both) == 0 {
		return true
	}
	data.lose(key, "%s: overlaps another key, so kube-vip may allocate addresses twice; the overlap now belongs only to the other pool", strings.Join(both, ", "))
	rest := without(setOf(p.Addresses), setOf(others))
	p.Addresses = ranges(rest)
	p.Exclude = slices.DeleteFunc(p.Exclude, func(text string) bool { return !overlap(rest, text) })
	return len(p.Addresses) > 0
}

// namespaces returns the sorted namespaces that have a cidr- or range- key in o, the data of a
// kube-vip ConfigMap.
func (o *object) namespaces() []string {
	var out []string
	for _, key := range o.keys() {
		for _, prefix := range kubeVIPPoolPrefixes {
			if name, ok := strings.CutPrefix(key, prefix); ok && name != "global" {
				out = append(out, name)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func alternativeKey(key string) string {
	if name, ok := strings.CutPrefix(key, "cidr-"); ok {
		return "range-" + name
	}
	return "cidr-" + strings.TrimPrefix(key, "range-")
}

func (o *object) firstOf(keys ...string) string {
	for _, key := range keys {
		if o.has(key) {
			return key
		}
	}
	return ""
}

// shadowed records a note, if key is set, that it is skipped because the second key overrides it in
// kube-vip too.
func (o *object) shadowed(key, by string) {
	if o.has(key) && key != by {
		o.note(key, "left out, because %s overrides it in kube-vip", by)
	}
}

// ends returns the first and last address of each CIDR in addresses, for a pool's exclude list, and
// records a note at key. It skips CIDRs with at most two addresses, and ends that lie in the
// interior of another CIDR.
func (o *object) ends(key string, addresses []string) []string {
	interior, seen := interiorOf(addresses), map[string]bool{}
	var out []string
	for _, text := range addresses {
		first, last, _ := edges(text)
		for _, end := range []string{first, last} {
			if end != "" && !seen[end] && !interior.Contains(netip.MustParseAddr(end)) {
				seen[end] = true
				out = append(out, end)
			}
		}
	}
	if len(out) > 0 {
		o.note(key, "excluded, as in the original product: %s", strings.Join(out, ", "))
	}
	return out
}

// interiorOf returns the addresses in cidrs, except for the first and last address of each CIDR.
func interiorOf(cidrs []string) *netipx.IPSet {
	var inner []string
	for _, cidr := range cidrs {
		if first, last, ok := edges(cidr); ok {
			inner = append(inner, netip.MustParseAddr(first).Next().String()+"-"+netip.MustParseAddr(last).Prev().String())
		}
	}
	return setOf(inner)
}
