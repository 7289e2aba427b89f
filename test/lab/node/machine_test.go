package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// A build server's home, and so the lab's cache, may be below /var.
func TestOwnVarHidesAllButThePrograms(t *testing.T) {
	lab.Require(t)
	m := machine{Dir: t.TempDir(), Programs: []string{"/var/home/cache", "/usr/bin"}}

	runtime.LockOSThread() // and never unlock: the thread ends with its namespace
	expect.Must(t, syscall.Unshare(syscall.CLONE_NEWNS))
	expect.Must(t, mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
	expect.Must(t, mount("tmpfs", m.Dir, "tmpfs", 0, ""))
	defer func() { expect.Must(t, syscall.Unmount(m.Dir, syscall.MNT_DETACH)) }()
	expect.Must(t, mount("tmpfs", "/var", "tmpfs", 0, ""))
	visible := map[string]bool{"/var/home/cache/kubelet": true, "/var/lib/kubelet/config.yaml": false}
	for file := range visible {
		expect.Must(t, os.MkdirAll(filepath.Dir(file), 0o755))
		expect.Must(t, os.WriteFile(file, nil, 0o600))
	}

	expect.Must(t, m.mountVar())
	for file, want := range visible {
		if _, err := os.Stat(file); (err == nil) != want {
			t.Errorf("%s: %v, want visible: %t", file, err, want)
		}
	}
}

func TestSuperviseRestartsAFailingDaemonUpToALimit(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	err := supervise([]*daemon{{Argv: []string{"/bin/sh", "-c", "echo started; exit 3"}, Log: log}})
	if err == nil || !strings.Contains(err.Error(), "exit code 3") {
		t.Errorf("got the error %v, want one with the exit code", err)
	}
	output, err := os.ReadFile(log)
	expect.Must(t, err)
	if starts := strings.Count(string(output), "started"); starts != 6 {
		t.Errorf("the daemon started %d times, want 6", starts)
	}
}
