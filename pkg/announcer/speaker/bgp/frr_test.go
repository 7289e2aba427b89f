package bgp_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// frrProgram returns the path of one of FRR's programs.
func (h *host) frrProgram(name string) string {
	return filepath.Join(cmp.Or(h.frrDir, wire.FRRDir), name)
}

// frr is an FRR router on a host. Tests check its routing tables.
type frr struct {
	*host
	dir     string
	daemons []*exec.Cmd
}

// newFRR runs zebra and bgpd with a configuration, and more daemons without one.
func newFRR(h *host, configuration string, more ...string) *frr {
	h.T.Helper()
	wire.Need(h.T, h.frrProgram("bgpd"), h.frrProgram("zebra"), h.frrProgram("vtysh"), "unshare")
	dir, err := os.MkdirTemp("", "frr") // not t.TempDir, whose name is too long for a socket
	h.Must(err)
	h.T.Cleanup(func() { os.RemoveAll(dir) })
	f := &frr{host: h, dir: dir}
	f.own(dir)
	for name, text := range map[string]string{"zebra.conf": "", "bfdd.conf": "", "staticd.conf": "", "bgpd.conf": configuration} {
		path := filepath.Join(dir, name)
		h.Must(os.WriteFile(path, []byte(text), 0o644))
		f.own(path)
	}
	f.daemon("zebra")
	eventually(h.T, func() error { _, err := os.Stat(filepath.Join(dir, "zserv.api")); return err })
	for _, name := range more {
		f.daemon(name)
		eventually(h.T, func() error { _, err := os.Stat(filepath.Join(dir, name+".vty")); return err })
	}
	f.daemon("bgpd")
	eventually(h.T, func() error { _, err := f.tryVtysh("show bgp summary"); return err }) // this command needs bgpd
	return f
}

// own changes the owner of path to FRR's user.
func (f *frr) own(path string) {
	f.T.Helper()
	u, err := user.Lookup("frr")
	f.Must(err)
	uid, err := strconv.Atoi(u.Uid)
	f.Must(err)
	gid, err := strconv.Atoi(u.Gid)
	f.Must(err)
	f.Must(os.Chown(path, uid, gid))
}

func (f *frr) daemon(name string) {
	f.T.Helper()
	args := []string{"-i", filepath.Join(f.dir, name+".pid"), "-z", filepath.Join(f.dir, "zserv.api"), "--vty_socket", f.dir, "--log", "stdout"}
	configuredByMgmtd := f.hasMgmtd() && (name == "mgmtd" || name == "staticd")
	if !configuredByMgmtd {
		args = append(args, "-f", filepath.Join(f.dir, name+".conf"))
	}
	switch name {
	case "bgpd":
		args = append(args, "-p", "179")
	case "bfdd":
		if help, _ := f.output(f.frrProgram(name), "--help"); strings.Contains(help, "--bfdctl") { // FRR 10 has no such socket
			args = append(args, "--bfdctl", filepath.Join(f.dir, "bfdd.sock"))
		}
	}
	program := f.frrProgram(name)
	if f.hasMgmtd() {
		// mgmtd's sockets are always in /run/frr, so each router needs its own.
		f.Must(os.MkdirAll("/run/frr", 0o755))
		args = append([]string{"--mount", "sh", "-c", `mount --bind "$0" /run/frr && exec "$@"`, f.dir, program}, args...)
		program = "unshare"
	}
	f.daemons = append(f.daemons, f.start(program, args...))
}

// hasMgmtd reports whether the host's FRR configures staticd through mgmtd, as FRR 9 and later do.
func (h *host) hasMgmtd() bool {
	_, err := os.Stat(h.frrProgram("mgmtd"))
	return err == nil
}

// stop kills the daemons, and waits for their ports to be free.
func (f *frr) stop() {
	f.T.Helper()
	for _, d := range f.daemons {
		f.Must(d.Process.Kill())
	}
	eventually(f.T, func() error {
		if out := f.run("ss", "-Htln"); strings.Contains(out, ":179 ") {
			return fmt.Errorf("still listening: %s", out)
		}
		return nil
	})
}

// tryVtysh runs a command of vtysh.
func (f *frr) tryVtysh(commands ...string) (string, error) {
	args := []string{"--vty_socket", f.dir}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	return f.output(f.frrProgram("vtysh"), args...)
}

func (f *frr) vtysh(commands ...string) string {
	f.T.Helper()
	out, err := f.tryVtysh(commands...)
	f.Must(err)
	return out
}

// path is one BGP path in FRR's JSON output.
type path struct {
	Valid     bool
	Stale     bool
	LocalPref *int `json:"locPrf"`
	Path      string
	Nexthops  []struct {
		IP   netip.Addr
		Used bool
	}
	Peer struct{ PeerID string }
}

// table returns all prefixes of a family with their paths.
func (f *frr) table(family string) map[string][]path {
	f.T.Helper()
	var all struct{ Routes map[string][]path }
	out := f.vtysh("show bgp " + family + " unicast json")
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		f.T.Fatalf("%v in %s", err, out)
	}
	return all.Routes
}

// prefixes returns all prefixes of both families, sorted.
func (f *frr) prefixes() []string {
	var out []string
	for _, family := range []string{"ipv4", "ipv6"} {
		for prefix := range f.table(family) {
			out = append(out, prefix)
		}
	}
	slices.Sort(out)
	return out
}

// waitPrefixes waits until FRR has exactly the given prefixes.
func (f *frr) waitPrefixes(want ...string) {
	f.T.Helper()
	slices.Sort(want)
	eventually(f.T, func() error {
		if got := f.prefixes(); !slices.Equal(got, want) {
			return fmt.Errorf("the router has %v, want %v", got, want)
		}
		return nil
	})
}

// detail returns the output of FRR's "show bgp" for prefix.
func (f *frr) detail(prefix string) string {
	f.T.Helper()
	family := "ipv4"
	if strings.Contains(prefix, ":") {
		family = "ipv6"
	}
	return f.vtysh("show bgp " + family + " unicast " + prefix)
}
