// Package imports enforces the allowed imports of each package, and keeps I/O and clocks out of the
// pure packages. The rules are in rules_test.go.
package imports

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/ccm-baremetal/ccm-baremetal"

type listed struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	Imports    []string
	Deps       []string
}

// list returns the product's packages from go list, keyed by their path within the module.
func list(t *testing.T) map[string]listed {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,GoFiles,Imports,Deps", "./pkg/...", "./internal/...", "./cmd/...")
	cmd.Dir = filepath.Join("..", "..")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	packages := map[string]listed{}
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatalf("read what go list says: %v", err)
		}
		packages[strings.TrimPrefix(p.ImportPath, module+"/")] = p
	}
}

func within(path string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if strings.HasSuffix(pattern, "/") {
			return strings.HasPrefix(path, pattern)
		}
		return path == pattern
	})
}

func TestPurePackagesTouchNothing(t *testing.T) {
	packages := list(t)
	for _, name := range slices.Concat(pure, pureOnObjects) {
		p, ok := packages[name]
		if !ok {
			t.Errorf("%s: no such package", name)
			continue
		}
		for _, path := range p.Imports {
			isObject := strings.HasPrefix(path, "k8s.io/api/") && slices.Contains(pureOnObjects, name)
			if within(path, impure) && !isObject {
				t.Errorf("%s is pure and must not import %s", name, path)
			}
		}
		for _, file := range p.GoFiles {
			for _, call := range clockCalls(t, filepath.Join(p.Dir, file)) {
				t.Errorf("%s is pure and must not read the clock: %s", name, call)
			}
		}
	}
}

// clockCalls returns the positions in a file that name a function of package
// time which reads the clock or waits.
func clockCalls(t *testing.T, path string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	ast.Inspect(file, func(n ast.Node) bool {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if x, ok := selector.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clocks, selector.Sel.Name) {
			found = append(found, files.Position(selector.Pos()).String())
		}
		return true
	})
	return found
}

func TestPackagesImportOnlyWhatTheirRowSays(t *testing.T) {
	packages := list(t)
	for name, p := range packages {
		if strings.HasPrefix(name, "cmd/") {
			continue
		}
		allowed, ok := ours[name]
		if !ok {
			t.Errorf("%s: no row says what it may import: add one here", name)
			continue
		}
		for _, path := range p.Imports {
			if own, ok := strings.CutPrefix(path, module+"/"); ok && !slices.Contains(allowed, own) {
				t.Errorf("%s must not import %s", name, own)
			}
			if slices.ContainsFunc(foreign[name], func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
				t.Errorf("%s must not import %s", name, path)
			}
		}
	}
	for name := range ours {
		if _, ok := packages[name]; !ok {
			t.Errorf("%s has a row here, but there is no such package", name)
		}
	}
}

// layerOf returns the position in layers of a package of pkg, or -1.
func layerOf(name string) int {
	return slices.IndexFunc(layers, func(folder string) bool { return strings.HasPrefix(name+"/", "pkg/"+folder+"/") })
}

func TestPackagesImportOnlyLowerLayers(t *testing.T) {
	for name, p := range list(t) {
		if strings.HasPrefix(name, "pkg/") && layerOf(name) < 0 {
			t.Errorf("%s is in no layer", name)
		}
		for _, path := range p.Imports {
			imported, isOurs := strings.CutPrefix(path, module+"/")
			if !isOurs || !strings.HasPrefix(imported, "pkg/") {
				continue
			}
			if layerOf(imported) < layerOf(name) {
				t.Errorf("%s must not import %s, which is in a higher layer", name, imported)
			}
			if strings.HasPrefix(name, "internal/") && !slices.Contains(belowInternal, imported) {
				t.Errorf("%s must not import %s: of pkg, internal may import only %q", name, imported, belowInternal)
			}
		}
	}
}

func TestBinariesLinkOnlyTheirOwnSide(t *testing.T) {
	packages := list(t)
	for name, forbidden := range linked {
		p, ok := packages[name]
		if !ok {
			t.Errorf("%s: no such binary", name)
			continue
		}
		for _, path := range forbidden {
			own, isOurs := strings.CutPrefix(path, module+"/")
			if _, exists := packages[own]; isOurs && !exists {
				t.Errorf("%s must not link %s, but there is no such package", name, own)
			}
		}
		for _, path := range p.Deps {
			if slices.ContainsFunc(forbidden, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
				t.Errorf("%s must not link %s", name, path)
			}
		}
	}
}

func TestRestrictedPackagesAreNotImported(t *testing.T) {
	for name, p := range list(t) {
		for _, path := range p.Imports {
			if strings.HasPrefix(path, module+"/test/") {
				t.Errorf("%s must not import %s, which is for tests", name, path)
			}
			for prefix, importer := range soleImporter {
				if strings.HasPrefix(path, prefix) && name != importer {
					t.Errorf("%s must not import %s, which is only for %s", name, path, importer)
				}
			}
		}
	}
}
