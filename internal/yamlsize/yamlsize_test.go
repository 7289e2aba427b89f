package yamlsize

import (
	"strings"
	"testing"
)

func TestEstimateValuesCountsEachLineBreakOfYAMLOnce(t *testing.T) {
	for _, lineBreak := range []string{"\n", "\r\n", "\r", "\u0085", "\u2028", "\u2029"} {
		if got := EstimateValues(strings.Repeat("-"+lineBreak, 100)); got != 100 {
			t.Errorf("100 items that end with %q count as %d", lineBreak, got)
		}
	}
}
