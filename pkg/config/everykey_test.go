package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// everyKey returns a valid configuration that sets every key to its default, or else to its
// example. Keys that conflict with others are commented out.
func everyKey(t *testing.T) string {
	t.Helper()
	lines := exampleLines(&documentShape.spec)
	for {
		document := strings.Join(lines, "\n") + "\n"
		_, err := Load([]byte(document))
		if err == nil {
			return document
		}
		errs, _ := errors.AsType[Errors](err)
		i := slices.IndexFunc(errs, func(e Error) bool { return e.Line > 0 && isPlainKey(lines[e.Line-1]) })
		if i < 0 {
			t.Fatalf("the keys' examples do not fit together: %v in\n%s", err, document)
		}
		line := &lines[errs[i].Line-1]
		key := strings.TrimLeft(*line, " ")
		*line = strings.TrimSuffix(*line, key) + "# " + key
	}
}

// isPlainKey reports whether a YAML line can be commented out on its own: it has a value, and does
// not start a list item.
func isPlainKey(line string) bool {
	line = strings.TrimSpace(line)
	return !strings.HasSuffix(line, ":") && !strings.HasPrefix(line, "- ") && !strings.HasPrefix(line, "#")
}

// exampleLines renders an example of the mapping s in YAML block style, with one item in each list
// of mappings.
func exampleLines(s *spec) (lines []string) {
	for _, k := range s.keys {
		inner, first := k.spec, "  "
		if inner.item != nil {
			inner, first = inner.item, "- "
		}
		if inner.keys == nil {
			lines = append(lines, k.name+": "+shownValue(k))
			continue
		}
		lines = append(lines, k.name+":")
		for _, line := range exampleLines(inner) {
			lines, first = append(lines, first+line), "  "
		}
	}
	return lines
}

func shownValue(k keySpec) string {
	if k.initial == nil {
		return k.spec.example
	}
	return plainText(k.initial)
}
