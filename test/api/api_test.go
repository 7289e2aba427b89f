// Package api checks that the promised Go packages stay compatible with the previous release. It
// reads the compiler's export data, so with the build flags of scripts/test it compiles only the
// packages that have changed since that release.
package api

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
)

const (
	previousRelease = "07c43e49" // v0.14.0
	root            = "../.."
)

// promised are the packages that docs/design.md marks as Go API.
var promised = []string{
	"pkg/announcer/election",
	"pkg/announcer/plan",
	"pkg/cloudprovider",
	"pkg/cloudprovider/ipam",
	"pkg/config",
	"pkg/migrate",
}

func TestPromisedPackagesStayCompatible(t *testing.T) {
	previous := history.Extract(t, previousRelease)
	for _, dir := range promised {
		for _, change := range apidiff.Changes(load(t, previous, dir), load(t, root, dir)).Changes {
			// election.Rules is a version number, and is documented to rise.
			newRules := dir == "pkg/announcer/election" && strings.HasPrefix(change.Message, "Rules: value changed")
			if change.Compatible || newRules {
				t.Logf("%s: %s", dir, change.Message) // the next release promises this too
			} else {
				t.Errorf("%s breaks callers of %s: %s", dir, previousRelease, change.Message)
			}
		}
	}
}

func TestComparisonFindsBreaks(t *testing.T) {
	compile := func(source string) *types.Package {
		module := t.TempDir()
		for name, text := range map[string]string{"go.mod": "module example.test/p", "p.go": "package p\n" + source} {
			if err := os.WriteFile(filepath.Join(module, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return load(t, module, "")
	}
	before := compile("const Version = 1; type Key struct{ Name string }; func Gone() {}")
	after := compile("const Version = 2; type Key struct{ Name string; zones []string }; func Added() {}")
	var broken []string
	for _, change := range apidiff.Changes(before, after).Changes {
		if !change.Compatible {
			broken = append(broken, change.Message)
		}
	}
	want := []string{"Gone: removed", "Key: old is comparable, new is not", "Version: value changed from 1 to 2"}
	if !slices.Equal(broken, want) {
		t.Errorf("it finds %q, want %q", broken, want)
	}
}

// load compiles the package in a directory of a module, and returns its types.
func load(t *testing.T, module, dir string) *types.Package {
	t.Helper()
	path, export, _ := strings.Cut(output(t, module, "go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}", "./"+dir), " ")
	open := func(string) (io.ReadCloser, error) { return os.Open(export) }
	p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}
