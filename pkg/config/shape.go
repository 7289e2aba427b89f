package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A shape describes the valid values of a configuration key, and how to decode them into a T. The
// decoder, the JSON schema and the reference all use the same shapes, so they cannot disagree about
// keys, values or defaults.
type shape[T any] struct {
	spec

	// read decodes n, which is neither null nor an alias. If the value is unusable, it records the
	// reason and returns false.
	read func(d *decoder, n node) (value T, ok bool)

	// plain converts a default value to its JSON form, for the schema and the reference. If plain
	// is nil or returns nil, no default is shown.
	plain func(T) any
}

// spec is the part of a shape that does not depend on its Go type.
type spec struct {
	what    string         // description that follows "expected" in errors
	example string         // in YAML's flow style
	schema  map[string]any // JSON Schema keywords, other than for item and keys
	item    *spec          // the element, for a list
	keys    []keySpec      // for a mapping, in the order of the reference
}

// keySpec describes one key of a mapping.
type keySpec struct {
	name     string
	doc      string // description for the reference and the schema
	spec     *spec
	required bool
	unless   string // if this other key is set, a required key becomes optional
	initial  any    // the default in JSON form; nil if none is shown
}

// key is one key of a mapping that is decoded into a T.
type key[T any] struct {
	keySpec
	read func(d *decoder, n node, into *T)
	show func(T) any // extracts the key's default from a defaulted T
}

// decoder decodes a configuration according to its shape, and collects the errors.
type decoder struct {
	errorCollector
	readErrors
	root *spec // the top-level spec, used to find where a misplaced key belongs

	lenient bool     // skip unknown keys instead of failing
	ignored []string // the paths of the skipped keys

	quotedNumbers []node // see unquote.go

	subnets []PoolSubnet // the subnets chosen so far for pools with host parts
}

// from decodes n according to s, rejecting nulls and YAML aliases. Any error is recorded in d and
// marks n's path as invalid. ok reports whether value is usable, which it may be despite errors.
func (s shape[T]) from(d *decoder, n node) (value T, ok bool) {
	before := d.count()
	switch {
	case n.Kind == yaml.AliasNode:
		d.fail(n.place(), "aliases are not read: write the value out")
	case n.isNull():
		d.fail(n.place(), "has no value: give it one, for example %s, or remove it", s.sample(n))
	default:
		value, ok = s.read(d, n)
	}
	if d.count() > before {
		d.markInvalid(n.path)
	}
	return value, ok
}

// mismatch records an "expected ..., got ..." error for a value n that does not match s.
func (d *decoder) mismatch(n node, s spec) {
	d.fail(n.place(), "expected %s, got %s; for example %s", s.what, n.describe(), s.sample(n))
}

// sample returns the example of s for an error message, as "key: example" if n is the value of a
// key.
func (s spec) sample(n node) string {
	if n.name == "" {
		return s.example
	}
	return n.name + ": " + s.example
}

// field declares a mapping key whose value has shape s. The accessor returns the field of T that
// receives the value. doc describes the key in the reference and the schema.
func field[T, F any](name string, s shape[F], of func(*T) *F, doc string) key[T] {
	return key[T]{
		keySpec: keySpec{name: name, doc: doc, spec: &s.spec},
		read: func(d *decoder, n node, into *T) {
			if value, ok := s.from(d, n); ok {
				*of(into) = value
			}
		},
		show: func(defaults T) any {
			if s.plain == nil {
				return nil
			}
			return s.plain(*of(&defaults))
		},
	}
}

// checked declares a mapping key whose value is validated against s and then discarded.
func checked[T, F any](name string, s shape[F], doc string) key[T] {
	return key[T]{
		keySpec: keySpec{name: name, doc: doc, spec: &s.spec},
		read:    func(d *decoder, n node, _ *T) { s.from(d, n) },
		show:    func(T) any { return nil },
	}
}

// required marks k as mandatory.
func required[T any](k key[T]) key[T] {
	k.required = true
	return k
}

// requiredUnless marks k as mandatory unless the key named other is set.
func requiredUnless[T any](other string, k key[T]) key[T] {
	k.required, k.unless = true, other
	return k
}

