package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// kubernetesPrograms are the programs of a cluster. If the lab compiles them, they are a single
// binary that dispatches on its name.
var kubernetesPrograms = []string{
	"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl",
}

// oldest is the first Kubernetes that the product supports.
var oldest = version.MustParseGeneric("1.30")

// packaged are the releases in conda-forge that the lab installs, the preferred
// first.
var packaged = []string{"1.34.3", "1.33.4", "1.32.3", "1.31.4", "1.30.3"}

// An offer is a Kubernetes release that is available to the lab: from a local directory, from
// conda-forge, or from source.
type offer struct {
	version string // such as "1.34.3"
	dir     string // the local directory with the programs
	client  string // the path of micromamba, mamba or conda
}

func (o offer) String() string {
	switch {
	case o.dir != "":
		return o.version + " (in " + o.dir + ")"
	case o.client != "":
		return o.version + " (installed by " + filepath.Base(o.client) + ")"
	}
	return o.version + " (compiled)"
}

// Names for releases of Kubernetes.
const (
	Oldest = "oldest" // the oldest that the product supports
	Newest = "newest" // the one that the lab compiles
)

// errNoSuchRelease means that the requested Kubernetes release is not available on this machine.
var errNoSuchRelease = errors.New("not to be had here")

// choose returns the first offer that matches want: a minor version such as "1.34", a full version,
// Oldest, Newest, or empty for any.
func choose(offers []offer, want string) (offer, error) {
	switch want {
	case Oldest:
		want = oldest.String()
	case Newest:
		want = compiledVersion()
	}
	want = strings.TrimPrefix(want, "v")
	for _, o := range offers {
		if want == "" || o.version == want || strings.HasPrefix(o.version, want+".") {
			return o, nil
		}
	}
	var all []string
	for _, o := range offers {
		all = append(all, o.String())
	}
	return offer{}, fmt.Errorf("Kubernetes %s is %w, only %s", want, errNoSuchRelease, strings.Join(all, ", "))
}

// getKubernetes returns the directory with the programs of the wanted release, and the offer that
// they came from. If installing from conda-forge fails, it falls back to the other offers.
func getKubernetes(ctx context.Context, want string, out io.Writer) (dir string, from offer, err error) {
	offers := offers(ctx, out)
	chosen, err := choose(offers, want)
	if err != nil {
		return "", offer{}, err
	}
	dir, err = chosen.get(ctx, out)
	if err == nil || chosen.client == "" || ctx.Err() != nil {
		return dir, chosen, err
	}
	rest := slices.DeleteFunc(offers, func(o offer) bool { return o.client != "" })
	instead, none := choose(rest, want)
	if none != nil {
		return "", offer{}, errors.Join(err, none)
	}
	fmt.Fprintf(out, "%v\nKubernetes %s instead\n", err, instead)
	dir, err = instead.get(ctx, out)
	return dir, instead, err
}

// offers lists the available Kubernetes releases, the quickest to obtain first.
func offers(ctx context.Context, out io.Writer) []offer {
	var all []offer
	for _, dir := range append([]string{os.Getenv("KUBEBUILDER_ASSETS")}, filepath.SplitList(os.Getenv("PATH"))...) {
		if _, err := os.Stat(filepath.Join(dir, "kube-apiserver")); dir == "" || err != nil {
			continue
		}
		release, err := releaseOf(queryVersions(ctx, dir))
		if err != nil {
			fmt.Fprintf(out, "Kubernetes in %s is of no use to the lab: %v\n", dir, err)
			continue
		}
		all = append(all, offer{version: release, dir: dir})
	}
	if client := packageClient(); client != "" {
		for _, release := range packaged {
			all = append(all, offer{version: release, client: client})
		}
	}
	return append(all, offer{version: compiledVersion()})
}

// get installs or compiles the offer's programs if necessary, and returns their directory.
func (o offer) get(ctx context.Context, out io.Writer) (string, error) {
	switch {
	case o.dir != "":
		fmt.Fprintf(out, "Kubernetes %s: using the one in %s\n", o.version, o.dir)
		return o.dir, nil
	case o.client != "":
		return installPackages(ctx, o, out)
	}
	return ensure(ctx, kubernetesTarget(o.version), out)
}

// queryVersions returns the version output of each Kubernetes program in dir, omitting programs
// that fail to run.
func queryVersions(ctx context.Context, dir string) map[string]string {
	said := map[string]string{}
	for _, name := range kubernetesPrograms {
		args := []string{"--version"}
		if name == "kubectl" {
			args = []string{"version", "--client"}
		}
		if text, err := exec.CommandContext(ctx, filepath.Join(dir, name), args...).Output(); err == nil {
			said[name] = string(text)
		}
	}
	return said
}

var versionPattern = regexp.MustCompile(`\bv(\d+\.\d+\.\d+\S*)`)

// releaseOf parses the Kubernetes release from the programs' version output. All programs must be
// present and have the same supported minor version. Any version of etcd is accepted.
func releaseOf(said map[string]string) (string, error) {
	var release string
	for _, name := range kubernetesPrograms {
		text, ok := said[name]
		if !ok {
			return "", fmt.Errorf("%s is missing, or does not run", name)
		}
		if name == "etcd" {
			continue
		}
		match := versionPattern.FindStringSubmatch(text)
		if match == nil {
			return "", fmt.Errorf("%s tells no version: %q", name, text)
		}
		if release == "" {
			release = match[1]
		}
		if minor(match[1]) != minor(release) {
			return "", fmt.Errorf("%s is %s beside %s", name, match[1], release)
		}
	}
	if !atLeast(release, oldest) {
		return "", fmt.Errorf("it is %s, older than %s", release, oldest)
	}
	return release, nil
}

// minor returns the first two numbers of a version.
func minor(release string) string {
	v := version.MustParseGeneric(release)
	return fmt.Sprintf("%d.%d", v.Major(), v.Minor())
}

func atLeast(release string, v *version.Version) bool {
	return version.MustParseGeneric(release).AtLeast(v)
}
