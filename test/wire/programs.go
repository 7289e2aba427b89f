package wire

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
)

// Spawn runs a program on the host until the test ends.
func (h *Host) Spawn(cmd *exec.Cmd) {
	h.T.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var err error
	h.Do(func() { err = cmd.Start() })
	h.Must(err)
	h.T.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // it may have ended
}

// Sh runs a script on the host, and returns its standard output.
func (h *Host) Sh(script string) string {
	h.T.Helper()
	var complaints strings.Builder
	var out []byte
	var err error
	cmd := exec.Command("sh", "-ec", script)
	cmd.Stderr = &complaints
	h.Do(func() { out, err = cmd.Output() })
	if err != nil {
		h.T.Fatalf("%s: %s: %v: %s", h.Name, script, err, &complaints)
	}
	return string(out)
}

// Dial connects from the host, with a timeout of five seconds. It may be called from any goroutine
// and, unlike Do, does not block other callers.
func (h *Host) Dial(network, address string) (conn net.Conn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		if err = netns.Set(h.Space); err == nil {
			conn, err = net.DialTimeout(network, address, 5*time.Second)
		}
	}()
	<-done
	return conn, err
}

// firewalld is where scripts/need unpacks Debian's package.
const firewalld = "/opt/firewalld"

const privateBus = `<busconfig><listen>%s</listen><auth>EXTERNAL</auth>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`

// StartFirewalld runs firewalld on the host, with a bus of its own and one zone. It
// returns when the ruleset contains the text of a rule.
func (h *Host) StartFirewalld(zone, rule string) {
	h.T.Helper()
	program := firewalld + "/usr/sbin/firewalld"
	Need(h.T, "dbus-daemon", program)
	const bus = "unix:abstract=firewalld" // such names belong to the network namespace
	etc := h.T.TempDir()
	h.Must(os.Mkdir(filepath.Join(etc, "zones"), 0o700))
	for name, text := range map[string]string{
		"bus.conf": fmt.Sprintf(privateBus, bus), "zones/public.xml": zone, "firewalld.conf": "DefaultZone=public\nFirewallBackend=nftables\n",
	} {
		h.Must(os.WriteFile(filepath.Join(etc, name), []byte(text), 0o600))
	}
	h.Spawn(exec.Command("dbus-daemon", "--nofork", "--config-file", filepath.Join(etc, "bus.conf")))
	Eventually(h.T, time.Minute, 20*time.Millisecond, func() error {
		conn, err := h.Dial("unix", "@firewalld")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	var log Log
	cmd := exec.Command(program, "--nofork", "--nopid", "--log-target", "console", "--system-config", etc, "--default-config", firewalld+"/usr/lib/firewalld")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "DBUS_SYSTEM_BUS_ADDRESS="+bus), &log, &log
	h.Spawn(cmd)
	Eventually(h.T, time.Minute, 100*time.Millisecond, func() error {
		if rules := h.Sh("nft list ruleset"); !strings.Contains(rules, rule) || strings.Contains(rules, "policy_drop") {
			return fmt.Errorf("firewalld has not loaded the zone: %s", log.String())
		}
		return nil
	})
}

// FRRDir is the directory into which scripts/need unpacks the daemons and vtysh of FRR 8.4. Tests
// never run an installed FRR: Ubuntu 26.04's AppArmor profile for bgpd applies even in a container,
// and denies the files that tests keep in /tmp.
const FRRDir = "/opt/frr-bookworm"
