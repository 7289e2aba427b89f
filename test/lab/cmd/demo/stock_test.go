package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	// stock is the directory in which scripts/stock, run by scripts/need, installs the VM's system.
	stock = "/opt/ccm-stock"

	// lastLine is printed by testdata/run on success.
	lastLine = "==> the machine is as it was"

	// slowDetection keeps an emulated processor that three nodes share from looking like dead nodes.
	slowDetection = "membership: {detection: lan}\n"
)

// TestStockSystem boots Debian 13 in a VM without a network, and reruns itself there. In the VM it
// runs the demo up to a served request, and then a failover. It does not check timing.
func TestStockSystem(t *testing.T) {
	if os.Getenv(expect.SlowdownEnv) != "" {
		expect.Must(t, run(t.Context(), configuration+slowDetection, failover))
		return
	}
	lab.Require(t)
	if _, err := os.Stat(stock); err != nil {
		t.Skip("make soak runs it, after scripts/need stock")
	}
	dir := t.TempDir()
	writeJob(t, filepath.Join(dir, "job"))
	command(t, dir, "mke2fs", "-q", "-t", "ext4", "-d", "job", "job.disk", "4G")
	command(t, dir, "truncate", "--size=1G", "swap.disk")

	var said strings.Builder
	machine := exec.CommandContext(t.Context(), "qemu-system-x86_64",
		"-accel", "tcg,tb-size=1024", "-cpu", "max", "-m", "6G",
		"-icount", "shift=0,sleep=on", // its clock counts instructions, however busy the host is
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "file:console", "-serial", "stdio",
		"-kernel", stock+"/vmlinuz", "-initrd", stock+"/initrd",
		"-append", "root=/dev/vda console=ttyS0 panic=-1 mitigations=off tsc=reliable cryptomgr.notests",
		"-drive", "if=virtio,format=raw,snapshot=on,file="+stock+"/disk",
		"-drive", "if=virtio,format=raw,cache=unsafe,file=job.disk",
		"-drive", "if=virtio,format=raw,cache=unsafe,file=swap.disk",
	)
	machine.Dir, machine.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	machine.Stdout = io.MultiWriter(&said, t.Output())
	machine.Stderr = machine.Stdout
	if err := machine.Run(); err != nil || !strings.Contains(said.String(), lastLine) {
		t.Fatalf("the run did not reach its end (%v). The console ends with:\n%s", err, command(t, dir, "tail", "-n", "40", "console"))
	}
}

// failover returns the demo's power-off step, without the measurements.
func failover(s *scenario) []step {
	return []step{{"failover: powering off the node that announces the IP", func(ctx context.Context) error {
		owner, err := s.owner(ctx)
		if err != nil {
			return err
		}
		if _, err := s.takeOver(ctx, owner); err != nil {
			return err
		}
		out, err := s.curl(ctx)
		s.showCurl(out)
		return err
	}}}
}

// writeJob fills the directory that the VM mounts at /job with the source and all prebuilt
// programs.
func writeJob(t *testing.T, job string) {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	programs, err := lab.Build(t.Context(), "", t.Output())
	expect.Must(t, err)
	self, err := os.Executable()
	expect.Must(t, err)
	cache, err := lab.CacheDir()
	expect.Must(t, err)
	ownCache := filepath.Join("cache", filepath.Base(cache))
	for _, dir := range []string{"source", "kubernetes", "programs", ownCache} {
		expect.Must(t, os.MkdirAll(filepath.Join(job, dir), 0o755))
	}
	command(t, ".", "cp", "testdata/run", job)
	command(t, job, "cp", self, "demo.test")
	command(t, root, "cp", "-r", "--parents", "Makefile", "scripts", "manifests", "test/lab/go.mod", "tools/images", job+"/source")
	command(t, job, "cp", "-r", filepath.Dir(programs.PodImage), ownCache)
	for name, path := range programs.Binaries {
		if name == "lab-node" {
			command(t, job, "cp", "-r", filepath.Dir(path), ownCache)
		} else {
			command(t, job, "cp", path, filepath.Join("kubernetes", name))
		}
	}
	expect.Must(t, product.Build(t.Context(), root, filepath.Join(job, "programs"), t.Output()))
	command(t, filepath.Join(root, "tools", "images"), "go", "build", "-o", job+"/programs/", ".")
	command(t, job, "chmod", "-R", "a+rX", ".")
}

// command runs a program in dir, and returns its combined output.
func command(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = dir
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, said)
	}
	return string(said)
}