// object returns the shape of a mapping with the given keys, which are decoded on top of the T that
// defaults returns. what and example describe the expected value in errors.
func object[T any](what, example string, defaults func() T, keys ...key[T]) shape[T] {
	s := spec{what: what, example: example, schema: map[string]any{"type": "object"}}
	for _, k := range keys {
		k.initial = k.show(defaults())
		s.keys = append(s.keys, k.keySpec)
		if k.unless != "" {
			s.schema["anyOf"] = requireAny(k.name, k.unless)
		}
	}
	return shape[T]{spec: s, read: func(d *decoder, n node) (T, bool) {
		value := defaults()
		if n.Kind != yaml.MappingNode {
			d.mismatch(n, s)
			return value, false
		}
		given := d.valuesByKey(n, s)
		for _, k := range keys {
			_, replaced := given[k.unless]
			switch child, ok := given[k.name]; {
			case !ok && k.required && !replaced:
				d.missing(n, k.keySpec)
			case ok && child.Node != nil:
				k.read(d, child, &value)
			}
		}
		return value, true
	}}
}

func (d *decoder) missing(n node, k keySpec) {
	at := n.place()
	at.path = join(n.path, k.name)
	d.markInvalid(at.path)
	d.fail(at, "is missing; for example %s: %s", k.name, k.spec.example)
}

// valuesByKey returns the values of the mapping n by key, and records errors for duplicate keys and
// keys that s does not define. For a likely misspelling, the intended key maps to a zero node, so
// that it is not also reported as missing.
func (d *decoder) valuesByKey(n node, s spec) map[string]node {
	first := map[string]node{}
	meant := map[string]node{}
	for i, child := range n.entries() {
		at := child.place()
		at.line, at.column = n.Content[2*i].Line, n.Content[2*i].Column
		if before, twice := first[child.name]; twice {
			d.fail(at, "the key %s is given twice: first in line %d", quote(child.name), before.Line)
			continue
		}
		first[child.name] = node{Node: n.Content[2*i]}
		if s.has(child.name) {
			meant[child.name] = child
			continue
		}
		if d.lenient {
			d.ignored = append(d.ignored, child.path)
			continue
		}
		suggestion, why := d.explainUnknownKey(n.Content[2*i], child.path, s)
		if _, ok := meant[suggestion]; !ok && suggestion != "" {
			meant[suggestion] = node{}
			d.markInvalid(join(n.path, suggestion))
		}
		d.fail(at, "unknown key %s%s", quote(child.name), why)
	}
	return meant
}

// explainUnknownKey diagnoses a key that s does not define. It returns the key that the user most
// likely meant, if any, and a hint to append to the "unknown key" error.
func (d *decoder) explainUnknownKey(key *yaml.Node, path string, s spec) (suggestion, why string) {
	switch {
	case key.ShortTag() == "!!merge":
		return "", ": merge keys are not read, write the values out"
	case key.Kind == yaml.AliasNode:
		return "", ": aliases are not read, write the key out"
	}
	if hint := chartHint(path); hint != "" {
		return "", hint
	}
	names := s.names()
	if suggestion = Suggest(key.Value, names); suggestion != "" {
		return suggestion, fmt.Sprintf("; did you mean %q?", suggestion)
	}
	if owner, found := d.root.find(key.Value, ""); found {
		return "", "; it is a key of " + cmp.Or(owner, "the configuration itself")
	}
	return "", "; known here: " + strings.Join(names, ", ")
}

func (s spec) has(name string) bool {
	return slices.ContainsFunc(s.keys, func(k keySpec) bool { return k.name == name })
}

// names returns the names of the keys that s defines.
func (s spec) names() []string {
	var names []string
	for _, k := range s.keys {
		names = append(names, k.name)
	}
	return names
}

// find searches s recursively for a mapping that defines the key name, and returns that mapping's
// path. path is the path of s itself.
func (s *spec) find(name, path string) (string, bool) {
	if s.item != nil {
		return s.item.find(name, path+"[]")
	}
	if slices.Contains(s.names(), name) {
		return path, true
	}
	for _, k := range s.keys {
		if owner, found := k.spec.find(name, join(path, k.name)); found {
			return owner, true
		}
	}
	return "", false
}

