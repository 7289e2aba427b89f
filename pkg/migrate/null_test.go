package migrate

import (
	"regexp"
	"slices"
	"testing"
)

// A key without a value is null in YAML. Import may reject it, but must not panic.
func TestImportHandlesNullForEveryKey(t *testing.T) {
	keyAndValue := regexp.MustCompile(`([\w./-]+): ("[^"\n]*"|[\w./-]+)`)
	for name, archive := range goldens(t) {
		all := sources(archive)
		tried := map[string]bool{}
		for i, source := range all {
			for _, match := range keyAndValue.FindAllSubmatchIndex(source.Text, -1) {
				key := string(source.Text[match[2]:match[3]])
				if tried[key] {
					continue
				}
				tried[key] = true
				changed := slices.Clone(all)
				changed[i].Text = slices.Concat(source.Text[:match[4]], []byte("null"), source.Text[match[5]:])
				if result, err := Import(changed); err == nil && len(result.Document) == 0 {
					t.Errorf("%s with %s: null gives neither a configuration nor an error", name, key)
				}
			}
		}
	}
}
