package kernel

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// StartOpenVSwitch runs Open vSwitch on a host until the test ends. It returns a function
// that runs ovs-vsctl there, and fails the test if that fails.
func StartOpenVSwitch(h *wire.Host) (vsctl func(args ...string)) {
	h.T.Helper()
	const root = directory + "/root/usr/"
	wire.Need(h.T, "ovsdb-tool", "ovsdb-server", root+"bin/ovs-vsctl")
	dir, err := os.MkdirTemp("", "ovs") // short enough for the name of a socket
	h.Must(err)
	h.T.Cleanup(func() { h.Must(os.RemoveAll(dir)) })
	start := func(program string, args ...string) (*exec.Cmd, *wire.Log) {
		cmd, said := exec.Command(program, args...), &wire.Log{}
		cmd.Env = append(os.Environ(), "OVS_RUNDIR="+dir, "OVS_DBDIR="+dir, "OVS_SYSCONFDIR="+dir)
		cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = said, said, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		var err error
		h.Do(func() { err = cmd.Start() })
		h.Must(err)
		return cmd, said
	}
	run := func(program string, args ...string) {
		h.T.Helper()
		if cmd, said := start(program, args...); cmd.Wait() != nil {
			h.T.Fatalf("%s: %s\n%s", cmd, cmd.ProcessState, said)
		}
	}
	serve := func(program string, args ...string) {
		cmd, said := start(program, args...)
		h.T.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			if h.T.Failed() {
				h.T.Logf("%s said:\n%s", filepath.Base(program), said)
			}
		})
	}
	socket := filepath.Join(dir, "db.sock")
	run("ovsdb-tool", "create", filepath.Join(dir, "conf.db"), root+"share/openvswitch/vswitch.ovsschema")
	serve("ovsdb-server", "--remote=punix:"+socket)
	wire.Eventually(h.T, time.Minute, 10*time.Millisecond, func() error {
		_, err := os.Stat(socket)
		return err
	})
	run(root+"bin/ovs-vsctl", "--retry", "--no-wait", "init")
	// In the first ten seconds after a boot, Open vSwitch 3.1 counts no CPU and forwards nothing.
	var uptime unix.Timespec
	h.Must(unix.ClockGettime(unix.CLOCK_MONOTONIC, &uptime))
	time.Sleep(10*time.Second - time.Duration(uptime.Nano()))
	serve(root + "lib/openvswitch-switch/ovs-vswitchd")
	return func(args ...string) {
		h.T.Helper()
		run(root+"bin/ovs-vsctl", append([]string{"--timeout=60"}, args...)...)
	}
}
