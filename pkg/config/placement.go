package config

import "go.yaml.in/yaml/v3"

// Placement determines how layer 2 addresses are distributed among equally ranked nodes.
type Placement string

// The placements. Changing a value is an API change.
const (
	PlaceSpread Placement = "spread" // on their homes (assigned nodes), with a Service's addresses on different nodes
	PlaceByHash Placement = "hash"   // by the hash of node and address alone
)

// MaxWeight is the greatest weight of a Preference.
const MaxWeight = 100

// A Preference gives some nodes a weight in the election.
type Preference struct {
	Weight       int
	NodeSelector Selector
}

// Weight returns the total weight of the preferences that match a Node with these labels.
func (l Layer2) Weight(labels map[string]string) int {
	sum := 0
	for _, p := range l.Prefer {
		if p.NodeSelector.Matches(labels) {
			sum += p.Weight
		}
	}
	return sum
}

var preferenceShape = object(
	"a mapping", "{weight: 10, nodeSelector: rack=a}",
	func() Preference { return Preference{Weight: 1} },
	required(field("nodeSelector", selector(), func(p *Preference) *Selector { return &p.NodeSelector },
		"Labels of the preferred Nodes.")),
	field("weight", integer(1, MaxWeight, "10"), func(p *Preference) *int { return &p.Weight },
		"A node's weights are summed across all advertisements that select it. The highest total wins."),
)

// preferences returns the shape of layer2.prefer: a list of weighted node selectors, or a single
// selector, which gets weight 1.
func preferences() shape[[]Preference] {
	several := list("a label selector, or a list of selectors with weights", "[{weight: 10, nodeSelector: rack=a}]",
		preferenceShape, listRules{empty: "remove the key to prefer no node", maxItems: 100})
	several.schema["type"] = []string{"string", "array"}
	one := selector()
	return shape[[]Preference]{spec: several.spec, read: func(d *decoder, n node) ([]Preference, bool) {
		if n.Kind == yaml.MappingNode {
			d.selectorMismatch(n, several.spec)
			return nil, false
		}
		if !n.isText() {
			return several.read(d, n)
		}
		nodes, ok := one.read(d, n)
		return []Preference{{Weight: 1, NodeSelector: nodes}}, ok
	}}
}
