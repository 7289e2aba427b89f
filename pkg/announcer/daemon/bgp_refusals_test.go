package daemon

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
)

func TestRefusalFilesKeepRoutersApart(t *testing.T) {
	files := refusalFiles{filepath.Join(t.TempDir(), "record"), slog.New(slog.DiscardHandler)}
	router, other := netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("fe80::1%eth1")
	for _, refused := range []bool{true, false} {
		files.Set(router, refused)
		if files.Has(router) != refused || files.Has(other) {
			t.Errorf("after Set(%t): got %t, and %t for another router", refused, files.Has(router), files.Has(other))
		}
	}
}
