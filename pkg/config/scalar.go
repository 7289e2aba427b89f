package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/labels"
)

// boolean returns the shape of an unquoted true or false. It rejects a quoted "false", which other
// products have misread as true. It also rejects yes, no, on and off, which are strings in YAML 1.2
// but booleans in YAML 1.1.
func boolean() shape[bool] {
	s := spec{
		what: "true or false, without quotes", example: "true",
		schema: map[string]any{"type": "boolean"},
	}
	return shape[bool]{
		spec:  s,
		plain: func(b bool) any { return b },
		read: func(d *decoder, n node) (bool, bool) {
			word, meant := strings.ToLower(strings.TrimSpace(n.Value)), s
			switch {
			case n.ShortTag() == "!!bool" && (word == "true" || word == "false"):
				return word == "true", true
			case slices.Contains([]string{"false", "no", "n", "off", "0"}, word):
				meant.example = "false"
			case n.Kind != yaml.ScalarNode || !slices.Contains([]string{"true", "yes", "y", "on", "1"}, word):
				d.mismatch(n, s)
				return false, false
			}
			d.fail(n.place(), "%s is not a boolean: write %s", n.describe(), meant.sample(n))
			return false, false
		},
	}
}

var decimal = regexp.MustCompile(`^-?(0|[1-9][0-9]*)$`)

// integer returns the shape of a decimal integer from least to most inclusive, quoted or not. It
// rejects octal, hexadecimal and digit separators, because YAML versions disagree about them.
func integer(least, most int, example string) shape[int] {
	s := spec{
		what: fmt.Sprintf("a whole number from %d to %d", least, most), example: example,
		schema: map[string]any{"type": []string{"integer", "string"}, "pattern": decimal.String(), "minimum": least, "maximum": most},
	}
	return shape[int]{
		spec:  s,
		plain: func(i int) any { return i },
		read: func(d *decoder, n node) (int, bool) {
			value, err := strconv.Atoi(n.Value)
			isDecimal := n.isInteger() && decimal.MatchString(n.Value) && err == nil
			if !isDecimal || value < least || value > most {
				d.mismatch(n, s)
				return 0, false
			}
			if n.isQuotedNumber() {
				d.quotedNumbers = append(d.quotedNumbers, n)
			}
			return value, true
		},
	}
}

// text returns the shape of a string that check validates. check returns "" or the problem, phrased
// to follow the quoted string. what and example describe the expected value in errors, and schema
// adds JSON Schema keywords.
//
// An invalid string is still decoded, so that a reference to a badly named pool causes no second
// error.
func text(what, example string, check func(string) string, schema map[string]any) shape[string] {
	s := spec{what: what, example: example, schema: map[string]any{"type": "string"}}
	maps.Copy(s.schema, schema)
	return shape[string]{
		spec: s,
		plain: func(value string) any {
			if value == "" {
				return nil
			}
			return value
		},
		read: func(d *decoder, n node) (string, bool) {
			if !n.isText() {
				d.mismatch(n, s.quoting(n, check))
			} else if problem := check(n.Value); problem != "" {
				d.fail(n.place(), "%s %s", quote(n.Value), problem)
			}
			return n.Value, n.Kind == yaml.ScalarNode
		},
	}
}

// quoting returns s with its example replaced by the quoted value of n, if n passes check and only
// needs quotes to be a YAML string. Otherwise it returns s unchanged.
func (s spec) quoting(n node, check func(string) string) spec {
	if n.Kind == yaml.ScalarNode && check(n.Value) == "" {
		s.example = quote(n.Value)
	}
	return s
}

// exactly returns a shape that accepts only the given string.
func exactly(value string) shape[string] {
	s := spec{what: value, example: value, schema: map[string]any{"const": value}}
	return shape[string]{spec: s, read: func(d *decoder, n node) (string, bool) {
		if !n.isText() || n.Value != value {
			d.mismatch(n, s)
			return "", false
		}
		return value, true
	}}
}

