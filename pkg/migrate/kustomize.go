package migrate

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// isKustomization reports whether o is a kustomization file or a Flux Kustomization.
func isKustomization(o *object) bool {
	bare := o.kind == "" && slices.ContainsFunc([]string{"resources", "bases", "components", "configMapGenerator", "helmCharts", "patchesStrategicMerge"}, o.isList)
	return strings.HasPrefix(o.group, "kustomize.") || bare
}

func (o *object) isList(key string) bool {
	n := under(o.node, key)
	return n != nil && n.Kind == yaml.SequenceNode
}

// kustomization collects the configuration inside the kustomization o: generated ConfigMaps and
// Helm values. It does not apply patches, and reports a loss if they target load balancer objects.
func (im *importer) kustomization(o *object, at place) {
	im.searchMapping(at, o.node)
	if n := under(o.node, "configMapGenerator"); n != nil {
		for _, g := range n.Content {
			im.generated(o.source, merged(resolved(g)))
		}
	}
	for _, key := range o.keys() {
		if _, value := o.pair(key); slices.Contains(inactiveKeys[2:], key) && patchesLoadBalancer(value) {
			o.lose(key, "modifies load balancer objects, but the import does not apply patches: %s", renderKustomize(o.source))
		}
	}
}

// renderKustomize returns advice to import the output of kubectl kustomize for the directory of the
// file source.
func renderKustomize(source string) string {
	return "import the rendered result, kubectl kustomize " + path.Dir(source) + " | ccm-baremetal import -"
}

var ourKinds = regexp.MustCompile(`\b(?:` + strings.Join(slices.Concat(kinds["metallb.io"], kinds["cilium.io"], kinds["purelb.io"]), "|") + `|kubevip)\b`)

// patchesLoadBalancer reports whether the patch n mentions a supported load balancer kind, or
// kube-vip's ConfigMap.
func patchesLoadBalancer(n *yaml.Node) bool {
	n = resolved(n)
	return n.Kind == yaml.ScalarNode && ourKinds.MatchString(n.Value) || slices.ContainsFunc(n.Content, patchesLoadBalancer)
}

// generated builds a ConfigMap from the literals of a kustomize configMapGenerator entry, and
// collects it. Files that the generator refers to are imported as separate sources.
func (im *importer) generated(source string, generator *yaml.Node) {
	literals := under(generator, "literals")
	if literals == nil {
		return
	}
	data := &yaml.Node{Kind: yaml.MappingNode, Line: literals.Line}
	for _, l := range literals.Content {
		key, value, _ := strings.Cut(l.Value, "=")
		data.Content = append(data.Content, stringNode(key, l.Line), stringNode(strings.Trim(value, `"'`), l.Line))
	}
	im.add(source, mapping(
		"apiVersion", stringNode("v1", generator.Line), "kind", stringNode("ConfigMap", generator.Line),
		"metadata", mapping("name", stringNode(scalarUnder(generator, "name"), generator.Line)), "data", data,
	), 1)
}

// mapping builds a YAML mapping from alternating string keys and *yaml.Node values.
func mapping(pairs ...any) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; i < len(pairs); i += 2 {
		value := pairs[i+1].(*yaml.Node)
		out.Line = value.Line
		out.Content = append(out.Content, stringNode(pairs[i].(string), value.Line), value)
	}
	return out
}

// stringNode returns a YAML node for a string.
func stringNode(text string, line int) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Line: line}
}
