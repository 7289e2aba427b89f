// Package modules checks that the Go modules of this repository agree on versions.
package modules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// sharing lists the modules in which CI compiles Kubernetes' libraries.
var sharing = []string{"test/lab", "tools/frrk8s", "tools/install", "tools/monitoring", "tools/templates"}

// harmless lists the modules of which a tool may need a newer version. client-go does not import
// them.
var harmless = []string{"github.com/go-errors/errors", "google.golang.org/genproto/googleapis/rpc"}

// Go compiles a package again if any module below it has another version. One newer
// logging library in a tool costs a first `make check` several minutes.
func TestModulesShareTheVersionsOfTheProduct(t *testing.T) {
	product := requirements(t, ".")
	for _, dir := range sharing {
		for module, version := range requirements(t, dir) {
			if want, shared := product[module]; shared && version != want && !slices.Contains(harmless, module) {
				t.Errorf("%s has %s %s, and the product %s: upgrade both together", dir, module, version, want)
			}
		}
	}
}

// With two toolchains, make demo would compile client-go twice.
func TestLabHasTheToolchainOfTheProduct(t *testing.T) {
	toolchain := regexp.MustCompile(`(?m)^toolchain .*`)
	product, lab := toolchain.FindString(goMod(t, ".")), toolchain.FindString(goMod(t, "test/lab"))
	if product == "" || lab != product {
		t.Errorf("go.mod has %q, and test/lab/go.mod %q: name the same patched toolchain in both", product, lab)
	}
}

func goMod(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", dir, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// requirement matches a line of a require block.
var requirement = regexp.MustCompile(`(?m)^\t(\S+) (v\S+)( // indirect)?$`)

// requirements returns the version of each module that the go.mod in dir names.
func requirements(t *testing.T, dir string) map[string]string {
	t.Helper()
	versions := map[string]string{}
	for _, match := range requirement.FindAllStringSubmatch(goMod(t, dir), -1) {
		versions[match[1]] = match[2]
	}
	if len(versions) == 0 {
		t.Fatalf("go.mod in %s has no requirements", dir)
	}
	return versions
}
