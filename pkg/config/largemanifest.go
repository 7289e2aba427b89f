package config

import (
	"iter"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/yamlsize"
)

// affordablePart returns as much of manifest as is cheap enough to parse, which is normally all of
// it. If manifest has too many values, the result has only the documents that may contain the
// configuration, at their original line numbers. If these have too many values too, it is empty.
func affordablePart(manifest string) string {
	if yamlsize.EstimateValues(manifest) <= yamlsize.MaxValues {
		return manifest
	}
	var part strings.Builder
	values, skippedLines := 0, 0
	for document := range splitDocuments(manifest) {
		if !strings.Contains(document, "ConfigMap") || !strings.Contains(document, ConfigMapKey) {
			skippedLines += strings.Count(document, "\n")
			continue
		}
		values += yamlsize.EstimateValues(document)
		if values > yamlsize.MaxValues {
			return ""
		}
		if skippedLines > 0 {
			part.WriteString(documentMarker + strings.Repeat("\n", skippedLines))
			skippedLines = 0
		}
		part.WriteString(document)
	}
	return part.String()
}

const documentMarker = "---"

// splitDocuments yields the YAML documents in text, each with the marker that begins it. It needs no
// parser, because YAML forbids a line inside a value to begin with the marker.
func splitDocuments(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		begin, end := 0, 0
		for line := range strings.Lines(text) {
			if beginsDocument(line) {
				if !yield(text[begin:end]) {
					return
				}
				begin = end
			}
			end += len(line)
		}
		yield(text[begin:])
	}
}

func beginsDocument(line string) bool {
	rest, found := strings.CutPrefix(line, documentMarker)
	return found && strings.IndexAny(rest, " \t\r\n") == 0
}
