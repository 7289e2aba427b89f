package config

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// node is a YAML value with its path in the configuration.
type node struct {
	*yaml.Node
	path string
	name string // the value's key; empty for the root and for list items
}

func (n node) place() place {
	return place{path: n.path, line: n.Line, column: n.Column}
}

// entries returns the values of the mapping n in file order, each named after its key. It returns
// nil if n is not a mapping.
func (n node) entries() []node {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	var out []node
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := keyOf(n.Content[i])
		out = append(out, node{Node: n.Content[i+1], path: join(n.path, name), name: name})
	}
	return out
}

// keyOf returns the text of the mapping key n. For a YAML alias it returns "*anchor", so that the
// anchor's name is not mistaken for a key.
func keyOf(n *yaml.Node) string {
	if n.Kind == yaml.AliasNode {
		return "*" + n.Value
	}
	return n.Value
}

// items returns the elements of the list n. The path of a named element includes the name, as in
// "pools[2] (gold)".
func (n node) items() []node {
	out := make([]node, len(n.Content))
	for i, item := range n.Content {
		path := fmt.Sprintf("%s[%d]", n.path, i)
		if label := labelOf(item); label != "" {
			path += " (" + label + ")"
		}
		out[i] = node{Node: item, path: path}
	}
	return out
}

func (n node) isNull() bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

func (n node) isText() bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str"
}

// isInteger reports whether n is an integer in any of YAML's notations, or a decimal one in quotes.
func (n node) isInteger() bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!int" || n.isQuotedNumber()
}

// describe returns a phrase for n that follows "got" in an error, such as "a list" or "the number
// 5".
func (n node) describe() string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	}
	switch n.ShortTag() {
	case "!!str":
		return "the text " + quote(n.Value)
	case "!!int", "!!float":
		return "the number " + shorten(n.Value)
	default:
		return shorten(n.Value)
	}
}

func join(path, name string) string {
	if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || r == utf8.RuneError || !unicode.IsPrint(r) }) {
		name = quote(name)
	}
	name = shorten(name)
	if path == "" {
		return name
	}
	return path + "." + name
}

// labelOf returns the value of a list item's name or service key, escaped and shortened for use in
// a path. It returns "" if the item has neither.
func labelOf(item *yaml.Node) string {
	for _, key := range []string{"name", "service"} {
		if label := scalarUnder(item, key); label != "" {
			return shorten(strings.Trim(quote(label), `"`))
		}
	}
	return ""
}

// scalarUnder returns the scalar value of key in the mapping n, or "" if there is none.
func scalarUnder(n *yaml.Node, key string) string {
	if n.Kind != yaml.MappingNode {
		return ""
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if keyOf(n.Content[i]) == key && n.Content[i+1].Kind == yaml.ScalarNode {
			return n.Content[i+1].Value
		}
	}
	return ""
}

// quote shortens and quotes user input for use in a message.
func quote(text string) string { return sanitize.Quote(text) }

// shorten truncates long text, so that a message stays readable even if a whole file was pasted
// into one value.
func shorten(text string) string { return sanitize.Short(text) }

// listing joins names with commas. Names beyond the first 20 are summarized as "and N more".
func listing(names []string) string {
	const most = 20
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
