// Package yamlsize estimates the work of parsing YAML text, so that a caller can refuse the text
// first. The parser needs several hundred bytes for each value, however short. It is pure.
package yamlsize

import "strings"

// MaxValues is the largest estimate for which one input file is parsed. Even at the file size limit
// of 16 MiB, kubectl output has far fewer values.
const MaxValues = 2_000_000

// EstimateValues estimates the number of values in YAML text without parsing it, by counting
// newlines, commas, opening brackets and list dashes.
func EstimateValues(text string) int {
	count := 0
	for _, mark := range []string{"\n", ",", "[", "{", "- "} {
		count += strings.Count(text, mark)
	}
	return count
}
