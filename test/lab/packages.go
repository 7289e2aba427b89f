package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"time"
)

// TraefikVersion is the release of Traefik that tests run.
const TraefikVersion = "3.7.1"

// packageClient returns the path of a program that installs packages of
// conda-forge, empty if there is none.
func packageClient() string {
	for _, name := range []string{"micromamba", "mamba", "conda"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// ErrNoPackageClient means that this machine cannot install from conda-forge.
var ErrNoPackageClient = errors.New("packages of conda-forge need micromamba, mamba or conda on PATH")

// PackagedProgram returns the path of the program in conda-forge's package of the
// same name, which it installs into the cache unless that was done before.
func PackagedProgram(ctx context.Context, name, version string) (string, error) {
	dir, err := kept(name+"-"+version, func(work string) error {
		client := packageClient()
		if client == "" {
			return ErrNoPackageClient
		}
		return createEnvironment(ctx, client, work, name+"="+version)
	})
	if err != nil {
		return "", fmt.Errorf("install %s %s: %w", name, version, err)
	}
	return filepath.Join(dir, "bin", name), nil
}

// DebianProgram returns the path of the program in Debian's package of the same name. It
// only unpacks the package into the cache, because installing it may start a server.
func DebianProgram(ctx context.Context, name string) (string, error) {
	dir, err := kept("debian-"+name, func(work string) error {
		const script = `mkdir -p "$1" && cd "$1" && apt-get update -qq && apt-get download -qq -o APT::Sandbox::User=root "$2" && dpkg -x ./*.deb . && rm ./*.deb`
		if said, err := exec.CommandContext(ctx, "sh", "-c", script, "sh", work, name).CombinedOutput(); err != nil {
			return fmt.Errorf("%w:\n%s", err, tail(string(said), 10))
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("unpack %s: %w", name, err)
	}
	return filepath.Join(dir, "usr", "bin", name), nil
}

// createEnvironment installs packages of conda-forge into a new directory.
func createEnvironment(ctx context.Context, client, dir string, packages ...string) error {
	args := append([]string{"create", "-y", "-p", dir, "--override-channels", "-c", "conda-forge"}, packages...)
	cmd := exec.CommandContext(ctx, client, args...)
	cmd.WaitDelay = time.Second
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w:\n%s", err, tail(string(said), 10))
	}
	return nil
}

// installPackages returns the directory of the programs of a release, which it
// installs into the cache unless that was done before.
func installPackages(ctx context.Context, o offer, out io.Writer) (string, error) {
	dir, err := kept("kubernetes-"+o.version, func(work string) error {
		fmt.Fprintf(out, "Kubernetes %s: %s installs it from conda-forge (once, up to a minute)\n", o.version, filepath.Base(o.client))
		begin := time.Now()
		if err := createEnvironment(ctx, o.client, work,
			"kubernetes-server="+o.version, "kubernetes-node="+o.version, "kubernetes-client="+o.version, "etcd"); err != nil {
			return err
		}
		if _, err := releaseOf(queryVersions(ctx, filepath.Join(work, "bin"))); err != nil {
			return err
		}
		fmt.Fprintf(out, "Kubernetes %s: installed in %s\n", o.version, time.Since(begin).Round(time.Second))
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("install Kubernetes %s by %s: %w", o.version, o.client, err)
	}
	return filepath.Join(dir, "bin"), nil
}
