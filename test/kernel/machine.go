package kernel

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const (
	qemu = "qemu-system-x86_64"

	// testTimeout aborts a hanging test. It is measured by the VM's clock.
	testTimeout = 5 * time.Minute

	// reportTimeout is how long before the test's deadline the VM is killed, to leave time for the
	// report.
	reportTimeout = 10 * time.Second
)

//go:embed boot
var boot string

// runEmulated runs the calling test in a new VM, and fails t unless it passes there.
func runEmulated(t *testing.T) {
	t.Helper()
	wire.Need(t, qemu, directory+"/root/usr/bin/ovs-vsctl") // ovs-vsctl proves that the directory exists
	job := t.TempDir()
	if err := writeJob(job, t.Name()); err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-reportTimeout))
		defer cancel()
	}
	cmd := machine(ctx, job)
	console, ran := cmd.CombinedOutput()
	output, noOutput := os.ReadFile(filepath.Join(job, "output"))
	status, noStatus := os.ReadFile(filepath.Join(job, "status"))
	if used := cmd.ProcessState; used != nil {
		t.Logf("the machine took %.0f s of CPU:\n%s", (used.UserTime() + used.SystemTime()).Seconds(), output)
	}
	if err := errors.Join(ran, noOutput, noStatus); err != nil {
		t.Fatalf("the machine did not finish the test: %v\n%s", err, console)
	}
	if err := checkPassed(t.Name(), string(output), strings.TrimSpace(string(status))); err != nil {
		t.Errorf("in the emulated machine: %v\n%s", err, console)
	}
}

// checkPassed returns an error unless a test binary's output and exit status show that the named
// test passed without skips.
func checkPassed(name, output, status string) error {
	switch {
	case status != "0":
		return fmt.Errorf("exit status %s", status)
	case strings.Contains(output, "--- SKIP: "):
		return errors.New("a test was skipped")
	case !strings.Contains(output, "--- PASS: "+name+" ("):
		return errors.New("the test did not run")
	}
	return nil
}

// writeJob writes the files that the machine's first process reads.
func writeJob(dir, test string) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	workdir, err := os.Getwd()
	if err != nil {
		return err
	}
	command := append([]string{"exec", "env", "-i"}, os.Environ()...)
	command = append(command, modeEnv+"=inside", "GOMAXPROCS=1", executable, "-test.v",
		"-test.run="+pattern(test, flag.Lookup("test.run").Value.String()), "-test.timeout="+testTimeout.String())
	var errs []error
	for name, text := range map[string]string{
		"boot":     boot,
		"settings": fmt.Sprintf("kernel=%s executable=%s\n", quote(directory), quote(executable)),
		"run":      fmt.Sprintf("PATH=/usr/bin:/bin\ncd %s && %s\n", quote(workdir), quote(command...)),
	} {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return errors.Join(errs...)
}

// pattern returns a -test.run pattern for exactly one test. It keeps any subtest filters from the
// user's pattern, asked.
func pattern(test, requested string) string {
	levels := strings.Split(test, "/")
	for i, name := range levels {
		levels[i] = "^" + regexp.QuoteMeta(name) + "$"
	}
	if below := strings.Split(requested, "/"); len(below) > len(levels) {
		levels = append(levels, below[len(levels):]...)
	}
	return strings.Join(levels, "/")
}

// quote quotes words for a shell.
func quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}

// machine returns the QEMU command. It needs no KVM, and is killed when the test exits.
func machine(ctx context.Context, job string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, qemu,
		"-accel", "tcg,tb-size=512", "-cpu", "qemu64", "-smp", "1", "-m", "2560",
		"-icount", "shift=0,sleep=on", // one instruction takes a nanosecond, however busy the host is
		"-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-kernel", directory+"/vmlinuz", "-initrd", directory+"/initramfs",
		// mitigations=off would also skip the eBPF verifier's speculation checks.
		"-append", "console=ttyS0 quiet panic=-1 pti=off spectre_v2=off nokaslr tsc=reliable cryptomgr.notests init_on_alloc=0",
		"-virtfs", "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap",
		"-virtfs", "local,path="+strings.ReplaceAll(job, ",", ",,")+",mount_tag=job,security_model=none",
	)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}
