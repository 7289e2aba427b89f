package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// fixtures maps each key table to a base object for its examples, and the other objects that the
// import needs.
var fixtures = map[string]struct{ object, others string }{
	"IPAddressPool":               {ipAddressPool, l2Advertisement},
	"AddressPool":                 {"apiVersion: metallb.io/v1beta1\nkind: AddressPool\nmetadata: {name: lan}\nspec: {protocol: layer2, addresses: [192.0.2.0/29, '2001:db8::/125']}\n", bgpPeer},
	"L2Advertisement":             {l2Advertisement, ipAddressPool},
	"BGPAdvertisement":            {bgpAdvertisement, ipAddressPool + "---\n" + bgpPeer},
	"BGPPeer":                     {bgpPeer, ipAddressPool + "---\n" + bgpAdvertisement + "---\n" + bfdProfileFast},
	"BFDProfile":                  {bfdProfileFast, ipAddressPool},
	"config":                      {"peers: [{my-asn: 64500, peer-asn: 64501, peer-address: 198.51.100.1}]\naddress-pools: [{name: lan, protocol: layer2, addresses: [192.0.2.0/29, '2001:db8::/125']}]\nbfd-profiles: [{name: fast}]\n", ""},
	"values":                      {"speaker: {enabled: true}\n", ipAddressPool},
	"speaker":                     {"apiVersion: apps/v1\nkind: DaemonSet\nmetadata: {name: speaker}\nspec: {template: {spec: {containers: [{env: [{name: METALLB_NODE_NAME}], args: []}]}}}\n", ipAddressPool},
	"annotation":                  {"apiVersion: v1\nkind: Service\nmetadata: {name: web, annotations: {}}\nspec: {type: LoadBalancer}\n", ciliumPool + "---\n" + ciliumL2Policy},
	"kubevip":                     {"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip}\ndata: {range-global: 192.0.2.1-192.0.2.6}\n", ""},
	"env":                         {"env: {vip_arp: 'true'}\n", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip}\ndata: {range-global: 192.0.2.1-192.0.2.6}\n"},
	"CiliumLoadBalancerIPPool":    {ciliumPool, ""},
	"CiliumL2AnnouncementPolicy":  {ciliumL2Policy, ciliumPool},
	"CiliumBGPPeeringPolicy":      {"apiVersion: cilium.io/v2\nkind: CiliumBGPPeeringPolicy\nmetadata: {name: p}\nspec: {virtualRouters: [{localASN: 64500, serviceSelector: {}, neighbors: [{peerAddress: 198.51.100.1/32, peerASN: 64501}]}]}\n", ciliumPool},
	"CiliumBGPClusterConfig":      {ciliumCluster, ciliumPool + "---\n" + ciliumPeerConfig + "---\n" + ciliumRoutes},
	"CiliumBGPPeerConfig":         {ciliumPeerConfig, ciliumPool + "---\n" + ciliumCluster + "---\n" + ciliumRoutes},
	"CiliumBGPAdvertisement":      {ciliumRoutes, ciliumPool + "---\n" + ciliumCluster + "---\n" + ciliumPeerConfig},
	"CiliumBGPNodeConfigOverride": {"apiVersion: cilium.io/v2\nkind: CiliumBGPNodeConfigOverride\nmetadata: {name: n}\n", ciliumPool},
	"ServiceGroup":                {"apiVersion: purelb.io/v2\nkind: ServiceGroup\nmetadata: {name: default}\nspec: {local: {v4pools: [{pool: 192.0.2.0/29, subnet: 192.0.2.0/24}]}}\n", ""},
	"LBNodeAgent":                 {"apiVersion: purelb.io/v2\nkind: LBNodeAgent\nmetadata: {name: default}\nspec: {local: {}}\n", "apiVersion: purelb.io/v2\nkind: ServiceGroup\nmetadata: {name: default}\nspec: {local: {v4pool: {pool: 192.0.2.0/29, subnet: 192.0.2.0/24}}}\n"},
	"BGPConfiguration":            {"apiVersion: bgp.purelb.io/v1\nkind: BGPConfiguration\nmetadata: {name: default}\nspec: {global: {asn: 64500}, neighbors: [{config: {neighborAddress: 198.51.100.1, peerAsn: 64501}}]}\n", "apiVersion: purelb.io/v2\nkind: ServiceGroup\nmetadata: {name: default}\nspec: {remote: {v4pool: {pool: 192.0.2.0/29, subnet: 192.0.2.0/24}}}\n"},
	"purelb values":               {"serviceGroup: {create: true, name: default, spec: {local: {v4pool: {pool: 192.0.2.0/29, subnet: 192.0.2.0/24}}}}\n", ""},
}

