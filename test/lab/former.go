package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
)

// PreviousRelease is the commit from which the tests upgrade, and to which they roll back.
const PreviousRelease = history.PreviousRelease

// FormerRelease returns a cached directory with the source of an earlier commit, and its compiled
// programs in bin.
func FormerRelease(ctx context.Context, commit string) (string, error) {
	root, err := Root(ctx)
	if err != nil {
		return "", err
	}
	dir, err := kept("release-"+commit, func(work string) error {
		if err := os.MkdirAll(filepath.Join(work, "bin"), 0o755); err != nil {
			return err
		}
		unpack := exec.CommandContext(ctx, "sh", "-c", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", root, commit, work)
		if said, err := unpack.CombinedOutput(); err != nil || len(said) > 0 {
			return fmt.Errorf("take it from the history, which a shallow clone lacks (git fetch --unshallow): %w: %s", err, said)
		}
		build := exec.CommandContext(ctx, "go", "build", "-ldflags=-s -w", "-o", "bin/", "./cmd/...")
		build.Dir, build.Env = work, append(os.Environ(), "CGO_ENABLED=0")
		if said, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, said)
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("build commit %.7s: %w", commit, err)
	}
	return dir, nil
}
