package controlplane

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	kubenet "k8s.io/apimachinery/pkg/util/net"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const (
	shared4, shared6 = "192.0.2.10", "2001:db8::10"      // in the LAN of eth0
	other4, other6   = "198.51.100.10", "2001:db8:1::10" // in the LAN of eth1, or routed

	flagsVariable   = "CCM_TEST_CONTROL_PLANE" // makes the test binary call Run as one host
	kubeletVariable = "CCM_TEST_KUBELET"       // makes it print the address that a kubelet would choose
)

// With the default settings, a host that stalls for a second is considered dead. scripts/test
// therefore runs this package on its own.
func TestMain(m *testing.M) {
	switch {
	case os.Getenv(kubeletVariable) != "":
		fmt.Println(kubenet.ChooseHostInterface())
	case os.Getenv(flagsVariable) == "":
		os.Exit(m.Run())
	default:
		if err := runMachine(); err != nil {
			log.Fatal(err)
		}
	}
}

func runMachine() error {
	var f Flags
	if err := json.Unmarshal([]byte(os.Getenv(flagsVariable)), &f); err != nil {
		return err
	}
	s, err := f.Check()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return Run(ctx, os.Args[1], s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
}

// slow leaves a test to the release check.
func slow(t *testing.T) { suite.Slow(t, "is slow") }

// lan is a switch with a client and three control-plane hosts, on which nothing runs initially.
type lan struct {
	nodes       *fakeapi.Server // shared by the API servers of all hosts
	t           testing.TB
	hub, client *wire.Host
	machines    []*machine
}

type machine struct {
	*wire.Host
	guarded
	node    corev1.Node
	lan     *lan
	number  int
	flags   Flags
	name    string // gossip name; defaults to the name of the host and its Node
	program string // path of an announcer binary; defaults to the test binary
	api     *httptest.Server
	process *exec.Cmd
	log     wire.Log
	stderr  io.Writer // replaces log if it is set
}

func newLAN(t *testing.T) (l *lan, a, b, c *machine) {
	t.Parallel()
	return buildLAN(t)
}

// buildLAN creates a LAN with a client and three hosts. Unlike newLAN it does not call t.Parallel,
// so it suits canary.Run attempts and tests that must run alone.
func buildLAN(t testing.TB) (l *lan, a, b, c *machine) {
	wire.Need(t, "ip", "nft")
	l = &lan{t: t, nodes: fakeapi.New(), hub: wire.NewHost(t, "switch")}
	for _, name := range []string{"eth0", "eth1"} { // each bridge is named after the interfaces that it connects
		l.hub.Must(l.hub.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name}, MulticastSnooping: new(false)}))
		l.hub.Up(name)
	}
	l.client = l.host("client", 1)
	return l, l.machine(11), l.machine(12), l.machine(13)
}

func (l *lan) host(name string, number int) *wire.Host {
	h := wire.NewHost(l.t, name)
	l.link(h, "eth0", fmt.Sprintf("192.0.2.%d/24", number), fmt.Sprintf("2001:db8::%d/64", number))
	return h
}

func (l *lan) link(h *wire.Host, name string, addresses ...string) {
	port := h.Name + "-" + name
	h.Must(l.hub.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: port}, PeerName: name, PeerNamespace: netlink.NsFd(h.Space)}))
	l.plug(h, name)
	l.hub.Up(port)
	h.Up(name)
	for _, a := range addresses {
		h.Address(name, a)
	}
}

// secondLAN gives every host an eth1, moves the VIPs to that LAN, and adds default routes via eth0.
func (l *lan) secondLAN() {
	l.link(l.client, "eth1", "198.51.100.1/24", "2001:db8:1::1/64")
	l.client.Sysctl("net/ipv4/conf/all/arp_ignore", "1")
	l.client.Sysctl("net/ipv4/ip_forward", "0") // a new namespace inherits it
	for _, m := range l.machines {
		l.link(m.Host, "eth1", fmt.Sprintf("198.51.100.%d/24", m.number), fmt.Sprintf("2001:db8:1::%d/64", m.number))
		m.defaultRoutes()
		m.flags.Addresses = []string{other4, other6}
	}
}

func (m *machine) defaultRoutes() {
	sh(m.Host, "ip route add default via 192.0.2.1; ip route add default via 2001:db8::1")
}

