package scripts

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// GitHub moves ubuntu-latest to new releases, whose kernel and AppArmor profiles also apply to the
// container in which the tests run.
func TestWorkflowsPinTheirRunner(t *testing.T) {
	paths, err := filepath.Glob("../../.github/workflows/*")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no workflows: %v", err)
	}
	runsOn, pinned := regexp.MustCompile(`runs-on:.*`), regexp.MustCompile(`^runs-on: ubuntu-\d\d\.\d\d`)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range runsOn.FindAllString(string(text), -1) {
			if !pinned.MatchString(line) {
				t.Errorf("%s has %q, want a fixed version of Ubuntu", filepath.Base(path), line)
			}
		}
	}
}
