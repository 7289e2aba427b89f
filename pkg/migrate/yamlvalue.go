package migrate

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// resolved returns the target of n if n is a YAML alias, and otherwise n itself.
func resolved(n *yaml.Node) *yaml.Node {
	for range maxDepth {
		if n.Kind != yaml.AliasNode {
			break
		}
		n = n.Alias
	}
	return n
}

// merged returns n with its YAML merge keys (<<) expanded, without modifying n. The mapping's own
// keys take precedence, followed by the merged mappings in order.
func merged(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return n
	}
	out := *n
	out.Content = nil
	var from []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		value := resolved(n.Content[i+1])
		switch {
		case n.Content[i].ShortTag() != "!!merge":
			out.Content = append(out.Content, n.Content[i], n.Content[i+1])
		case value.Kind == yaml.SequenceNode:
			from = append(from, value.Content...)
		default:
			from = append(from, value)
		}
	}
	if len(from) == 0 {
		return n
	}
	own := map[string]bool{}
	for i := 0; i < len(out.Content); i += 2 {
		own[out.Content[i].Value] = true
	}
	for _, f := range from {
		f = merged(resolved(f))
		for i := 0; f.Kind == yaml.MappingNode && i+1 < len(f.Content); i += 2 {
			if key := f.Content[i]; !own[key.Value] {
				own[key.Value] = true
				out.Content = append(out.Content, key, f.Content[i+1])
			}
		}
	}
	return &out
}

