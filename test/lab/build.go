package lab

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// nodeProgram is the init of every machine and the program in every pod.
const nodeProgram = "lab-node"

// sources contains the source code of the lab's programs. It is embedded so that a test, or a copy
// of the lab command outside the checkout, can build them.
//
//go:embed go.mod go.sum controlplane/main.go node/*.go
var sources embed.FS

// Programs describes the binaries that a lab runs.
type Programs struct {
	Kubernetes string   `json:"kubernetes"` // its release, such as "1.34.3"
	Binaries   Binaries `json:"binaries"`
	PodImage   string   `json:"podImage"` // the archive with the image of pods
}

// Binaries are the paths of programs by their names.
type Binaries map[string]string

// dir returns the directory of Kubernetes' programs.
func (b Binaries) dir() string { return filepath.Dir(b["kubectl"]) }

// Names returns the programs' names, sorted.
func (b Binaries) Names() []string { return slices.Sorted(maps.Keys(b)) }

// A target is one binary that is built from sources and kept in the cache.
type target struct {
	name   string
	pkg    string
	inputs []string // the files that its hash covers
	flags  []string
	links  []string // other names under which it can be called
}

// compiledVersion returns the release of Kubernetes that go.mod requires.
func compiledVersion() string {
	mod, err := sources.ReadFile("go.mod")
	if err != nil {
		panic(err) // not embedded: a bug
	}
	_, after, _ := strings.Cut(string(mod), "\tk8s.io/kubernetes v")
	release, _, _ := strings.Cut(after, "\n")
	return release
}

func kubernetesTarget(release string) target {
	major, rest, _ := strings.Cut(release, ".")
	minor, _, _ := strings.Cut(rest, ".")
	const v = "-X k8s.io/component-base/version."
	return target{
		name: "kubernetes", pkg: "./controlplane",
		inputs: []string{"go.mod", "go.sum", "controlplane/main.go"},
		flags:  []string{"-ldflags", fmt.Sprintf("-s -w %sgitVersion=v%s %sgitMajor=%s %sgitMinor=%s", v, release, v, major, v, minor)},
		links:  kubernetesPrograms,
	}
}

func nodeTarget() target {
	inputs, err := fs.Glob(sources, "node/*.go")
	if err != nil {
		panic(err) // the pattern is wrong: a bug
	}
	return target{name: nodeProgram, pkg: "./node", inputs: inputs}
}

// Build returns a lab's programs, and installs or compiles any that are missing. wanted is a minor
// version of Kubernetes such as "1.34", or empty for any.
//
// Kubernetes comes from KUBEBUILDER_ASSETS or a directory on PATH, if that has all of its programs.
// Otherwise micromamba, mamba or conda installs it from conda-forge, in about a minute. As a last
// resort it is compiled from its Go modules, which takes much longer. The results are cached in
// CacheDir for all of the user's labs. scripts/need installs the Debian packages that a lab needs.
func Build(ctx context.Context, wanted string, out io.Writer) (Programs, error) {
	if out == nil {
		out = io.Discard
	}
	if err := checkHost(hostPrograms); err != nil {
		return Programs{}, err
	}
	dir, from, err := getKubernetes(ctx, wanted, out)
	if err != nil {
		return Programs{}, err
	}
	binaries := Binaries{}
	binaries.add(dir, kubernetesPrograms...)
	if from.needsNewerEtcd() {
		if dir, err = newerEtcd(ctx, out); err != nil {
			return Programs{}, err
		}
		binaries.add(dir, "etcd")
	}
	if dir, err = ensure(ctx, nodeTarget(), out); err != nil {
		return Programs{}, err
	}
	binaries.add(dir, nodeProgram)
	image, err := podArchive(ctx, binaries)
	return Programs{Kubernetes: from.version, Binaries: binaries, PodImage: image}, err
}

func (b Binaries) add(dir string, names ...string) {
	for _, name := range names {
		b[name] = filepath.Join(dir, name)
	}
}

// CacheDir is where programs are kept, for all later labs.
func CacheDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "ccm-baremetal-lab"), nil
}

// ensure builds t unless it is cached, and returns its directory.
func ensure(ctx context.Context, t target, out io.Writer) (string, error) {
	dir, err := kept(t.name+"-"+t.hash(), func(work string) error { return t.buildInto(ctx, work, out) })
	if err != nil {
		return "", fmt.Errorf("build %s: %w", t.name, err)
	}
	return dir, nil
}

// kept returns the cache directory called name. If it does not exist, fill creates it under a
// temporary name, and it is renamed atomically. A file lock ensures that only one process does
// this.
func kept(name string, fill func(work string) error) (string, error) {
	cache, err := CacheDir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	dir := filepath.Join(cache, name)
	if used(dir) {
		return dir, nil
	}
	unlock, err := lockFile(filepath.Join(cache, ".lock"))
	if err != nil {
		return "", err
	}
	defer unlock()
	if used(dir) {
		return dir, nil
	}
	work := dir + ".new"
	if err := os.RemoveAll(work); err != nil {
		return "", err
	}
	if err := fill(work); err != nil {
		return "", errors.Join(err, os.RemoveAll(work))
	}
	if err := os.Rename(work, dir); err != nil {
		return "", err
	}
	return dir, prune(filepath.Join(cache, "*-*"))
}

// used reports whether dir exists, and updates its modification time so that prune keeps it.
func used(dir string) bool {
	now := time.Now()
	return os.Chtimes(dir, now, now) == nil
}

// keepUnused is how long a build is kept that nobody uses.
const keepUnused = 7 * 24 * time.Hour

// prune removes the directories that match pattern and have been unused for keepUnused. Each
// dependency update leaves an old build behind.
func prune(pattern string) error {
	dirs, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	var errs []error
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err == nil && time.Since(info.ModTime()) > keepUnused {
			err = os.RemoveAll(dir)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// hash covers everything that makes one build differ from another.
func (t target) hash() string {
	h := sha256.New()
	for _, name := range t.inputs {
		b, err := sources.ReadFile(name)
		if err != nil {
			panic(err) // not embedded: a bug
		}
		fmt.Fprintf(h, "%s %d\n%s", name, len(b), b)
	}
	fmt.Fprintf(h, "%q %s %s %s", t.flags, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return hex.EncodeToString(h.Sum(nil))[:16]
}

// buildInto creates dir with the binary and its symlinks.
func (t target) buildInto(ctx context.Context, dir string, out io.Writer) error {
	source, err := os.MkdirTemp("", "ccm-lab-build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	if err := os.CopyFS(source, sources); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := t.compile(ctx, source, filepath.Join(dir, t.name), out); err != nil {
		return err
	}
	for _, link := range t.links {
		if err := os.Symlink(t.name, filepath.Join(dir, link)); err != nil {
			return err
		}
	}
	return nil
}

// lockFile blocks until it has an exclusive lock on path. The kernel releases the lock if the
// process dies.
func lockFile(path string) (unlock func(), err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { file.Close() }, nil
}