// oneOf returns the shape of an enumeration of the given strings.
func oneOf[T ~string](values ...T) shape[T] {
	words := make([]string, len(values))
	for i, value := range values {
		words[i] = string(value)
	}
	s := spec{
		what: "one of " + strings.Join(words, ", "), example: words[0],
		schema: map[string]any{"type": "string", "enum": words},
	}
	return shape[T]{
		spec:  s,
		plain: func(value T) any { return string(value) },
		read: func(d *decoder, n node) (T, bool) {
			for _, value := range values {
				if n.isText() && n.Value == string(value) {
					return value, true
				}
			}
			if d.lenient && slices.Contains(tuningKeys, n.name) {
				d.ignored = append(d.ignored, n.path)
			} else {
				d.mismatch(n, s.nearest(n, words))
			}
			return "", false
		},
	}
}

// tuningKeys are the keys that may fall back to their default if they have an unknown value from a
// newer release. For other keys, a fallback could allocate addresses or delete Nodes against the
// user's intent.
var tuningKeys = []string{"placement", "order", "detection", "conflictDetection", "dataPathCheck", "synCheck"}

// nearest returns s with its example set to the entry of words that the invalid value n most likely
// means, if any. It suggests a quoted "off" for false, because YAML 1.1 tools convert an unquoted
// off to false.
func (s spec) nearest(n node, words []string) spec {
	if n.ShortTag() == "!!bool" && n.Value == "false" && slices.Contains(words, "off") {
		s.example = `"off"`
	} else if word := Suggest(n.Value, words); word != "" {
		s.example = word
	}
	return s
}

// duration returns the shape of a duration in Go syntax, from least to most inclusive.
func duration(least, most time.Duration, example string) shape[time.Duration] {
	s := spec{
		what: fmt.Sprintf("a duration from %s to %s", seconds(least), seconds(most)), example: example,
		schema: map[string]any{"type": "string", "pattern": `^\+?[0-9.]+(h|m|s|ms|us|µs|μs|ns)[0-9.hmsuµμn]*$`},
	}
	return shape[time.Duration]{
		spec:  s,
		plain: func(value time.Duration) any { return seconds(value) },
		read: func(d *decoder, n node) (time.Duration, bool) {
			value, err := time.ParseDuration(n.Value)
			if !n.isText() || err != nil || value < least || value > most {
				d.mismatch(n, s)
				return 0, false
			}
			return value, true
		},
	}
}

func seconds(d time.Duration) string {
	return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
}

// selector returns the shape of a label selector string, or a list of selectors that are ORed. The
// empty string selects everything, but is not allowed in a list.
func selector() shape[Selector] {
	one := singleSelector()
	several := list(one.what, one.example, one, listRules{empty: "remove the key to select everything"})
	s := spec{
		what: "a label selector, or a list of them of which any may match", example: one.example,
		schema: map[string]any{
			"type": []string{"string", "array"}, "minItems": 1,
			"items": map[string]any{"type": "string", "minLength": 1},
		},
	}
	return shape[Selector]{spec: s, read: func(d *decoder, n node) (Selector, bool) {
		switch {
		case n.isText() && strings.TrimSpace(n.Value) == "":
			return nil, true
		case n.isText():
			only, ok := one.from(d, n)
			return Selector{only}, ok
		case n.Kind == yaml.SequenceNode:
			return several.from(d, n)
		default:
			d.selectorMismatch(n, s)
			return nil, false
		}
	}}
}

// singleSelector returns the shape of one non-empty label selector string.
func singleSelector() shape[labels.Selector] {
	s := spec{what: "a label selector", example: `"tier in (web, edge)"`}
	return shape[labels.Selector]{spec: s, read: func(d *decoder, n node) (labels.Selector, bool) {
		if !n.isText() {
			d.selectorMismatch(n, s)
			return nil, false
		}
		if strings.TrimSpace(n.Value) == "" {
			d.fail(n.place(), "is empty and would select everything: remove it, or the whole list")
			return nil, false
		}
		parsed, err := labels.Parse(n.Value)
		if err != nil {
			d.fail(n.place(), "%s is not a label selector: %v; for example %s", quote(n.Value), err, s.example)
			return nil, false
		}
		return parsed, true
	}}
}