const (
	ipAddressPool    = "apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: lan, labels: {net: lan}}\nspec: {addresses: [192.0.2.0/29, '2001:db8::/125']}\n"
	l2Advertisement  = "apiVersion: metallb.io/v1beta1\nkind: L2Advertisement\nmetadata: {name: adv}\nspec: {}\n"
	bgpAdvertisement = "apiVersion: metallb.io/v1beta1\nkind: BGPAdvertisement\nmetadata: {name: adv}\nspec: {}\n"
	bgpPeer          = "apiVersion: metallb.io/v1beta2\nkind: BGPPeer\nmetadata: {name: tor}\nspec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1}\n"
	bfdProfileFast   = "apiVersion: metallb.io/v1beta1\nkind: BFDProfile\nmetadata: {name: fast}\nspec: {}\n"
	ciliumPool       = "apiVersion: cilium.io/v2\nkind: CiliumLoadBalancerIPPool\nmetadata: {name: lan}\nspec: {allowFirstLastIPs: 'Yes', blocks: [{cidr: 192.0.2.0/29}, {cidr: '2001:db8::/125'}]}\n"
	ciliumL2Policy   = "apiVersion: cilium.io/v2\nkind: CiliumL2AnnouncementPolicy\nmetadata: {name: l2}\nspec: {loadBalancerIPs: true}\n"
	ciliumCluster    = "apiVersion: cilium.io/v2\nkind: CiliumBGPClusterConfig\nmetadata: {name: c}\nspec: {bgpInstances: [{localASN: 64500, peers: [{name: tor, peerAddress: 198.51.100.1, peerASN: 64501, peerConfigRef: {name: pc}}]}]}\n"
	ciliumPeerConfig = "apiVersion: cilium.io/v2\nkind: CiliumBGPPeerConfig\nmetadata: {name: pc}\nspec: {families: [{afi: ipv4, safi: unicast, advertisements: {matchLabels: {advertise: bgp}}}]}\n"
	ciliumRoutes     = "apiVersion: cilium.io/v2\nkind: CiliumBGPAdvertisement\nmetadata: {name: adv, labels: {advertise: bgp}}\nspec: {advertisements: [{advertisementType: Service, service: {addresses: [LoadBalancerIP]}, selector: {}}]}\n"
)

// fixtureChanges maps key prefixes to the changes that their examples need in the base object. An
// empty value removes a conflicting key.
var fixtureChanges = map[string]map[string]string{
	"BGPPeer.spec.interface":                       {"spec.peerAddress": ""},
	"BGPPeer.spec.dynamicASN":                      {"spec.peerASN": "", "spec.dynamicASN": "external"},
	"AddressPool.spec.bgpAdvertisements":           {"spec.protocol": "bgp"},
	"config.address-pools[].bgp-":                  {"address-pools[].protocol": "bgp"},
	"CiliumLoadBalancerIPPool.spec.blocks[].start": {"spec.blocks[].cidr": ""},
	"kubevip.skip-end":                             {"data.cidr-global": "192.0.2.0/29", "data.range-global": ""},
	"ServiceGroup.spec.local.":                     subnets("spec.local"),
	"ServiceGroup.spec.remote.":                    subnets("spec.remote"),
}

// subnets returns the changes that give a PureLB ServiceGroup the subnets for the example ranges.
// below is "spec.local" or "spec.remote".
func subnets(below string) map[string]string {
	out := map[string]string{below + ".subnet": "192.0.2.0/24", below + ".v4pools[].pool": "192.0.2.0/29"}
	for _, one := range []string{"pool", "pools[]"} {
		out[below+".v4"+one+".subnet"], out[below+".v6"+one+".subnet"] = "192.0.2.0/24", "'2001:db8::/64'"
	}
	if below == "spec.remote" {
		out["spec.local"] = ""
	}
	return out
}