// listRules are constraints on a list as a whole.
type listRules struct {
	empty    string // advice in the error for an empty list; "" allows an empty list
	distinct bool   // reject duplicate scalars
	maxItems int    // 0 means no limit
}

// list returns the shape of a YAML list that satisfies rules and whose elements have shape item.
// what and example describe the expected value in errors.
func list[T any](what, example string, item shape[T], rules listRules) shape[[]T] {
	s := spec{what: what, example: example, item: &item.spec, schema: map[string]any{"type": "array"}}
	if rules.empty != "" {
		s.schema["minItems"] = 1
	}
	if rules.distinct {
		s.schema["uniqueItems"] = true
	}
	if rules.maxItems > 0 {
		s.schema["maxItems"] = rules.maxItems
	}
	return shape[[]T]{spec: s, plain: plainList(item), read: func(d *decoder, n node) ([]T, bool) {
		switch {
		case n.Kind != yaml.SequenceNode:
			d.mismatch(n, s)
			return nil, false
		case len(n.Content) == 0 && rules.empty != "":
			d.fail(n.place(), "is empty: %s", rules.empty)
			return nil, false
		case rules.maxItems > 0 && len(n.Content) > rules.maxItems:
			d.fail(n.place(), "has %d items, and at most %d are read", len(n.Content), rules.maxItems)
			return nil, false
		}
		items := n.items()
		if rules.distinct {
			items = d.distinct(items)
		}
		values := []T{}
		for _, child := range items {
			if value, ok := item.from(d, child); ok {
				values = append(values, value)
			} else {
				d.markIncomplete(n.path)
			}
		}
		return values, true
	}}
}

// distinct returns items without repeated scalars, and records an error for each repetition.
func (d *decoder) distinct(items []node) []node {
	var out []node
	first := map[string]node{}
	for _, n := range items {
		if n.Kind == yaml.ScalarNode {
			if before, twice := first[n.Value]; twice {
				d.fail(n.place(), "%s is listed twice: first as %s", quote(n.Value), before.place())
				continue
			}
			first[n.Value] = n
		}
		out = append(out, n)
	}
	return out
}

// plainList returns a function that converts a list's default value to JSON form, for the schema
// and the reference. The function returns nil if the list is empty or item has no such conversion.
func plainList[T any](item shape[T]) func([]T) any {
	return func(values []T) any {
		if len(values) == 0 || item.plain == nil {
			return nil
		}
		all := make([]any, len(values))
		for i, value := range values {
			all[i] = item.plain(value)
		}
		return all
	}
}

// placed is a value with its position in the file, for errors found after decoding. The path is
// empty if the key was not set.
type placed[T any] struct {
	place
	value T
}

// withPlace wraps s so that it also records the value's position in the file.
func withPlace[T any](s shape[T]) shape[placed[T]] {
	return shape[placed[T]]{spec: s.spec, read: func(d *decoder, n node) (placed[T], bool) {
		value, ok := s.from(d, n)
		return placed[T]{place: n.place(), value: value}, ok
	}}
}

// pointer wraps s to decode into a pointer, so that an absent key (nil) can be distinguished from a
// zero value.
func pointer[T any](s shape[T]) shape[*T] {
	return shape[*T]{spec: s.spec, read: func(d *decoder, n node) (*T, bool) {
		value, ok := s.from(d, n)
		return &value, ok
	}}
}

// anyOf makes the JSON schema of the mapping s require at least one of the named keys. Decoding
// does not enforce this: the caller must, and can give a better message.
func anyOf[T any](s shape[T], names ...string) shape[T] {
	s.schema["anyOf"] = requireAny(names...)
	return s
}

// requireAny returns a JSON Schema "anyOf" list that requires at least one of the named keys.
func requireAny(names ...string) []any {
	var each []any
	for _, name := range names {
		each = append(each, map[string]any{"required": []string{name}})
	}
	return each
}
