package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestDependenciesAreThoseOfTheProduct checks that both modules require the same versions.
// Otherwise shared dependencies would be compiled twice, and compiling takes most of the first
// demo's time.
func TestDependenciesAreThoseOfTheProduct(t *testing.T) {
	products := requirements(t, "../../go.mod")
	for module, version := range requirements(t, "go.mod") {
		if other, ok := products[module]; ok && other != version {
			t.Errorf("%s is %s here and %s in the product's go.mod", module, version, other)
		}
	}
}

// requirements returns the versions of modules that a go.mod requires.
func requirements(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); strings.HasPrefix(line, "\t") && len(words) > 1 && words[1][0] == 'v' {
			versions[words[0]] = words[1]
		}
	}
	if len(versions) < 50 {
		t.Fatalf("%s requires %d modules, which cannot be all", file, len(versions))
	}
	return versions
}

// TestEnsureBuildsOnce requests the same binary concurrently.
func TestEnsureBuildsOnce(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOCACHE", goCache(t))
	var out syncBuilder
	var dirs [3]string
	var wanting sync.WaitGroup
	for i := range dirs {
		wanting.Go(func() {
			dir, err := ensure(t.Context(), nodeTarget(), &out)
			if err != nil {
				t.Error(err)
			}
			dirs[i] = dir
		})
	}
	wanting.Wait()
	if n := strings.Count(out.String(), "built in"); n != 1 || dirs[0] != dirs[1] || dirs[1] != dirs[2] {
		t.Fatalf("built %d times, into %v", n, dirs)
	}
	if info, err := os.Stat(filepath.Join(dirs[0], nodeProgram)); err != nil || info.Mode()&0o111 == 0 {
		t.Errorf("the binary: %v, %v", info, err)
	}
	left, err := filepath.Glob(filepath.Join(filepath.Dir(dirs[0]), "*.new"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestPruneRemovesWhatNobodyUses(t *testing.T) {
	cache := t.TempDir()
	long := time.Now().Add(-2 * keepUnused)
	for _, name := range []string{"x-old", "x-new", "x-used", "y-old"} {
		dir := filepath.Join(cache, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if name == "x-new" {
			continue
		}
		if err := os.Chtimes(dir, long, long); err != nil {
			t.Fatal(err)
		}
	}
	if !used(filepath.Join(cache, "x-used")) || used(filepath.Join(cache, "x-never-built")) {
		t.Error("used does not tell what exists")
	}
	if err := prune(filepath.Join(cache, "x-*")); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(cache, "*"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, dir := range left {
		names = append(names, filepath.Base(dir))
	}
	if want := []string{"x-new", "x-used", "y-old"}; !slices.Equal(names, want) {
		t.Errorf("left %v, want %v", names, want)
	}
}

// goCache returns the directory of Go's build cache, ignoring XDG_CACHE_HOME.
func goCache(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv("GOCACHE"); dir != "" {
		return dir
	}
	home, err := os.UserHomeDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(home, ".cache", "go-build")
}

func TestBuildSaysWhatTheCompilerSays(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOCACHE", goCache(t))
	broken := nodeTarget()
	broken.pkg = "./no-such-package"
	_, err := ensure(t.Context(), broken, &syncBuilder{})
	if err == nil || !strings.Contains(err.Error(), "no-such-package") {
		t.Fatalf("got %v, want what the go command says", err)
	}
	cache, err := CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(cache)
	if err != nil || len(left) != 1 || left[0].Name() != ".lock" {
		t.Errorf("a build that went wrong left %v, %v; want the lock alone", left, err)
	}
}

func TestHashCoversInputsAndFlags(t *testing.T) {
	seen := map[string]string{}
	for name, change := range map[string]func(*target){
		"as it is":       func(*target) {},
		"other flags":    func(x *target) { x.flags = append(x.flags, "-race") },
		"another source": func(x *target) { x.inputs = x.inputs[1:] },
	} {
		x := kubernetesTarget("1.37.2")
		change(&x)
		if other, ok := seen[x.hash()]; ok {
			t.Errorf("%s has the hash of %s", name, other)
		}
		seen[x.hash()] = name
	}
}

func TestProgressTellsPackagesFromComplaints(t *testing.T) {
	p := progress{}
	complaints := p.follow(strings.NewReader("k8s.io/api/core/v1\n# k8s.io/api\nmain.go:3:1: no\nruntime\n"))
	if p.compiled.Load() != 2 || complaints != "# k8s.io/api\nmain.go:3:1: no\n" {
		t.Errorf("%d packages, complaints %q", p.compiled.Load(), complaints)
	}
}

func TestCheckHostNamesTheMissingProgramAndTheRemedy(t *testing.T) {
	got := fmt.Sprint(checkHost([]string{"sh", "no-such-program"}))
	if !strings.Contains(got, `"no-such-program"`) || !strings.Contains(got, "scripts/need demo") {
		t.Errorf("the error is %s", got)
	}
}

// syncBuilder is a strings.Builder for several writers.
type syncBuilder struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuilder) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuilder) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
