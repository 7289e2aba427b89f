package controlplane

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// earlierBuild is the last commit that translated the address and gossiped no details.
const earlierBuild = "f22124c"

// earlierAnnouncer returns CCM_EARLIER_ANNOUNCER, or builds one from the history.
func earlierAnnouncer(t *testing.T) string {
	if program := os.Getenv("CCM_EARLIER_ANNOUNCER"); program != "" {
		return program
	}
	dir := t.TempDir()
	build := exec.Command("sh", "-ec", `git -C ../.. archive `+earlierBuild+` | tar -x -C "$0"; cd "$0"; CGO_ENABLED=0 go build -trimpath ./cmd/announcer`, dir)
	if said, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the announcer of %s: %v: %s", earlierBuild, err, said)
	}
	return filepath.Join(dir, "announcer")
}

func TestMachinesAreUpgradedAndRolledBackOneAtATime(t *testing.T) {
	slow(t)
	earlier := earlierAnnouncer(t)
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
			// Each mixture also survives the loss of its owner's API server.
			holder := l.agree(nil, a, b, c)
			holder.stopAPI()
			l.complains(holder, "connection refused")
			next := l.reaches(l.client, a, b, c)
			holder.startAPI()
			l.agree(next, a, b, c)
			l.content(holder)
		}
	}
}
