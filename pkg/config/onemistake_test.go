package config_test

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// TestOneMistakeGivesOneError breaks each value and each key of the valid golden documents in turn.
func TestOneMistakeGivesOneError(t *testing.T) {
	archives := goldens(t)
	for _, name := range slices.Sorted(maps.Keys(archives)) {
		document := archives[name].Files[0].Data
		var root yaml.Node
		if _, err := config.Load(document); err != nil || yaml.Unmarshal(document, &root) != nil {
			continue
		}
		forEachMistake(root.Content[0], func() {
			broken, err := yaml.Marshal(&root)
			if err != nil {
				t.Fatal(err)
			}
			_, err = config.Load(broken)
			if errs, _ := errors.AsType[config.Errors](err); len(errs) > 1 {
				t.Errorf("%s:\n%v", name, errs)
			}
		})
	}
}

// forEachMistake temporarily corrupts each key and value below n in turn, and calls check each
// time.
func forEachMistake(n *yaml.Node, check func()) {
	for i, child := range n.Content {
		mistakes := []yaml.Node{
			{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"},
			{Kind: yaml.ScalarNode, Tag: "!!str", Value: "${UNSET}"},
		}
		if isKey := n.Kind == yaml.MappingNode && i%2 == 0; isKey {
			mistakes = []yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!str", Value: child.Value + "X"}}
		}
		for _, mistake := range mistakes {
			n.Content[i] = &mistake
			check()
		}
		n.Content[i] = child
		forEachMistake(child, check)
	}
}
