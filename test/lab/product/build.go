// Package product runs ccm-baremetal in a lab, either in pods (Deploy) or as plain processes
// (Install). Both use the service accounts, roles and arguments from the manifests, and no
// additional capabilities.
package product

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// The programs.
const (
	CCM       = "ccm-baremetal"
	Announcer = "announcer"
)

// BuildPlugin builds kubectl-baremetal as the file path.
func BuildPlugin(ctx context.Context, path string) error {
	root, err := lab.Root(ctx)
	if err != nil {
		return err
	}
	if reuse(path) {
		return nil
	}
	if err := goBuild(ctx, root, "-o", path, "./cmd/kubectl-baremetal"); err != nil {
		return fmt.Errorf("build the plugin: %w", err)
	}
	return nil
}

// reuse links a program from the directory CCM_PROGRAMS to path, and reports whether it
// is there. scripts/test builds into that directory once for all labs.
func reuse(path string) bool {
	dir := os.Getenv("CCM_PROGRAMS")
	if dir == "" {
		return false
	}
	err := os.Link(filepath.Join(dir, filepath.Base(path)), path)
	return err == nil || errors.Is(err, os.ErrExist)
}

// Build builds both programs into dir.
func Build(ctx context.Context, root, dir string, out io.Writer) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if reuse(filepath.Join(dir, CCM)) && reuse(filepath.Join(dir, Announcer)) {
		return nil
	}
	fmt.Fprintln(out, "building ccm-baremetal and announcer")
	begin := time.Now()
	if err := goBuild(ctx, root, "-o", dir+"/", "./cmd/"+CCM, "./cmd/"+Announcer); err != nil {
		return fmt.Errorf("build the programs: %w", err)
	}
	fmt.Fprintf(out, "built after %.1f s\n", time.Since(begin).Seconds())
	return nil
}

// RenderChart renders the Helm chart with a values file.
func RenderChart(ctx context.Context, namespace, values string) (string, error) {
	root, err := lab.Root(ctx)
	if err != nil {
		return "", err
	}
	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, "go", "run", ".", "-manifests", filepath.Join(root, "manifests"), "-chart", "-namespace", namespace, "-values", values)
	cmd.Dir, cmd.Stderr = filepath.Join(root, "tools", "install"), &complaint
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	objects, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("render the chart: %w: %s", err, &complaint)
	}
	return string(objects), nil
}

func goBuild(ctx context.Context, root string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-ldflags=-s -w"}, args...)...) // half as large, and linked sooner
	cmd.Dir = root
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	if printed, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, printed)
	}
	return nil
}
