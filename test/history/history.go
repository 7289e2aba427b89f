// Package history extracts the source of the previous release from Git. Only tests may import it.
package history

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The previous release is the only release that must work beside this one.
const (
	PreviousVersion = "v0.20.0"
	PreviousRelease = "aa08b8d121d346383e6a3336bcd3c5bfa2af2dbe" // its commit
)

// Extract returns a temporary directory with the source of a commit. It skips the test if the
// commit is missing, as in a shallow clone or a tarball. With CCM_REQUIRE_HISTORY=1, which
// scripts/test sets, it fails the test instead.
func Extract(t testing.TB, commit string) string {
	t.Helper()
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		stop := t.Skipf
		if os.Getenv("CCM_REQUIRE_HISTORY") == "1" {
			stop = t.Fatalf
		}
		stop("needs commit %.8s, which a shallow clone lacks (git fetch --unshallow): %v: %s", commit, err, out)
	}

	// In a subdirectory, git archive would include only that directory.
	const script = `git -C "$(git rev-parse --show-toplevel)" archive -o "$1" "$2"; tar -xf "$1" -C "$3"`
	archive, dir := filepath.Join(t.TempDir(), "source.tar"), t.TempDir()
	if out, err := exec.Command("sh", "-ec", script, "sh", archive, commit, dir).CombinedOutput(); err != nil {
		t.Fatalf("extract commit %.8s: %v: %s", commit, err, out)
	}
	return dir
}
