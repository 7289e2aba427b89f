package frrhost_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// waitTimeout is how long a test waits for an expected event. It allows for a very busy host.
const waitTimeout = 4 * time.Minute

// library is the directory with FRR's daemons and vtysh. CCM_FRR selects another release.
var library = cmp.Or(os.Getenv("CCM_FRR"), wire.FRRDir)

const reloadScript = "../../../../../manifests/bgp-frr/reload.py"

// later is where scripts/need puts a later FRR than Debian 12 has.
const later = "/opt/frr-trixie"

// withEachFRR runs a test with the default FRR, and with a later release.
func withEachFRR(t *testing.T, test func(t *testing.T, library string)) {
	t.Parallel()
	for name, at := range map[string]string{"Usual": library, "Later": later} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wire.Need(t, filepath.Join(at, "bgpd"))
			test(t, at)
		})
	}
}

// host is a network namespace with an FRR, or a BIRD, of its own.
type host struct {
	t       *testing.T
	ns      string
	dir     string // FRR's run directory, also shared with the Speaker
	library string // where the programs of FRR are

	daemons map[string]*exec.Cmd
	pods    int // how many pods have been started
}

// hosts counts the hosts created so far.
var hosts atomic.Int64

func newHost(t *testing.T, name string) *host {
	t.Helper()
	wire.Need(t, "ip", "python3", filepath.Join(library, "bgpd"))
	dir, err := os.MkdirTemp("", "frr") // not t.TempDir, whose name is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	h := &host{t: t, ns: fmt.Sprintf("fh%d%s%d", os.Getpid(), name, hosts.Add(1)), dir: dir, library: library, daemons: map[string]*exec.Cmd{}}
	h.must("mkdir", "-p", "/run/frr")
	h.must("ip", "netns", "add", h.ns)
	t.Cleanup(func() { exec.Command("ip", "netns", "del", h.ns).Run(); os.RemoveAll(dir) })
	h.must("ip", "-n", h.ns, "link", "set", "lo", "up")
	return h
}

func (h *host) must(command ...string) string {
	h.t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%v: %v: %s", command, err, out)
	}
	return string(out)
}

// cable connects two hosts with a veth pair, and gives both ends the same name and an address in
// each subnet.
func cable(a, b *host, link, net4, net6 string) {
	a.t.Helper()
	a.must("ip", "-n", a.ns, "link", "add", link, "type", "veth", "peer", "name", link, "netns", b.ns)
	for i, h := range []*host{b, a} {
		h.must("ip", "-n", h.ns, "link", "set", link, "up")
		h.must("ip", "-n", h.ns, "addr", "add", fmt.Sprint(net4, 1+10*i, "/24"), "dev", link)
		h.must("ip", "-n", h.ns, "addr", "add", fmt.Sprint(net6, 1+10*i, "/64"), "dev", link, "nodad")
	}
}

// command returns a command that runs in the namespace, with the programs of the
// host's FRR.
func (h *host) command(command ...string) *exec.Cmd {
	cmd := exec.Command("ip", append([]string{"netns", "exec", h.ns}, command...)...)
	cmd.Env = append(os.Environ(), "FRR_DAEMONS="+h.library, "PATH="+h.library+":"+os.Getenv("PATH"))
	return cmd
}

// inside runs a command in the namespace, and returns its output.
func (h *host) inside(command ...string) string {
	h.t.Helper()
	out, err := h.command(command...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%v: %v: %s", command, err, out)
	}
	return string(out)
}

// start runs a program in the namespace until the test ends.
func (h *host) start(env []string, command ...string) *exec.Cmd {
	h.t.Helper()
	cmd := h.command(command...)
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	log := &wire.Log{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { cmd.Wait(); close(ended) }()
	h.t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-ended
		if h.t.Failed() {
			h.t.Logf("%s %v:\n%s", h.ns, command, log.String())
		}
	})
	return cmd
}

