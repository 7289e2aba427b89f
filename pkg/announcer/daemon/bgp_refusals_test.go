package daemon

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

func TestRefusalFilesKeepRoutersAndKindsApart(t *testing.T) {
	files := refusalFiles{filepath.Join(t.TempDir(), "record"), slog.New(slog.DiscardHandler)}
	router, other := netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("fe80::1%eth1")
	for _, refused := range []bool{true, false} {
		files.Set(router, bgp.ReconnectRefused, refused)
		if got := files.Has(router, bgp.ReconnectRefused); got != refused {
			t.Errorf("after Set(%t): got %t", refused, got)
		}
		if files.Has(other, bgp.ReconnectRefused) || files.Has(router, bgp.HoldTimeRefused) {
			t.Errorf("Set(%t) has changed another router or another refusal", refused)
		}
	}
}

func TestRefusalFilesOfEarlierReleasesAreRead(t *testing.T) {
	files := refusalFiles{filepath.Join(t.TempDir(), "record"), slog.New(slog.DiscardHandler)}
	for name, kind := range map[string]bgp.Refusal{"hold-time-refused": bgp.HoldTimeRefused, "reconnect-refused": bgp.ReconnectRefused} {
		if err := os.WriteFile(files.stateFile+"."+name+".192.0.2.1", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if !files.Has(netip.MustParseAddr("192.0.2.1"), kind) {
			t.Errorf("the file for %s was not found", name)
		}
	}
}
