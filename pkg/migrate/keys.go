package migrate

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// fate describes how the import handles another product's key.
type fate string

const (
	kept     fate = "kept"     // converted to an equivalent setting
	lost     fate = "lost"     // cannot be converted, and is reported
	needless fate = "needless" // needs no equivalent
)

// key describes one key of another product. A key that is in none of the key tables is reported as
// unknown.
type key struct {
	name     string // path within the table; several paths may be separated by ", "
	fate     fate
	detail   string // if kept, our key, optionally followed by "; " and differences; otherwise the reason or advice
	value    string // an example value in YAML, for tests
	produces string // text that the example must produce in the configuration, if kept
}

// table lists the keys of one kind of object.
type table struct {
	root string // the name that object.schema refers to
	what string
	keys []key
}

// products contains the key tables of all supported products, and of some for which only
// annotations are recognized.
var products = []struct {
	of     config.Dialect
	name   string
	tables []table
}{
	{config.MetalLB, "MetalLB", metallbTables},
	{config.KubeVIP, "kube-vip", kubevipTables},
	{config.Cilium, "Cilium", ciliumTables},
	{config.PureLB, "PureLB", purelbTables},
	{"", "OpenELB and Calico", otherTables},
}

// closedPorts is why a key is needless that filters the unused ports of a Service IP.
const closedPorts = "other ports of a Service IP [do not reach the node](../datapath.md#ping-and-closed-ports), also with IPVS"

// commonKeys are the standard top-level keys of Kubernetes objects.
var commonKeys = []string{"apiVersion", "kind", "metadata", "spec", "status"}

// level contains the known keys of one mapping.
type level struct {
	keys     map[string]key
	patterns []string // the key names that contain a *, longest first
}

// levels indexes the key tables by schema path, such as "BGPPeer.spec".
var levels = sync.OnceValue(func() map[string]*level {
	out := map[string]*level{}
	for _, p := range products {
		for _, t := range p.tables {
			for _, k := range t.keys {
				for name := range strings.SplitSeq(k.name, ", ") {
					enter(out, t.root, name, k)
				}
			}
		}
	}
	return out
})

// enter adds k to the index all, at the dotted path name below schema. It also adds entries for the
// parent keys.
func enter(all map[string]*level, schema, name string, k key) {
	rest, below := "", false
	if schema != "annotation" { // only annotation names contain literal dots
		name, rest, below = strings.Cut(name, ".")
	}
	at := all[schema]
	if at == nil {
		at = &level{keys: map[string]key{}}
		all[schema] = at
	}
	own := strings.TrimSuffix(name, "[]")
	if _, known := at.keys[own]; !known && strings.Contains(own, "*") {
		at.patterns = append(at.patterns, own)
		slices.SortFunc(at.patterns, func(a, b string) int { return len(b) - len(a) })
	}
	if below {
		enter(all, schema+"."+name, rest, k)
		k = key{fate: kept}
	}
	if _, known := at.keys[own]; !known {
		at.keys[own] = k
	}
}

// lookupKey returns the key table's entry for name in the mapping at schema, such as
// "BGPPeer.spec". It tries an exact match, then wildcards, and returns false for an unknown key.
func lookupKey(schema, name string) (key, bool) {
	at := levels()[schema]
	if at == nil {
		return key{}, false
	}
	if k, is := at.keys[name]; is {
		return k, true
	}
	for _, pattern := range at.patterns {
		if match, err := path.Match(pattern, name); err == nil && match {
			return at.keys[pattern], true
		}
	}
	return key{}, false
}

// otherTables lists the annotations of products whose configuration is not imported.
var otherTables = []table{
	{"annotation", "Service annotations", []key{
		{"lb.kubesphere.io/v1alpha1", lost, "remove it", "openelb", ""},
		{"eip.openelb.kubesphere.io/v1alpha2, projectcalico.org/ipv4pools, projectcalico.org/ipv6pools", lost, "request the pool with ccm-baremetal.io/pool", "lan", ""},
		{"protocol.openelb.kubesphere.io/v1alpha1", lost, "use an advertisement", "layer2", ""},
		{"projectcalico.org/loadBalancerIPs", lost, "request the address with ccm-baremetal.io/addresses", "192.0.2.1", ""},
	}},
}
