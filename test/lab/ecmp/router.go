// Package ecmp runs FRR on the lab's router, whose kernel then spreads connections over the nodes
// that advertise an address.
package ecmp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// Library is the directory with FRR's daemons and vtysh.
const Library = wire.FRRDir + "/"

// RouterConfig returns the router's configuration in the first example of docs/bgp.md, for the
// lab's LAN. Its neighbours are n1, n2 and n3.
func RouterConfig(t *testing.T) string {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "bgp.md"))
	expect.Must(t, err)
	_, rest, _ := strings.Cut(string(page), "```text\n")
	example, _, _ := strings.Cut(rest, "```")
	if !strings.HasPrefix(example, "router bgp ") {
		t.Fatalf("the first text block of docs/bgp.md is not FRR's configuration:\n%s", example)
	}
	return strings.ReplaceAll(example, "192.0.2.", "198.51.100.") + " exit-address-family\n"
}

// ProductConfig advertises a pool to that router, with default settings.
const ProductConfig = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [203.0.113.1-203.0.113.99]}]
advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: tor, address: 198.51.100.1, asn: 64501}]}
`

// A Router is zebra and bgpd.
type Router struct {
	Dir  string // has their sockets
	BGPD *lab.Process

	lab *lab.Lab
}

// Start runs FRR with a configuration of bgpd until the test ends.
func Start(t *testing.T, l *lab.Lab, configuration string) *Router {
	t.Helper()
	if _, err := os.Stat(Library + "bgpd"); err != nil {
		t.Fatalf("no FRR: %v; scripts/need installs it", err)
	}
	dir, err := os.MkdirTemp("", "frr") // not t.TempDir, whose name is too long for a socket
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, os.RemoveAll(dir)) })
	Own(t, dir)
	r := &Router{Dir: dir, lab: l}

	// Hash by addresses, protocol and ports. Policy 1 would reuse the hash of the client's socket,
	// which crosses a veth and changes with each retransmission.
	r.sysctl(t, "fib_multipath_hash_fields", "0x37")
	r.sysctl(t, "fib_multipath_hash_policy", "3")

	// The client is in the nodes' LAN, and a redirect would tie it to one of them.
	r.sysctl(t, "conf/all/send_redirects", "0")
	r.sysctl(t, "conf/"+lab.FirstLink+"/send_redirects", "0")

	r.daemon(t, "zebra", "", "zserv.api")
	r.BGPD = r.daemon(t, "bgpd", configuration, "bgpd.vty")
	return r
}

// StartBFD adds bfdd to the router until the test ends.
func (r *Router) StartBFD(t *testing.T) {
	t.Helper()
	r.daemon(t, "bfdd", "", "bfdd.vty", "--bfdctl", filepath.Join(r.Dir, "bfdd.sock"))
}

// Enter enters commands under "router bgp 64501" in vtysh, and returns their output. It accepts
// clear and show commands too.
func (r *Router) Enter(t *testing.T, commands ...string) string {
	t.Helper()
	args := []string{Library + "vtysh", "--vty_socket", r.Dir, "--config_dir", r.Dir, "-c", "configure", "-c", "router bgp 64501"}
	for _, command := range commands {
		if strings.HasPrefix(command, "clear ") || strings.HasPrefix(command, "show ") {
			command = "do " + command
		}
		args = append(args, "-c", command)
	}
	output, err := r.lab.Run(expect.Bounded(t), lab.Router, args...)
	expect.Must(t, err)
	return output
}

// Own gives a path to the user that FRR runs as.
func Own(t *testing.T, path string) {
	t.Helper()
	u, err := user.Lookup("frr")
	expect.Must(t, err)
	uid, err := strconv.Atoi(u.Uid)
	expect.Must(t, err)
	gid, err := strconv.Atoi(u.Gid)
	expect.Must(t, err)
	expect.Must(t, os.Chown(path, uid, gid))
}

// sysctl changes a setting of IPv4 until the test ends.
func (r *Router) sysctl(t *testing.T, key, value string) {
	t.Helper()
	path := "/proc/sys/net/ipv4/" + key
	before, err := r.lab.Run(expect.Bounded(t), lab.Router, "cat", path)
	expect.Must(t, err)
	set := func(value string) {
		_, err := r.lab.Run(expect.Bounded(t), lab.Router, "sh", "-c", "echo "+value+" > "+path)
		expect.Must(t, err)
	}
	set(value)
	t.Cleanup(func() { set(strings.TrimSpace(before)) })
}

// daemon runs a part of FRR, and waits for its socket. It takes its routes with it when it ends.
func (r *Router) daemon(t *testing.T, name, configuration, socket string, flags ...string) *lab.Process {
	t.Helper()
	file := filepath.Join(r.Dir, name+".conf")
	expect.Must(t, os.WriteFile(file, []byte(configuration), 0o600))
	Own(t, file)
	p, err := r.lab.Start(lab.Router, name, append([]string{
		Library + name, "-f", file, "-i", filepath.Join(r.Dir, name+".pid"),
		"-z", filepath.Join(r.Dir, "zserv.api"), "--vty_socket", r.Dir, "--log", "stdout",
	}, flags...), nil)
	expect.Must(t, err)
	t.Cleanup(func() {
		var exit *exec.ExitError
		if err := p.Stop(expect.Bounded(t)); err != nil && !errors.As(err, &exit) {
			t.Error(err)
		}
	})
	expect.Eventually(t, name+" to listen", func(context.Context) error {
		_, err := os.Stat(filepath.Join(r.Dir, socket))
		return err
	})
	return p
}

var gateway = regexp.MustCompile(`via (\S+)`)

// NextHops returns where the router's kernel sends packets for an address, sorted. Those of IPv6
// may be link-local.
func (r *Router) NextHops(ctx context.Context, a netip.Addr) ([]netip.Addr, error) {
	family := "-4"
	if a.Is6() {
		family = "-6"
	}
	out, err := r.lab.Output(ctx, lab.Router, "ip", family, "route", "show", a.String())
	if err != nil {
		return nil, err
	}
	var hops []netip.Addr
	for _, match := range gateway.FindAllStringSubmatch(out, -1) {
		hop, err := netip.ParseAddr(match[1])
		if err != nil {
			return nil, fmt.Errorf("%w in %s", err, out)
		}
		hops = append(hops, hop)
	}
	slices.SortFunc(hops, netip.Addr.Compare)
	return slices.Compact(hops), nil
}

// WaitNextHops waits until each address has want next hops.
func (r *Router) WaitNextHops(t *testing.T, want int, addresses ...netip.Addr) {
	t.Helper()
	for _, a := range addresses {
		expect.Eventually(t, fmt.Sprintf("the router to send packets for %s to %d nodes", a, want), func(ctx context.Context) error {
			hops, err := r.NextHops(ctx, a)
			if err == nil && len(hops) != want {
				err = fmt.Errorf("it sends them to %v", hops)
			}
			return err
		})
	}
}

// Monitor returns a process that logs each change of the kernel's IPv4 routes until the test ends.
func (r *Router) Monitor(t *testing.T) *lab.Process {
	t.Helper()
	p, err := r.lab.Start(lab.Router, "routes", []string{"ip", "-4", "-timestamp", "monitor", "route"}, nil)
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, p.Kill()) })
	return p
}
