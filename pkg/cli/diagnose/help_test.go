package diagnose

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// wantInHelp fails the test unless doctor --help lists each of the checks. It reads the source,
// because package doctor imports this one.
func wantInHelp(t *testing.T, checks []finding.Finding) {
	t.Helper()
	source, err := os.ReadFile("../doctor/doctor.go")
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for line := range strings.Lines(string(source)) {
		if row, indented := strings.CutPrefix(line, "  "); indented {
			names, _, _ := strings.Cut(row, "  ")
			listed = append(listed, strings.Split(names, ", ")...)
		}
	}
	for _, c := range checks {
		if !slices.Contains(listed, c.Name) {
			t.Errorf("the help of doctor lacks the check %s", c.Name)
		}
	}
}
