// Package yamlsize estimates the work of parsing YAML text, so that a caller can refuse the text
// first. The parser needs several hundred bytes for each value, however short. It is pure.
package yamlsize

import "strings"

// MaxValues is the largest estimate for which one input file is parsed. Even at the file size limit
// of 16 MiB, kubectl output has far fewer values.
const MaxValues = 2_000_000

// EstimateValues estimates the number of values in YAML text without parsing it, by counting
// line breaks, commas, opening brackets and list dashes.
func EstimateValues(text string) int {
	count := -strings.Count(text, "\r\n") // one line break, which the loop counts twice
	for _, mark := range []string{"\n", "\r", "\u0085", "\u2028", "\u2029", ",", "[", "{", "- "} {
		count += strings.Count(text, mark)
	}
	return count
}
