package lab

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"time"
)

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

// installPackages returns the directory of the programs of a release, which it
// installs into the cache unless that was done before.
func installPackages(ctx context.Context, o offer, out io.Writer) (string, error) {
	dir, err := kept("kubernetes-"+o.version, func(work string) error {
		fmt.Fprintf(out, "Kubernetes %s: %s installs it from conda-forge (once, up to a minute)\n", o.version, filepath.Base(o.client))
		begin := time.Now()
		cmd := exec.CommandContext(ctx, o.client, "create", "-y", "-p", work, "--override-channels", "-c", "conda-forge",
			"kubernetes-server="+o.version, "kubernetes-node="+o.version, "kubernetes-client="+o.version, "etcd")
		cmd.WaitDelay = time.Second
		if said, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w:\n%s", err, tail(string(said), 10))
		}
		if _, err := releaseOf(ask(ctx, filepath.Join(work, "bin"))); err != nil {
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
