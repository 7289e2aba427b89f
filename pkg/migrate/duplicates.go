package migrate

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// dropDuplicates removes repeated configuration objects, preferring the cluster's copy. Copies in
// files that differ, as in a base and an overlay, are an error, because it is unknown which is
// applied.
func (im *importer) dropDuplicates() {
	first := map[string]*object{}
	im.objects = slices.DeleteFunc(im.objects, func(o *object) bool {
		if !o.isConfiguration() || o.name == "" {
			return false
		}
		identity := o.group + "/" + o.kind + "/" + o.name
		before, seen := first[identity]
		switch {
		case !seen:
			first[identity] = o
		case before.source == Cluster:
			o.note("", "the cluster's object of this name takes precedence")
		case same(before.node, o.node):
			o.note("", "the same object is also in %s: it is read once", before.at("").where())
		default:
			o.errorf("", "a different object of this name is in %s: %s, or name only one of the files", before.at("").where(), renderKustomize(o.source))
		}
		return seen
	})
}

// same reports whether two YAML values are deeply equal, ignoring key order, null values, status,
// and all metadata except labels.
func same(a, b *yaml.Node) bool {
	a, b = merged(resolved(a)), merged(resolved(b))
	if a.Kind != b.Kind || a.Kind == yaml.ScalarNode && a.Value != b.Value {
		return false
	}
	if a.Kind == yaml.MappingNode {
		return maps.EqualFunc(compared(a), compared(b), same)
	}
	return slices.EqualFunc(a.Content, b.Content, same)
}

// compared returns the entries of the mapping n that matter when objects are compared. It omits
// status and null values, and reduces metadata to its labels.
func compared(n *yaml.Node) map[string]*yaml.Node {
	out := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i].Value, merged(resolved(n.Content[i+1]))
		if key != "status" && !isNull(value) {
			out[key] = value
		}
	}
	labels := under(out["metadata"], "labels")
	delete(out, "metadata")
	if labels != nil && len(labels.Content) > 0 {
		out["metadata"] = labels
	}
	return out
}