// frr runs the daemons, with a configuration for bgpd.
func (h *host) frr(configuration string) {
	h.t.Helper()
	h.own(h.dir)
	for _, d := range []string{"zebra", "bgpd", "bfdd", "vtysh"} {
		path, text := filepath.Join(h.dir, d+".conf"), ""
		if d == "bgpd" {
			text = configuration
		}
		if err := os.WriteFile(path, []byte(text), 0o640); err != nil {
			h.t.Fatal(err)
		}
		h.own(path)
	}
	for _, d := range []string{"mgmtd", "zebra", "bgpd", "bfdd"} {
		if _, err := os.Stat(filepath.Join(h.library, d)); err == nil || d != "mgmtd" { // FRR 8 has none
			h.daemon(d)
		}
	}
}

// seeing returns a command prefix that mounts the directory run on /run/frr, as in a pod. FRR's
// options can move only some of its sockets.
func seeing(run string) []string {
	return []string{"sh", "-c", `mount --bind "$0" /run/frr && exec "$@"`, run}
}

func (h *host) daemon(name string) {
	h.t.Helper()
	args := append(seeing(h.dir), filepath.Join(h.library, name), "--log", "stdout")
	if name != "mgmtd" { // which has no file of its own
		args = append(args, "-f", filepath.Join(h.dir, name+".conf"))
	}
	cmd := h.start(nil, args...)
	h.daemons[name] = cmd
	h.eventually(func() error {
		_, err := h.command("vtysh", "--vty_socket", h.dir, "-d", name, "-c", "show version").Output()
		return err
	})
}

// restart kills the named FRR daemon, and starts it again.
func (h *host) restart(name string) {
	h.t.Helper()
	h.kill(name)
	h.daemon(name)
}

// kill kills the named daemon, and waits for it to exit.
func (h *host) kill(name string) {
	h.t.Helper()
	h.stop(name, syscall.SIGKILL)
}

// stop sends a signal to the named daemon, and waits for it to exit.
func (h *host) stop(name string, signal syscall.Signal) {
	h.t.Helper()
	group := -h.daemons[name].Process.Pid
	syscall.Kill(group, signal)
	h.eventually(func() error {
		if syscall.Kill(group, 0) == nil {
			return errors.New(name + " is alive")
		}
		return nil
	})
}

// own changes the owner of path to FRR's user.
func (h *host) own(path string) {
	h.t.Helper()
	u, err := user.Lookup("frr")
	if err != nil {
		h.t.Fatal(err)
	}
	uid, err1 := strconv.Atoi(u.Uid)
	gid, err2 := strconv.Atoi(u.Gid)
	if err := errors.Join(err1, err2, os.Chown(path, uid, gid)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) vtysh(commands ...string) string {
	h.t.Helper()
	args := []string{"vtysh", "--vty_socket", h.dir}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	return h.inside(args...)
}

// reloader starts reload.py for the host's FRR.
func (h *host) reloader() *exec.Cmd {
	h.t.Helper()
	return h.start([]string{"FRR_RUN=" + h.dir, "FRR_CONFIG=" + h.dir}, "python3", reloadScript, h.dir)
}

// table returns the prefixes in FRR's BGP table, each mapped to its address family.
func (h *host) table() map[string]string {
	h.t.Helper()
	out := map[string]string{}
	for _, family := range []string{"ipv4", "ipv6"} {
		var all struct{ Routes map[string]json.RawMessage }
		text := h.vtysh("show bgp " + family + " unicast json")
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			h.t.Fatalf("%v in %s", err, text)
		}
		for prefix := range all.Routes {
			out[prefix] = family
		}
	}
	return out
}

// waitTable waits until the router has exactly the prefixes in want, and FRR's details for each
// contain the given words.
func (h *host) waitTable(want map[string][]string) {
	h.t.Helper()
	h.eventually(func() error {
		got := h.table()
		if len(got) != len(want) {
			return fmt.Errorf("the router has %d prefixes, want %d: %v", len(got), len(want), got)
		}
		for prefix, words := range want {
			if got[prefix] == "" {
				return fmt.Errorf("the router has no %s: %v", prefix, got)
			}
			if len(words) == 0 {
				continue
			}
			text := h.vtysh("show bgp " + got[prefix] + " unicast " + prefix)
			for _, w := range words {
				if !strings.Contains(text, w) {
					return fmt.Errorf("%s: no %q in %s", prefix, w, text)
				}
			}
		}
		return nil
	})
}

// eventually tries until check succeeds.
func (h *host) eventually(check func() error) {
	h.t.Helper()
	wire.Eventually(h.t, waitTimeout, 100*time.Millisecond, check)
}
