package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// hasRealCNI reports whether Cilium or Calico replaces the lab's own CNI and its routes.
func (l *Lab) hasRealCNI() bool { return l.state.Cilium != nil || l.state.Calico != nil }

// hasKubeProxy reports whether the nodes start with kube-proxy.
func (l *Lab) hasKubeProxy() bool {
	if c := l.state.Calico; c != nil {
		return c.Setup != CalicoEBPF
	}
	return l.state.Cilium == nil || l.state.Cilium.Setup == CiliumKubeProxy
}

// providedDir returns the directory that an environment variable names, which must contain the
// paths. If the variable is not set, the error is unset.
func providedDir(variable string, unset error, paths ...string) (string, error) {
	if os.Getenv(variable) == "" {
		return "", unset
	}
	dir, err := filepath.Abs(os.Getenv(variable))
	if err != nil {
		return "", err
	}
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(dir, path)); err != nil {
			return "", fmt.Errorf("%s is incomplete: %w", variable, err)
		}
	}
	return dir, nil
}

// waitCNI waits until a workload in kube-system is up to date and ready. The error has the last log
// lines of the pods that match selector.
func (l *Lab) waitCNI(ctx context.Context, workload, selector string) error {
	// Without cached objects, each of Cilium's agents compiles for a minute of CPU time.
	_, err := l.Kubectl(ctx, "--namespace", "kube-system", "rollout", "status", workload, "--timeout=15m")
	if err == nil {
		return nil
	}
	logs, logsErr := l.Kubectl(ctx, "--namespace", "kube-system", "logs", "--selector", selector, "--prefix", "--tail=15")
	return errors.Join(fmt.Errorf("%w\nthe end of the CNI's logs:\n%s", err, logs), logsErr)
}
