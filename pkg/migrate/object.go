package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// object is a YAML mapping in a source. It tracks which keys have been read, so that the rest can
// be checked against the key tables and reported as losses. A nil object has no keys.
type object struct {
	im        *importer
	source    string
	path      string // shown in messages
	separator string // between path and a key
	schema    string // its path in the key tables, such as "BGPPeer.spec"
	node      *yaml.Node
	index     map[string]int // first index of each key in node.Content
	visited   map[string]bool
	lenient   bool // report invalid values as losses instead of errors, as for Services

	// These fields are set for a Kubernetes object, and are empty for nested mappings.
	group, kind, namespace, name string
	labels                       map[string]string
	containsConfig               bool // it embeds load balancer configuration
}

// object wraps the YAML mapping n. source and path locate it in messages, and schema selects its
// key table. If n is not a mapping, it records an error and returns nil.
func (im *importer) object(source, path, schema string, n *yaml.Node) *object {
	return (&object{im: im, source: source}).mapping(path, schema, n)
}

// inner wraps n, the value of key in o, as a child object. If n is not a mapping, it records an
// error and returns nil.
func (o *object) inner(key string, n *yaml.Node) *object {
	return o.mapping(o.at(key).Path, o.schema+"."+withoutIndex(key), n)
}

// withoutIndex turns "peers[3] (tor)" into "peers[]".
func withoutIndex(key string) string {
	if name, _, item := strings.Cut(key, "["); item {
		return name + "[]"
	}
	return key
}

func (o *object) mapping(path, schema string, n *yaml.Node) *object {
	n = merged(resolved(n))
	o = &object{im: o.im, source: o.source, path: path, separator: ".", schema: schema, node: n, visited: map[string]bool{}, lenient: o.lenient}
	if n.Kind != yaml.MappingNode || isPlaceholder(n) {
		o.errorf("", "expected a mapping, got %s", describe(n))
		return nil
	}
	o.index = map[string]int{}
	for i := len(n.Content) - 2; i >= 0; i -= 2 {
		o.index[n.Content[i].Value] = i
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i].Value
		repeated := o.index[key] != i
		if repeated && key == "apiVersion" {
			o.errorf(key, "a second object begins in line %d: put a line with --- before it", n.Content[i].Line)
			break
		}
		if repeated {
			o.errorf(key, "this key appears twice: remove one")
		}
	}
	return o
}

// as sets the key table against which o's keys are checked, and returns o, which may be nil.
func (o *object) as(schema string) *object {
	if o != nil {
		o.schema = schema
	}
	return o
}

// sortObjects sorts objects by kind, namespace and name, so that input order does not matter. The
// cluster's copy of an object comes before copies from files.
func sortObjects(objects []*object) {
	slices.SortStableFunc(objects, func(a, b *object) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.name, b.name),
			-compareBools(a.source == Cluster, b.source == Cluster), cmp.Compare(a.source, b.source))
	})
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// objectsOf returns the collected objects that are in the API group and have one of the given
// kinds.
func (im *importer) objectsOf(group string, kinds ...string) []*object {
	var out []*object
	for _, o := range im.objects {
		if o.group == group && slices.Contains(kinds, o.kind) {
			out = append(out, o)
		}
	}
	return out
}

// pair returns the key and value nodes for name, or nils if it is absent. It does not mark the key
// as read.
func (o *object) pair(name string) (key, value *yaml.Node) {
	if o == nil {
		return nil, nil
	}
	i, found := o.index[name]
	if !found {
		return nil, nil
	}
	return o.node.Content[i], resolved(o.node.Content[i+1])
}

// get marks the key name as read and returns its value, or nil if it is absent or null.
func (o *object) get(name string) *yaml.Node {
	if o == nil {
		return nil
	}
	o.visited[name] = true
	if _, value := o.pair(name); value != nil && !isNull(value) {
		return value
	}
	return nil
}

// has marks the key name as read and reports whether it has a value. An empty string counts as
// unset, as it does in all supported products.
func (o *object) has(name string) bool {
	n := o.get(name)
	return n != nil && (n.Kind != yaml.ScalarNode || n.Value != "")
}

// keys returns o's keys in source order.
func (o *object) keys() []string {
	if o == nil {
		return nil
	}
	var out []string
	for i := 0; i+1 < len(o.node.Content); i += 2 {
		out = append(out, o.node.Content[i].Value)
	}
	return out
}

// at returns a Remark with the position of key and no message. key may also be a list item, such as
// "peers[3] (tor)", or empty for o itself.
func (o *object) at(key string) Remark {
	r := Remark{Source: o.source, Line: o.node.Line, Path: o.path}
	if key == "" {
		return r
	}
	r.Path = key
	if o.path != "" {
		r.Path = o.path + o.separator + key
	}
	name, rest, isItem := strings.Cut(key, "[")
	k, value := o.pair(name)
	if k == nil {
		return r
	}
	r.Line = k.Line
	number, _, _ := strings.Cut(rest, "]")
	if i, err := strconv.Atoi(number); isItem && err == nil && value.Kind == yaml.SequenceNode && i < len(value.Content) {
		r.Line = value.Content[i].Line
	}
	return r
}

func (o *object) remark(key, format string, args ...any) Remark {
	r := o.at(key)
	r.Message = fmt.Sprintf(format, args...)
	return r
}

func (o *object) lose(key, format string, args ...any) { o.im.lose(o.remark(key, format, args...)) }
func (o *object) note(key, format string, args ...any) { o.im.note(o.remark(key, format, args...)) }

// errorf records an error at a key, or a loss if the object is lenient.
func (o *object) errorf(key, format string, args ...any) {
	if o.lenient {
		o.lose(key, format, args...)
		return
	}
	o.im.addError(o.remark(key, format, args...))
}

// skip marks keys as read, so that they are not reported as lost settings.
func (o *object) skip(keys ...string) {
	for _, key := range keys {
		o.get(key)
	}
}

// done reports o's unconverted keys as losses, and must be called after o has been read. These are
// unknown keys, and unread keys that have a value and are not listed as needless. In a mapping
// that the key tables do not break down, such as a selector, every unread key is unknown.
func (o *object) done() {
	if o == nil {
		return
	}
	all := levels()[o.schema]
	for _, name := range o.keys() {
		k, is := lookupKey(o.schema, name)
		_, value := o.pair(name)
		switch {
		case o.kind != "" && slices.Contains(commonKeys, name), all == nil && o.visited[name]:
		case !is:
			o.lose(name, "unknown key, not carried over%s", all.suggestion(name))
		case o.visited[name], k.fate == needless, isEmptyOrFalse(value):
		case k.fate == lost:
			o.lose(name, "%s", k.detail)
		default:
			o.lose(name, "it has no effect here, and is not carried over")
		}
	}
}

// suggestion returns a message suffix that suggests the known key closest to name, or "" if none is
// close.
func (l *level) suggestion(name string) string {
	if l == nil {
		return ""
	}
	if near := config.Suggest(name, slices.Sorted(maps.Keys(l.keys))); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// finish reports the unknown and unconverted keys of o and its spec as losses.
func finish(o, spec *object) {
	spec.done()
	o.done()
}
