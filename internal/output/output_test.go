package output

import (
	"strings"
	"testing"
)

func TestARowStaysALine(t *testing.T) {
	var b strings.Builder
	Table(&b, "A\tB", []string{"x\ty\nz\tTrue"}, func(row string) string { return row })
	if got := strings.Count(b.String(), "\n"); got != 2 {
		t.Errorf("%d lines:\n%s", got, b.String())
	}
}
