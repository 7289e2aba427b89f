package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// place is the position of a nested value during the search for embedded configuration.
type place struct {
	source, path, separator string
	line                    int // the key's line; 0 if unknown
	depth                   int

	owner        chartOwner
	inValuesText bool // in a string that is read only because it may have Helm values
}

// below returns the position of p's child key, which is on the given line.
func (p place) below(key string, line int) place {
	p.owner = ownerNamed(key, p.owner)
	if p.path != "" {
		key = p.path + p.separator + key
	}
	p.path, p.separator, p.line = key, ".", line
	return p
}

// inactiveKeys are skipped in the search for embedded configuration, because their content is not
// applied as written. "properties" belongs to a JSON schema, such as a chart's values.schema.json.
var inactiveKeys = []string{"metadata", "status", "patches", "patchesStrategicMerge", "patchesJson6902", "postRenderers", "properties"}

// searchMapping searches the values of the mapping n for embedded load balancer configuration,
// collects it, and reports whether it found any. Examples are Helm values in a HelmRelease,
// Application or HelmChart, and manifests in a ConfigMap or machine configuration. at is the
// position of n.
func (im *importer) searchMapping(at place, n *yaml.Node) bool {
	at.owner = at.ownerIn(n)
	found := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if slices.Contains(inactiveKeys, key.Value) || !im.search(at.below(key.Value, key.Line), n.Content[i+1]) {
			continue
		}
		if found[key.Value] {
			im.addError(Remark{Source: at.source, Line: key.Line, Path: at.below(key.Value, 0).path, Message: "this key appears twice: remove one"})
		}
		found[key.Value] = true
	}
	return len(found) > 0
}

// search recursively searches any YAML value n for load balancer objects and Helm values, collects
// them, and reports whether it found any. at is the position of n.
func (im *importer) search(at place, n *yaml.Node) bool {
	n = merged(resolved(n))
	found := false
	switch {
	case at.depth > 4*maxDepth:
	case n.Kind == yaml.SequenceNode:
		for i, item := range n.Content {
			next := at
			next.path, next.line, next.depth = fmt.Sprintf("%s[%d]", at.path, i), item.Line, at.depth+1
			found = im.search(next, item) || found
		}
	case n.Kind == yaml.ScalarNode && configPattern.MatchString(n.Value):
		return im.searchText(at, n)
	case n.Kind == yaml.ScalarNode && valuesPattern.MatchString(n.Value):
		at.inValuesText = true
		return im.searchText(at, n)
	case n.Kind != yaml.MappingNode || isPlaceholder(n):
	case isObject(n) && !at.mayBeOtherValues():
		im.add(at.source, n, at.depth+1)
		return true
	case at.hasValues(n):
		im.addValues(at, n)
		return true
	case strings.HasPrefix(scalarUnder(n, "name"), "configInline"):
		im.lose(Remark{Source: at.source, Line: n.Line, Path: at.path, Message: "configuration that is set as a parameter is not read: write it into the values, or import from the cluster"})
	default:
		at.depth++
		return im.searchMapping(at, n)
	}
	return found
}

// hereDocument matches the start of a shell here-document, such as <<EOF.
var hereDocument = regexp.MustCompile(`(?m)^[^#\n]*<<-? ?['"]?\w`)

// searchText parses the string n as YAML, collects the load balancer configuration in it, and
// reports whether it found any. Invalid YAML is an error and counts as found, except that a shell
// script is reported as a loss, and that some Helm values are skipped.
func (im *importer) searchText(at place, n *yaml.Node) bool {
	t := text{source: at.source, path: at.path, yaml: n.Value, before: at.line - 1, inline: true}
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		t.before, t.inline = n.Line, false
	}
	roots, invalidYAML := im.documents(t)
	if invalidYAML != nil && at.ignoresInvalidValues(n) {
		if at.owner == supportedProduct {
			im.noConfiguration(*invalidYAML)
		}
		return false
	}
	if invalidYAML != nil && hereDocument.MatchString(n.Value) {
		im.lose(Remark{Source: at.source, Line: at.line, Path: at.path, Message: "a script writes load balancer configuration, and scripts are not read: if it has been applied, import from the cluster"})
		return false
	}
	if invalidYAML != nil {
		im.addError(*invalidYAML)
	}
	found := invalidYAML != nil
	for _, root := range roots {
		next := at
		next.depth++
		found = im.search(next, root) || found
	}
	return found
}

// isObject reports whether n is a custom resource of a recognized load balancer, or a v1 List.
func isObject(n *yaml.Node) bool {
	apiVersion, kind := scalarUnder(n, "apiVersion"), scalarUnder(n, "kind")
	group, _, _ := strings.Cut(apiVersion, "/")
	o := &object{node: n, group: group, kind: kind}
	unconverted := under(n, "metadata") != nil && o.unconverted() != nil // a reference has no metadata
	return slices.Contains(kinds[group], kind) || unconverted || group == "v1" && kind == "List"
}

// under returns the value of key in the mapping n, with aliases and merge keys resolved. It returns
// nil if n is not a mapping or lacks the key.
func under(n *yaml.Node, key string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return merged(resolved(n.Content[i+1]))
		}
	}
	return nil
}

// scalarUnder returns the scalar value of key in the mapping n, or "" if there is none.
func scalarUnder(n *yaml.Node, key string) string {
	if value := under(n, key); value != nil && value.Kind == yaml.ScalarNode {
		return value.Value
	}
	return ""
}

// itemsUnder returns the items of the list under key in the mapping n, with aliases and merge keys
// resolved. It returns nil if there is no such list.
func itemsUnder(n *yaml.Node, key string) (items []*yaml.Node) {
	if list := under(n, key); list != nil && list.Kind == yaml.SequenceNode {
		for _, item := range list.Content {
			items = append(items, merged(resolved(item)))
		}
	}
	return items
}

// detectSchema identifies a mapping that is not a Kubernetes object, such as Helm values or
// MetalLB's legacy configuration, by its characteristic keys. It returns the name of the matching
// key table, or "" if n is not recognized.
func detectSchema(n *yaml.Node) string {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return under(n, name) != nil })
	}
	switch {
	case has("configInline", "existingConfigMap", "arpAddresses", "frrk8s", "speaker"):
		return "values"
	case has("address-pools", "bgp-communities", "bfd-profiles") || hasRouters(under(n, "peers")):
		return "config"
	case has("serviceGroup", "lbnodeagent"):
		return "purelb values"
	case isKubeVIP(under(n, "cm")):
		return "kubevip"
	case hasPrefixed(under(n, "env"), kubeVIPVariables...):
		return "env"
	}
	return ""
}

// hasRouters reports whether n is a list of BGP peers in MetalLB's legacy format.
func hasRouters(n *yaml.Node) bool {
	return n != nil && n.Kind == yaml.SequenceNode && slices.ContainsFunc(n.Content, func(item *yaml.Node) bool {
		return under(merged(resolved(item)), "peer-address") != nil
	})
}

// hasPrefixed reports whether n is a mapping with a key that starts with one of prefixes.
func hasPrefixed(n *yaml.Node, prefixes ...string) bool {
	return n != nil && n.Kind == yaml.MappingNode && slices.ContainsFunc((&object{node: n}).keys(), func(key string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
	})
}

// addValues queues n for conversion. n contains Helm values or other load balancer configuration
// that is not a Kubernetes object.
func (im *importer) addValues(at place, n *yaml.Node) {
	if o := im.object(at.source, at.path, detectSchema(n), n); o != nil {
		if at.separator != "" && at.path != "" {
			o.separator = at.separator
		}
		im.bare = append(im.bare, o)
	}
}
