package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func packageWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("package p\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestWritersFollowsFunctionsMethodsAndVariables(t *testing.T) {
	got, err := writers(packageWith(t, map[string]string{
		"a_test.go": `
func TestDirect() { golden.Check() }
func TestByFunction() { compare() }
func TestByMethod() { var s screen; s.show() }
func TestByVariable() { for range steps {} }
func TestOfATool() { if updating {} }
func TestOther() { other() }`,
		"b_test.go": `
var steps = []func(){compare}
func compare() { statetable.Check(); compare() }
func (screen) show() { compare() }
func other() {}`,
	}))
	slices.Sort(got)
	if want := []string{"TestByFunction", "TestByMethod", "TestByVariable", "TestDirect", "TestOfATool"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}

func TestWritersRefusesAPackageWithoutAny(t *testing.T) {
	if got, err := writers(packageWith(t, map[string]string{"a_test.go": "func TestOther() {}"})); err == nil {
		t.Errorf("got %v, want an error", got)
	}
}

func TestSourcesHaveEachPackageThatImportsGolden(t *testing.T) {
	out, err := exec.Command("go", "-C", "../../..", "list", "-f", `{{.Name}} {{join .Imports " "}} `, "./...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		name, imports, _ := strings.Cut(line, " ")
		if strings.Contains(imports, "/test/golden ") && !slices.Contains(sources, name) {
			t.Errorf("add %s to sources, or make update skips the tests that use it", name)
		}
	}
}
