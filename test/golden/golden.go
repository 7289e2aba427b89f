// Package golden compares what tests get with files that people have read. With
// CCM_UPDATE=1, which `make update` sets, it rewrites the files instead.
package golden

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Updating reports whether this run rewrites the files. The switch is a variable of the
// environment, because a flag would fail in every package that does not define it.
func Updating() bool { return os.Getenv("CCM_UPDATE") != "" }

// Check fails the test if got is not what the file says. The path is relative
// to the package of the test.
func Check(t testing.TB, file, got string) {
	t.Helper()
	want, err := os.ReadFile(file)
	switch {
	case err == nil && string(want) == got:
		// Not even an update writes: the tests of other packages may be reading the file.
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
