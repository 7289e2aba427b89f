package config

import (
	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// selectorMismatch records the error for a value n that is not the selector that s describes. If n
// is a selector in Kubernetes' style, the error has the equivalent string.
func (d *decoder) selectorMismatch(n node, s spec) {
	requirements, ok := kubernetesSelector(n)
	if !ok || len(requirements) == 0 {
		d.mismatch(n, s)
		return
	}
	s.example = `"` + labels.NewSelector().Add(requirements...).String() + `"`
	d.fail(n.place(), "expected a label selector as a string, got a mapping; write %s", s.sample(n))
}

// kubernetesSelector parses a LabelSelector, or plain labels as in a Pod's nodeSelector. It returns
// false if any part of n is invalid.
func kubernetesSelector(n node) (all []labels.Requirement, ok bool) {
	ok = true
	add := func(key string, operator selection.Operator, values ...node) {
		var texts []string
		for _, value := range values {
			ok = ok && value.Kind == yaml.ScalarNode && !value.isNull()
			texts = append(texts, value.Value)
		}
		r, err := labels.NewRequirement(key, operator, texts)
		if err != nil {
			ok = false
			return
		}
		all = append(all, *r)
	}
	operators := map[string]selection.Operator{"In": selection.In, "NotIn": selection.NotIn, "Exists": selection.Exists, "DoesNotExist": selection.DoesNotExist}
	for _, entry := range n.entries() {
		switch entry.name {
		case "matchLabels":
			ok = ok && entry.Kind == yaml.MappingNode
			for _, label := range entry.entries() {
				add(label.name, selection.Equals, label)
			}
		case "matchExpressions":
			ok = ok && entry.Kind == yaml.SequenceNode
			for _, e := range entry.items() {
				add(scalarUnder(e.Node, "key"), operators[scalarUnder(e.Node, "operator")], listUnder(e, "values")...)
			}
		case "operator", "nodeSelector", "weight": // n is a single expression or a preference, and these are no labels
			ok = false
		default:
			add(entry.name, selection.Equals, entry)
		}
	}
	return all, ok
}

// listUnder returns the items of the list under key in the mapping n, or nil if there is none.
func listUnder(n node, key string) []node {
	for _, entry := range n.entries() {
		if entry.name == key && entry.Kind == yaml.SequenceNode {
			return entry.items()
		}
	}
	return nil
}
