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
	previous := buildAnnouncer(t, history.Extract(t, history.PreviousRelease))
	l, a, b, c := newLAN(t)
	l.each(func(m *machine) { m.program = previous })
	l.boot()
	for _, program := range []string{"", previous} {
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