// put sets the value at a key path below n, creating parents as needed. A nil value removes the
// key.
func put(n *yaml.Node, keyPath []string, value *yaml.Node) {
	name, isList := strings.CutSuffix(keyPath[0], "[]")
	at := slices.IndexFunc(n.Content, func(k *yaml.Node) bool { return k.Value == name })
	if at < 0 || at%2 == 1 {
		if value == nil {
			return
		}
		at = len(n.Content)
		child := &yaml.Node{Kind: yaml.MappingNode}
		if isList {
			child = &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
		}
		n.Content = append(n.Content, stringNode(name, 0), child)
	}
	child := n.Content[at+1]
	switch {
	case len(keyPath) == 1 && value == nil:
		n.Content = slices.Delete(n.Content, at, at+2)
	case len(keyPath) == 1:
		n.Content[at+1] = value
	case isList:
		put(child.Content[0], keyPath[1:], value)
	default:
		put(child, keyPath[1:], value)
	}
}

func parsed(t *testing.T, text string) *yaml.Node {
	t.Helper()
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return doc.Content[0]
}

// importFixture imports the base object of the key table root, with the key name set to value
// unless value is empty. It returns the result and the input YAML.
func importFixture(t *testing.T, root, name, value string) (Result, string) {
	t.Helper()
	fixture := fixtures[root]
	n := parsed(t, fixture.object)
	for beginning, changes := range fixtureChanges {
		for keyPath, other := range changes {
			if strings.HasPrefix(root+"."+name, beginning) {
				var to *yaml.Node
				if other != "" {
					to = parsed(t, other)
				}
				put(n, strings.Split(keyPath, "."), to)
			}
		}
	}
	if value != "" {
		put(n, pathTo(root, name), parsed(t, value))
	}
	text, err := yaml.Marshal(n)
	if err != nil {
		t.Fatal(err)
	}
	all := string(text) + "---\n" + fixture.others
	r, err := Import([]Source{{Name: "f", Text: []byte(all)}})
	if err != nil {
		t.Fatalf("%s.%s: %v\n%s", root, name, err, all)
	}
	return r, all
}

// pathTo returns the path of the key name in the base object of the key table root.
func pathTo(root, name string) []string {
	name = strings.NewReplacer("interface-*", "interface-global", "*", "web").Replace(name)
	switch root {
	case "annotation":
		return []string{"metadata", "annotations", name}
	case "kubevip":
		return []string{"data", name}
	case "env":
		return []string{"env", name}
	case "speaker":
		name = "spec.template.spec." + name
	}
	return strings.Split(name, ".")
}

// TestKeysAreConvertedAsDocumented imports each example in the key tables, and checks the
// documented outcome.
func TestKeysAreConvertedAsDocumented(t *testing.T) {
	count := 0
	for _, p := range products {
		for _, table := range p.tables {
			for _, k := range table.keys {
				for name := range strings.SplitSeq(k.name, ", ") {
					if k.value == "" || strings.HasPrefix(name, "--") {
						continue
					}
					count++
					without, _ := importFixture(t, table.root, name, "")
					with, all := importFixture(t, table.root, name, k.value)
					if why := k.mismatch(without, with); why != "" {
						t.Errorf("%s, %s: %s: %s\n%s\n%s%s", p.name, table.root, name, why, all, with.Document, fmt.Sprint(with.Losses))
					}
				}
			}
		}
	}
	if count < 200 {
		t.Errorf("only %d examples", count)
	}
}

// mismatch compares the import results without and with k's example. It describes how they
// contradict k's table entry, or returns "".
func (k key) mismatch(without, with Result) string {
	reported := slices.ContainsFunc(with.Losses, func(r Remark) bool { return strings.Contains(r.Message, k.detail) })
	unknown := slices.ContainsFunc(with.Losses, func(r Remark) bool {
		return strings.Contains(r.Message, "unknown") || strings.Contains(r.Message, "no effect here, and is not carried over")
	})
	hasNoEffect := k.fate == needless
	switch {
	case unknown:
		return "unknown"
	case k.fate == lost && !reported:
		return "no loss"
	case hasNoEffect && string(without.Document) != string(with.Document):
		return "the configuration changes"
	case hasNoEffect && len(with.Losses) > len(without.Losses):
		return "a loss"
	case k.produces != "" && !strings.Contains(string(with.Document), k.produces):
		return "not in the configuration: " + k.produces
	case k.produces != "" && strings.Contains(string(without.Document), k.produces):
		return "in the configuration without it too: " + k.produces
	}
	return ""
}

