package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Commits of earlier releases that users may still run. During an upgrade their announcers run
// beside the current release, which also reads their stored data.
const (
	WithoutStandIns            = "d19053ba5df78e9bca32c0bfcec58b775d2aaecf" // before v0.1.0
	WithDatapath               = "0ee86b421af6c63a37184e089c1b990aeeaddd7a" // v0.2.0
	WithoutSubnets             = "a00524aefff8c4b85ea9544add53a5b3471abe65" // v0.3.0
	WithoutForwardingCheck     = "21e9b0f3a31a49d70005de8da10cda122f336daf" // v0.4.0
	WithoutTrafficCounters     = "3bac5e75f82f0e17e4531f1467782893d7f03ef9" // v0.5.0
	WithoutSYNRetries          = "b13b59ff4c3b901b39baf3dbbf5883b37d2afbb0" // v0.6.0
	WithoutLoopbackReport      = "6e713a0cd24a62e2182d9ae5e405bcb799c3693e" // v0.7.0
	WithoutReservedPorts       = "f05ac6a837c8e7a00c400cbd875fb9cb32a25c07" // v0.8.0
	WithoutChurnLimit          = "57e3a6dac867d1f5c79b4c01c0a720b10e64028c" // v0.9.0
	WithListeningSidecar       = "9fa8afced35ea7735fb9c8de6ca08bd145722cc4" // v0.10.0
	WithoutRememberedAddresses = "9ceb2dbae5d81b7b371028775d64d7b001f4d88d" // v0.11.0
	WithFatalSIGPIPE           = "d2d99a96c57df0a4c86211116982397f9cf4c8a3" // v0.12.0
	PreviousRelease            = "07c43e496b8cc7382235bee855d6ea6d14be26e0" // v0.14.0
)

// FormerRelease returns a cached directory with the source of an earlier commit, and its compiled
// programs in bin.
func FormerRelease(ctx context.Context, commit string) (string, error) {
	return buildFormer(ctx, "release-"+commit, commit, "./cmd/...")
}

// FormerAnnouncer returns the path of an earlier commit's announcer. Releases before v0.9.0 have
// older dependencies, and their announcer needs only a sixth of the packages of a whole release.
func FormerAnnouncer(ctx context.Context, commit string) (string, error) {
	dir, err := buildFormer(ctx, "announcer-"+commit, commit, "./cmd/announcer")
	return filepath.Join(dir, "bin", "announcer"), err
}

// BuildFormerReleases fills the cache with the builds of earlier commits that CI runs.
func BuildFormerReleases(ctx context.Context) error {
	for _, commit := range []string{WithoutStandIns, WithDatapath, WithoutSubnets, PreviousRelease} {
		if _, err := FormerAnnouncer(ctx, commit); err != nil {
			return err
		}
	}
	_, err := FormerRelease(ctx, PreviousRelease)
	return err
}

// buildFormer returns the cached directory name, with the source of commit and the programs of
// packages in bin.
func buildFormer(ctx context.Context, name, commit, packages string) (string, error) {
	root, err := Root(ctx)
	if err != nil {
		return "", err
	}
	dir, err := kept(name, func(work string) error {
		if err := os.MkdirAll(filepath.Join(work, "bin"), 0o755); err != nil {
			return err
		}
		unpack := exec.CommandContext(ctx, "sh", "-c", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", root, commit, work)
		if said, err := unpack.CombinedOutput(); err != nil || len(said) > 0 {
			return fmt.Errorf("take it from the history, which a shallow clone lacks (git fetch --unshallow): %w: %s", err, said)
		}
		build := exec.CommandContext(ctx, "go", "build", "-ldflags=-s -w", "-o", "bin/", packages)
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
