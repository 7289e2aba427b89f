// Package gobgpd runs GoBGP's daemon as a router for tests, and reads its routing table. Only tests
// may import it.
package gobgpd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// patience is the timeout of each wait. Only a failing test reaches it.
const patience = 4 * time.Minute

// Host is where gobgpd runs: most often a network namespace.
type Host struct {
	// Start runs a program in the background until the test ends. Output runs a program to
	// completion.
	Start  func(program string, args ...string)
	Output func(program string, args ...string) (string, error)
}

// Options configure gobgpd. ASN and Neighbours are required.
type Options struct {
	ASN        uint32
	Port       int // 0: 179
	Password   string
	Settings   string   // extra TOML tables for each neighbour
	Neighbours []string // addresses of nodes, which are in AS 64500
}

// Router is a running gobgpd. It waits for nodes to connect, and supports both IP families and
// graceful restart. It installs no routes in the kernel.
type Router struct {
	t              testing.TB
	host           Host
	client, socket string
}

// New runs gobgpd until the test ends.
func New(t testing.TB, host Host, o Options) *Router {
	t.Helper()
	wire.Need(t, "go")
	built, err := build()
	must(t, err)
	dir, err := os.MkdirTemp("", "gobgpd") // not t.TempDir, whose name is too long for a socket
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	file := filepath.Join(dir, "gobgpd.toml")
	must(t, os.WriteFile(file, []byte(o.text()), 0o600))
	r := &Router{t: t, host: host, client: built.client, socket: "unix://" + filepath.Join(dir, "api")}
	host.Start(built.daemon, "-f", file, "--api-hosts", r.socket, "--pprof-disable")
	r.eventually(func() error { _, err := r.Query("neighbor"); return err })
	return r
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// text is the configuration file.
func (o Options) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "[global.config]\nas = %d\nrouter-id = \"10.0.0.1\"\n", o.ASN)
	if o.Port != 0 {
		fmt.Fprintf(&b, "port = %d\n", o.Port)
	}
	for _, n := range o.Neighbours {
		fmt.Fprintf(&b, `
[[neighbors]]
[neighbors.config]
neighbor-address = %q
peer-as = 64500
auth-password = %q
[neighbors.transport.config]
passive-mode = true
[neighbors.graceful-restart.config]
enabled = true
restart-time = 60
%s
`, n, o.Password, o.Settings)
		for _, f := range []string{"ipv4-unicast", "ipv6-unicast"} {
			fmt.Fprintf(&b, "[[neighbors.afi-safis]]\n[neighbors.afi-safis.config]\nafi-safi-name = %q\n[neighbors.afi-safis.mp-graceful-restart.config]\nenabled = true\n", f)
		}
	}
	return b.String()
}

// programs contains the paths of gobgpd and its client.
type programs struct{ daemon, client string }

// build compiles gobgpd and its client, from the GoBGP release whose message codec the announcer
// uses. The binaries are unlinked, so they disappear when this process exits.
var build = sync.OnceValues(func() (built programs, err error) {
	dir, err := os.MkdirTemp("", "gobgp")
	if err != nil {
		return built, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return built, fmt.Errorf("look for the repository: %w", err)
	}
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", dir+"/", "github.com/osrg/gobgp/v4/cmd/gobgpd", "github.com/osrg/gobgp/v4/cmd/gobgp")
	cmd.Dir = filepath.Join(filepath.Dir(string(module)), "tools", "gobgpd")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return built, fmt.Errorf("build gobgpd: %w: %s", err, out)
	}
	daemon, err1 := keepOpen(filepath.Join(dir, "gobgpd"))
	client, err2 := keepOpen(filepath.Join(dir, "gobgp"))
	return programs{daemon, client}, errors.Join(err1, err2)
})

// keepOpen opens a file for the lifetime of this process, and returns a /proc path that still works
// after the file is deleted.
func keepOpen(path string) (string, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("open %s: %w", path, err)
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), nil
}

// Query runs the gobgp client against the router, and returns its output.
func (r *Router) Query(args ...string) (string, error) {
	return r.host.Output(r.client, append([]string{"--target", r.socket}, args...)...)
}

// Paths returns one line of the routing table for each path to prefix.
func (r *Router) Paths(prefix string) ([]string, error) {
	family := "ipv4"
	if strings.Contains(prefix, ":") {
		family = "ipv6"
	}
	out, err := r.Query("global", "rib", "-a", family)
	var lines []string
	for line := range strings.Lines(out) {
		if strings.HasPrefix(strings.TrimLeft(line, "NS*> "), prefix+" ") { // after marks for stale and best
			lines = append(lines, line)
		}
	}
	return lines, err
}

// WaitPaths waits until prefix has exactly n paths, each of which contains all strings in want.
func (r *Router) WaitPaths(prefix string, n int, want ...string) {
	r.t.Helper()
	r.eventually(func() error {
		lines, err := r.Paths(prefix)
		if err == nil && len(lines) != n {
			err = fmt.Errorf("%d paths for %s, want %d: %q", len(lines), prefix, n, lines)
		}
		for _, line := range lines {
			for _, w := range want {
				if err == nil && !strings.Contains(line, w) {
					err = fmt.Errorf("no %q in %s", w, line)
				}
			}
		}
		return err
	})
}

// WaitGone waits until no session is up.
func (r *Router) WaitGone() {
	r.t.Helper()
	r.eventually(func() error {
		out, err := r.Query("neighbor")
		if err == nil && strings.Contains(out, "Establ") {
			err = errors.New(out)
		}
		return err
	})
}

func (r *Router) eventually(check func() error) {
	r.t.Helper()
	wire.Eventually(r.t, patience, 50*time.Millisecond, check)
}
