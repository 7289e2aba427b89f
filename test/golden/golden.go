// Package golden compares test output with golden files. With CCM_UPDATE=1, which `make update`
// sets, it rewrites the files instead.
package golden

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Updating reports whether this run rewrites the golden files. It reads an environment variable,
// because a flag would fail in every package that does not define it.
func Updating() bool { return os.Getenv("CCM_UPDATE") != "" }

// Check fails the test if got differs from the file's content. The path is relative to the test's
// package.
func Check(t testing.TB, file, got string) {
	t.Helper()
	want, err := os.ReadFile(file)
	switch {
	case err == nil && string(want) == got:
		// Do not rewrite an unchanged file: the tests of other packages may be reading it.
	case Updating():
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	case err != nil:
		t.Fatalf("%v (make update writes it)", err)
	default:
		t.Errorf("%s (-want +got; make update rewrites it):\n%s", file, cmp.Diff(string(want), got))
	}
}