// TestReferenceOfKeysIsUpToDate checks that docs/reference/import.md matches the key tables.
func TestReferenceOfKeysIsUpToDate(t *testing.T) {
	const page = "../../docs/reference/import.md"
	var b strings.Builder
	b.WriteString(keysHead)
	for _, p := range products {
		fmt.Fprintf(&b, "\n## %s\n", p.name)
		for _, table := range p.tables {
			fmt.Fprintf(&b, "\n### %s\n\n", strings.ToUpper(table.what[:1])+table.what[1:])
			if rows := table.rows(p.of != ""); rows != "" {
				b.WriteString("| Key | Becomes |\n|---|---|\n" + rows)
			} else {
				b.WriteString("All keys are converted.\n")
			}
		}
	}
	golden.Check(t, page, b.String())
}

// becomes returns the reference's table cell that describes how k is converted.
func (k key) becomes() string {
	if k.fate != kept {
		return string(k.fate) + ": " + k.detail
	}
	where, more, differs := strings.Cut(k.detail, ";")
	if strings.Contains(where, ".") || strings.HasSuffix(where, "[]") || where == "excludeLabel" {
		where = "`" + where + "`"
	}
	if differs {
		where += ";" + more
	}
	return where
}

// hasCaveat reports whether there is more to say about k than which of our keys it becomes.
func (k key) hasCaveat() bool {
	outcome := k.becomes()
	return !strings.HasPrefix(outcome, "`") || strings.Contains(outcome, ";")
}

// rows renders the keys of t that have a caveat as Markdown table rows. Keys with the same outcome share a
// row. Beside a row for all remaining keys, it omits none, because they would seem to match that row.
//
// If the product is imported, its users read the advice for lost keys in the report, so these keys
// share the last row. TestKeysAreConvertedAsDocumented checks that advice for every key with an
// example, except for flags.
func (t table) rows(imported bool) string {
	hasRemainder := slices.ContainsFunc(t.keys, func(k key) bool { return k.fate != kept && strings.Contains("."+k.name, ".*") })
	var outcomes, reported []string
	names := map[string][]string{}
	for _, k := range t.keys {
		if !k.hasCaveat() && !hasRemainder {
			continue
		}
		hasTestedAdvice := k.value != "" && !strings.HasPrefix(k.name, "--")
		if imported && k.fate == lost && hasTestedAdvice {
			reported = append(reported, strings.Split(k.name, ", ")...)
			continue
		}
		outcome := k.becomes()
		if names[outcome] == nil {
			outcomes = append(outcomes, outcome)
		}
		names[outcome] = append(names[outcome], strings.Split(k.name, ", ")...)
	}
	var b strings.Builder
	for _, outcome := range outcomes {
		fmt.Fprintf(&b, "| `%s` | %s |\n", strings.Join(names[outcome], "`, `"), outcome)
	}
	if len(reported) > 0 {
		fmt.Fprintf(&b, "| `%s` | %s |\n", strings.Join(reported, "`, `"), lost)
	}
	return b.String()
}

const keysHead = `<!-- Generated from the source by: make update -->
# How other products' settings are imported

` + "`ccm-baremetal import`" + ` converts these objects to a [configuration](configuration.md). The
[migration guide](../migrate.md) has the steps. The tables omit most keys that have an exact
equivalent.

- **Lost** keys cannot be converted. Like unknown keys, they are reported with their location and
  advice, and the exit code is 3. The advice names a replacement if there is one. DHCP, dynamic
  DNS, UPnP, traffic mirroring, external allocators such as NetBox, and routes to pods have none.
- **Needless** keys need no equivalent, and are skipped.
- **Understood** annotations [keep working](services.md#annotations).

Values that had no effect are ignored: empty strings, empty lists and ` + "`false`" + `. Input is read as
YAML 1.1, with ` + "`yes`, `on`" + `, aliases and merge keys. A ` + "`*`" + ` matches keys that no other row lists.
A repeated environment variable or flag has its last value.

Helm values can be a file, or part of an object such as a HelmChart, an Application or a ConfigMap,
also as a string. Values in a Secret are not read. Invalid YAML with pools or kube-vip's settings is
an error.

The load balancer resources of OpenELB, Calico and loxilb are not converted. Each is reported, with
advice on how to replace it. With MetalLB's operator, import the speakers' DaemonSet too.
`
