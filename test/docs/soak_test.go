package docs

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// Most tests check a promise's exact figure only in the soak.
func TestSoakRunsEveryTestOfAPromise(t *testing.T) {
	runs := goTestsOf(t, "soak")
	for _, p := range promises.Claims() {
		for _, test := range p.Tests {
			dir, name, _ := strings.Cut(test, " ")
			group := e2eGroup(t, dir, name)
			selects := func(r goTest) bool { return r.level == "1" && r.hasGroup(group) && r.selects(dir, name) }
			if !slices.ContainsFunc(runs, selects) {
				t.Errorf("make soak does not run %s with CCM_SOAK=1. Add it to the Makefile or scripts/test, because it checks: %s", test, p.Says)
			}
		}
	}
}

// e2eGroup returns the group of a test in test/lab/e2e, and "" for a test of another package.
func e2eGroup(t *testing.T, dir, name string) string {
	t.Helper()
	if dir != "test/lab/e2e" {
		return ""
	}
	source, err := os.ReadFile(filepath.Join(root, dir, "groups_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range regexp.MustCompile(`(?ms)^\t"(\w+)": \{(.*?)^\t\},`).FindAllStringSubmatch(string(source), -1) {
		if strings.Contains(group[2], `"`+name+`"`) {
			return group[1]
		}
	}
	t.Errorf("%s is in no group of %s/groups_test.go", name, dir)
	return ""
}

// goTest is one call of go test.
type goTest struct {
	level     string   // CCM_SOAK, or empty with -short
	group     string   // CCM_E2E_GROUP
	packages  []string // from the root of the repository; may end in /...
	run, skip string
}

// hasGroup reports whether the call can run the tests of an e2e group. A call without a group runs
// all groups.
func (r goTest) hasGroup(group string) bool { return r.group == "" || r.group == group }

// selects reports whether the call runs a test of the package in dir.
func (r goTest) selects(dir, name string) bool {
	hasPackage := slices.ContainsFunc(r.packages, func(pattern string) bool {
		tree, recursive := strings.CutSuffix(pattern, "/...")
		return dir == tree || recursive && strings.HasPrefix(dir, tree+"/")
	})
	skipped := r.skip != "" && regexp.MustCompile(r.skip).MatchString(name)
	return hasPackage && regexp.MustCompile(r.run).MatchString(name) && !skipped
}

// recordingGo replaces the go command. It writes a line with tab-separated fields for each call of
// go test, and answers the go list with which scripts/test finds the lab's packages.
const recordingGo = `#!/usr/bin/env bash
case $1 in
test) (IFS=$'\t' && echo "${PWD#"$TREE"}$IFS$CCM_SOAK$IFS$CCM_E2E_GROUP$IFS${GOFLAGS// /$IFS}$IFS$*" >>"$TREE/calls") ;;
-C) [ "$3" != list ] || find "$SOURCE/test/lab" -name '*_test.go' -exec dirname {} \; | sort -u ;;
esac
`

// goTestsOf runs a make target in a tree that has only the real Makefile, test scripts and product,
// and returns its calls of go test.
func goTestsOf(t *testing.T, target string) []goTest {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	source, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	tree, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const stub = "#!/bin/sh\n"
	files := map[string]string{
		"path/go": recordingGo, "scripts/need": stub, "scripts/version": stub, "scripts/checksums": stub, "bin/conformance/conformance": stub,
		"test/lab/go.mod": "", "tools/images/go.mod": "", "tools/install/go.mod": "",
	}
	for _, name := range []string{"Makefile", "scripts/test", "scripts/parts"} {
		text, err := os.ReadFile(filepath.Join(source, name))
		if err != nil {
			t.Fatal(err)
		}
		files[name] = string(text)
	}
	for name, text := range files {
		file := filepath.Join(tree, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	for _, dir := range []string{"cmd", "pkg", "internal"} {
		if err := os.Symlink(filepath.Join(source, dir), filepath.Join(tree, dir)); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.Command("make", target)
	cmd.Dir = tree
	cmd.Env = []string{ // with CI, scripts/test runs the labs without root too
		"PATH=" + filepath.Join(tree, "path") + ":" + os.Getenv("PATH"), "TMPDIR=" + tree, "TREE=" + tree, "SOURCE=" + source, "CI=true",
		"CCM_CILIUM=" + tree, "CCM_CALICO=" + tree,
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make %s with a fake go command: %v\n%s", target, err, out)
	}
	calls, err := os.ReadFile(filepath.Join(tree, "calls"))
	if err != nil {
		t.Fatal(err)
	}
	var runs []goTest
	for line := range strings.Lines(string(calls)) {
		runs = append(runs, parseGoTest(strings.TrimSuffix(line, "\n")))
	}
	return runs
}

// parseGoTest parses a line that recordingGo has written.
func parseGoTest(line string) goTest {
	fields := strings.Split(line, "\t")
	dir, args := strings.TrimPrefix(fields[0], "/"), fields[3:]
	r := goTest{level: fields[1], group: fields[2]}
	for i, arg := range args {
		flag, value, joined := strings.Cut(arg, "=")
		if !joined && i+1 < len(args) {
			value = args[i+1]
		}
		switch {
		case flag == "-short":
			r.level = ""
		case flag == "-run":
			r.run = value
		case flag == "-skip":
			r.skip = value
		case strings.HasPrefix(arg, "."):
			r.packages = append(r.packages, path.Join(dir, arg))
		}
	}
	return r
}