func isNull(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

func isText(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str"
}

// isPlain reports whether n is a plain scalar: neither quoted nor a block.
func isPlain(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0
}

// isPlaceholder reports whether n is an unrendered {{ ... }} template expression, which YAML parses
// as a mapping whose key is a mapping.
func isPlaceholder(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode
}

// parseBool parses an unquoted YAML 1.1 boolean, including yes, no, on and off, as kubectl, Helm
// and the source products do.
func parseBool(n *yaml.Node) (value, ok bool) {
	if !isPlain(n) {
		return false, false
	}
	word := strings.ToLower(n.Value)
	value = slices.Contains([]string{"true", "yes", "on", "y"}, word)
	return value, value || slices.Contains([]string{"false", "no", "off", "n"}, word)
}

// isEmptyOrFalse reports whether n is null, false or empty, and so is equivalent to omitting the
// key.
func isEmptyOrFalse(n *yaml.Node) bool {
	value, is := parseBool(n)
	return isNull(n) || is && !value || n.Kind != yaml.ScalarNode && len(n.Content) == 0 || n.Kind == yaml.ScalarNode && (n.Value == "" || strings.EqualFold(n.Value, "false"))
}

// describe returns a phrase for n that follows "got" in an error, such as "a list". It never
// includes a string's content, which may be a password.
func describe(n *yaml.Node) string {
	switch {
	case isPlaceholder(n):
		return "an unrendered template placeholder, {{ ... }}: " + renderFirst
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case isText(n) && strings.ContainsFunc(n.Value, isUnicodeSpace):
		return "a string with a no-break space: replace it with a plain space"
	case isText(n):
		return "a string"
	}
	return n.Value
}

// placeholderError returns an error message with advice if text contains a template placeholder,
// such as ${X} or {{, and "" otherwise.
func placeholderError(text string) string {
	mark := template.FindString(text)
	how := ""
	switch {
	case mark == "":
		return ""
	case strings.HasPrefix(mark, "{"):
		how = ": " + renderFirst
	case strings.HasPrefix(mark, "$"):
		how = ": fill it in first, for example with envsubst"
	}
	return "an unrendered template placeholder: " + mark + how
}

const renderFirst = "import the rendered result, helm template ... | ccm-baremetal import -"

var template = regexp.MustCompile(`\$\{[^}]*\}|\{\{|\{%|^<[^<>]*>$`)

// scalar returns the trimmed text of the scalar under key, or "" if it is missing. For a list,
// mapping or template placeholder, it records an error and returns "".
func (o *object) scalar(key string) string {
	n := o.get(key)
	if n == nil {
		return ""
	}
	if n.Kind != yaml.ScalarNode {
		o.errorf(key, "expected a string, got %s", describe(n))
		return ""
	}
	if mark := placeholderError(n.Value); mark != "" {
		o.errorf(key, "%s", mark)
		return ""
	}
	return strings.TrimSpace(n.Value)
}

func (o *object) text(key string) string { return o.scalar(key) }

// boolean returns the boolean under key. It returns fallback if the value is missing or
// invalid, and records an error in the latter case.
func (o *object) boolean(key string, fallback bool) bool {
	n := o.get(key)
	if n == nil {
		return fallback
	}
	value, ok := parseBool(n)
	if !ok {
		o.errorf(key, "expected true or false without quotes, got %s", describe(n))
		return fallback
	}
	return value
}

// number returns the integer under key, or 0 if it is missing. If the value is not an integer from
// 0 to most, it records an error and returns 0.
func (o *object) number(key string, most uint64) uint64 {
	text := o.scalar(key)
	if text == "" {
		return 0
	}
	n, ok := parseUint(text, isPlain(o.get(key)))
	if !ok || n > most {
		o.errorf(key, "expected a whole number from 0 to %d", most)
		return 0
	}
	return n
}

// parseUint parses a non-negative integer. If plain is true, meaning that the YAML scalar was
// unquoted, it also accepts forms such as 64_500, 0xfbf4 and 6.45e4.
func parseUint(text string, plain bool) (uint64, bool) {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && (!plain || text == "0" || text[0] != '0') {
		return n, true
	}
	if !plain {
		return 0, false
	}
	text = strings.TrimPrefix(text, "+")
	if n, err := strconv.ParseUint(text, 0, 64); err == nil {
		return n, true
	}
	f, err := strconv.ParseFloat(text, 64)
	return uint64(max(f, 0)), err == nil && f >= 0 && f < 1<<53 && f == math.Trunc(f)
}

// object returns the mapping under key, or nil if there is none. A value of another type is
// recorded as an error.
func (o *object) object(key string) *object {
	n := o.get(key)
	if n == nil {
		return nil
	}
	return o.inner(key, n)
}

// part returns the mapping under key, or an empty object if there is none. It never returns nil.
func (o *object) part(key string) *object {
	if m := o.object(key); m != nil {
		return m
	}
	return o.inner(key, &yaml.Node{Kind: yaml.MappingNode, Line: o.node.Line})
}

// sequence returns the items of the list under key, and each item's path relative to o, such as
// "peers[3] (tor)".
func (o *object) sequence(key string) ([]*yaml.Node, []string) {
	n := o.get(key)
	if n == nil {
		return nil, nil
	}
	if n.Kind != yaml.SequenceNode {
		o.errorf(key, "expected a list, got %s", describe(n))
		return nil, nil
	}
	var nodes []*yaml.Node
	var keys []string
	for i, item := range n.Content {
		item = resolved(item)
		name := fmt.Sprintf("%s[%d]", key, i)
		if label := labelOf(item); label != "" {
			name += " (" + label + ")"
		}
		nodes, keys = append(nodes, item), append(keys, name)
	}
	return nodes, keys
}

// labelOf returns the value of the name key in the list item n, or "" if there is none.
func labelOf(n *yaml.Node) string {
	if n.Kind != yaml.MappingNode {
		return ""
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == "name" && n.Content[i+1].Kind == yaml.ScalarNode {
			return n.Content[i+1].Value
		}
	}
	return ""
}

// items returns the mappings in the list under key, and records errors for other elements.
func (o *object) items(key string) []*object {
	nodes, keys := o.sequence(key)
	var out []*object
	for i, n := range nodes {
		if item := o.inner(keys[i], n); item != nil {
			out = append(out, item)
		}
	}
	return out
}

// stringList returns the scalars in the list under key, and records errors for other elements and
// for template placeholders.
func (o *object) stringList(key string) []string {
	nodes, keys := o.sequence(key)
	var out []string
	for i, n := range nodes {
		if n.Kind != yaml.ScalarNode {
			o.errorf(keys[i], "expected a string, got %s", describe(n))
		} else if mark := placeholderError(n.Value); mark != "" {
			o.errorf(keys[i], "%s", mark)
		} else {
			out = append(out, strings.TrimSpace(n.Value))
		}
	}
	return out
}

// stringMap returns the mapping of scalars under key as a Go map, which is empty if the key is
// missing.
func (o *object) stringMap(key string) map[string]string {
	m := o.object(key)
	out := map[string]string{}
	for _, k := range m.keys() {
		out[k] = m.scalar(k)
	}
	return out
}
