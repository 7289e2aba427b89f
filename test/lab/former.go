package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// formerCommit is the release before this one. Its announcers run beside today's
// during an upgrade, and what it has stored is read.
const formerCommit = "d19053ba5df78e9bca32c0bfcec58b775d2aaecf"

// FormerRelease returns a directory with the source of the release before this one,
// and in its directory bin the programs, which are built the first time.
func FormerRelease(ctx context.Context) (string, error) {
	root, err := Root(ctx)
	if err != nil {
		return "", err
	}
	dir, err := kept("release-"+formerCommit, func(work string) error {
		if err := os.MkdirAll(filepath.Join(work, "bin"), 0o755); err != nil {
			return err
		}
		unpack := exec.CommandContext(ctx, "sh", "-c", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", root, formerCommit, work)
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
		return "", fmt.Errorf("build the release before this one: %w", err)
	}
	return dir, nil
}
