package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestReleaseCheck(t *testing.T) {
	runs := goTestsOf(t, "release-check")
	t.Run("StartsEachSlowTest", func(t *testing.T) { startsEachSlowTest(t, runs) })
	t.Run("HasExactBoundsOnlyInItsLastFourParts", func(t *testing.T) { endsWithExactBounds(t, runs) })
}

// A test that is left to the soak must start too, so that its skip appears in the report.
func startsEachSlowTest(t *testing.T, runs []goTest) {
	tests := slowTests(t)
	for _, want := range []string{"test/simulator TestKnownFaults", "test/lab/installed TestTwoNodes", "pkg/controlplane TestProbesAreRare"} {
		if !slices.Contains(tests, want) {
			t.Errorf("%s was not found among the slow tests", want)
		}
	}
	for _, test := range tests {
		dir, name, _ := strings.Cut(test, " ")
		group := ""
		if name != "TestRightsAreExactlyThoseThatAreUsed" {
			group = e2eGroup(t, dir, name)
		}
		started := 0
		for _, r := range runs {
			if r.level != "" && (group == "" || r.hasGroup(group)) && r.selects(dir, name) {
				started++
			}
		}
		switch {
		case started == 0:
			t.Errorf("make release-check does not start %s. Add it to release_stages in scripts/test", test)
		case started > 1 && dir == "test/lab/installed":
			t.Errorf("make release-check starts %s %d times", test, started)
		}
	}
}

func endsWithExactBounds(t *testing.T, runs []goTest) {
	var levels []string
	for _, r := range runs {
		levels = append(levels, r.level)
	}
	want := slices.Concat(slices.Repeat([]string{"once"}, len(levels)-4), slices.Repeat([]string{"exact"}, 4))
	if !slices.Equal(levels, want) {
		t.Errorf("its calls of go test have CCM_SOAK=%v", levels)
	}
}

var (
	function    = regexp.MustCompile(`(?m)^func (\w*)`) // a method's name is empty
	asksForMore = regexp.MustCompile(`\bsuite\.(All|Slow|SoakOnly)\(`)
)

// slowTests returns the tests that CI may leave out, wholly or in part, as "directory TestName". A
// test is slow if it asks test/suite for more than CI does. If another function does, all tests of
// its package count.
func slowTests(t *testing.T) []string {
	t.Helper()
	tests := map[string][]string{} // by directory
	wholePackages := map[string]bool{"test/lab/installed": true}
	var slow []string
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return err
		}
		dir, bodies := filepath.Dir(path), function.Split(string(source), -1)[1:]
		for i, match := range function.FindAllStringSubmatch(string(source), -1) {
			name := match[1]
			isTest := strings.HasPrefix(name, "Test") && name != "TestMain"
			if isTest {
				tests[dir] = append(tests[dir], dir+" "+name)
			}
			switch {
			case !asksForMore.MatchString(bodies[i]):
			case isTest:
				slow = append(slow, dir+" "+name)
			default:
				wholePackages[dir] = true
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir := range wholePackages {
		slow = append(slow, tests[dir]...)
	}
	slices.Sort(slow)
	return slices.Compact(slow)
}