// plug adds the switch port of h's interface to its bridge. Like unplug, it does not affect the
// carrier.
func (l *lan) plug(h *wire.Host, link string) {
	h.Must(l.hub.Net.LinkSetMaster(l.hub.Link(h.Name+"-"+link), l.hub.Link(link)))
}

func (l *lan) unplug(h *wire.Host, link string) {
	h.Must(l.hub.Net.LinkSetNoMaster(l.hub.Link(h.Name + "-" + link)))
}

func (l *lan) file(name, text string) string {
	path := filepath.Join(l.t.TempDir(), name)
	l.hub.Must(os.MkdirAll(filepath.Dir(path), 0o700))
	l.hub.Must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (l *lan) kubeconfig(server, token string) string {
	return l.file("kubeconfig", fmt.Sprintf(`---
{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}], users: [{name: u, user: {token: %q}}],
  clusters: [{name: c, cluster: {server: "https://%s", insecure-skip-tls-verify: true}}]}`, token, hostPort(server, 6443)))
}

func (l *lan) machine(number int) *machine {
	own := fmt.Sprint("192.0.2.", number)
	m := &machine{Host: l.host(fmt.Sprint("m", number), number), lan: l, number: number, flags: Flags{
		Addresses: []string{shared4, shared6}, Port: 443, GossipPort: 7960, Detection: string(config.Fast),
		Kubeconfig: l.kubeconfig(own, "first"), KeyFile: l.file("key", "secret"),
	}}
	m.s = server{bind: "[::]:6443", token: "first"}
	m.node.Name = m.Name
	m.setNodeAddress(own)
	m.Sysctl("net/ipv4/ip_forward", "1")
	l.machines = append(l.machines, m)
	l.t.Cleanup(func() {
		if l.t.Failed() || strings.Contains(m.log.String(), "DATA RACE") {
			l.t.Errorf("log of %s:\n%s", m.Name, &m.log)
		}
	})
	return m
}

// only removes all but the given hosts from the cluster.
func (l *lan) only(machines ...*machine) {
	for _, m := range l.machines {
		if !slices.Contains(machines, m) {
			l.nodes.Delete(&m.node)
		}
	}
	l.machines = machines
}

func (l *lan) each(do func(*machine)) {
	for _, m := range l.machines {
		do(m)
	}
}

// boot starts the hosts in order, so that the first one owns the VIP.
func (l *lan) boot() {
	l.t.Helper()
	for i, m := range l.machines {
		m.startAPI()
		m.start()
		l.agree(l.machines[0], l.machines[:i+1]...)
	}
	l.reaches(l.client, l.machines[0])
}

// bootApart starts hosts that cannot gossip with each other, and waits until each leaves the VIP to
// the first.
func (l *lan) bootApart() {
	l.t.Helper()
	for i, m := range l.machines {
		m.startAPI()
		m.start()
		if l.reaches(l.client, l.machines[0]); i > 0 {
			l.reportsProblem(m, "is left to")
		}
	}
}

func (m *machine) start() {
	f := m.flags
	flags, err := json.Marshal(f)
	m.Must(err)
	m.process = exec.Command("/proc/self/exe", cmp.Or(m.name, m.Name))
	if m.program != "" {
		m.process = exec.Command(m.program, "control-plane", "run", "--node-name", m.Name, "--address", strings.Join(f.Addresses, ","),
			"--port", fmt.Sprint(f.Port), "--kubeconfig", f.Kubeconfig, "--key-file", f.KeyFile)
	}
	m.process.Env, m.process.Stderr = []string{flagsVariable + "=" + string(flags), "GORACE=atexit_sleep_ms=0"}, cmp.Or(m.stderr, io.Writer(&m.log))
	spawn(m.Host, m.process)
}

var spawn, sh, dial = (*wire.Host).Spawn, (*wire.Host).Sh, (*wire.Host).Dial

func (m *machine) signal(s syscall.Signal) { m.Must(m.process.Process.Signal(s)) }

func (m *machine) stop() {
	m.signal(syscall.SIGTERM)
	m.Must(m.process.Wait())
}

func (m *machine) crash() {
	m.signal(syscall.SIGKILL)
	m.process.Wait()
}
