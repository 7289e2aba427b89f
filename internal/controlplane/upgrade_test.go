package controlplane

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// buildAnnouncer builds the announcer in the source tree dir, and returns the binary's path.
func buildAnnouncer(t *testing.T, dir string) string {
	program := filepath.Join(t.TempDir(), "announcer")
	build := exec.Command("env", "CGO_ENABLED=0", "go", "-C", dir, "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./cmd/announcer")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the announcer in %s: %v: %s", dir, err, output)
	}
	return program
}

func TestMachinesAreUpgradedAndRolledBackOneAtATime(t *testing.T) {
	slow(t)
	// v0.1.0 uses DNAT for the VIP and gossips no Details.
	for version, commit := range map[string]string{
		"v0.1.0": "f22124c", "v0.2.0": "0ee86b4", "v0.3.0": "a00524ae", "v0.4.0": "21e9b0f3",
		"v0.5.0": "3bac5e75", "v0.6.0": "b13b59ff", "v0.7.0": "6e713a0c", "v0.8.0": "f05ac6a8",
		"v0.9.0": "57e3a6da", "v0.10.0": "9fa8afce", "v0.11.0": "9ceb2dba", "v0.12.0": "d2d99a96",
		"v0.13.0": "a9894a53",
	} {
		t.Run(version, func(t *testing.T) { upgradeAndRollBack(t, buildAnnouncer(t, history.Extract(t, commit))) })
	}
}

func upgradeAndRollBack(t *testing.T, earlier string) {
	l, a, b, c := newLAN(t)
	l.each(func(m *machine) { m.program = earlier })
	l.boot()
	for _, program := range []string{"", earlier} {
		for _, m := range l.machines {
			l.losesNoRequest(a, []*wire.Host{l.client}, func() {
				m.stop()
				m.program = program
				m.start()
				l.agree(nil, a, b, c)
			})
			// Each mix of versions must also survive the loss of the owner's API server.
			active := l.agree(nil, a, b, c)
			active.stopAPI()
			l.reportsProblem(active, "connection refused")
			next := l.reaches(l.client, a, b, c)
			active.startAPI()
			l.agree(next, a, b, c)
			l.reportsNoProblem(active)
		}
	}
}
