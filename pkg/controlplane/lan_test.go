package controlplane

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const (
	shared4 = "192.0.2.10"
	shared6 = "2001:db8::10"

	// flagsVariable makes the test binary a machine's process.
	flagsVariable = "CCM_TEST_CONTROL_PLANE"
)

func TestMain(m *testing.M) {
	if os.Getenv(flagsVariable) == "" {
		os.Exit(m.Run())
	}
	if err := runMachine(); err != nil {
		log.Fatal(err)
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

// lan is a switch with a client and three machines, on which nothing runs yet.
type lan struct {
	t           *testing.T
	hub, client *wire.Host
	machines    []*machine
}

// machine has an API server that answers with the machine's name.
type machine struct {
	*wire.Host
	flags   Flags
	api     *httptest.Server
	unready atomic.Bool
	process *exec.Cmd
	log     wire.Log

	withoutNodes bool // the API server lists none
}

func newLAN(t *testing.T) (l *lan, a, b, c *machine) {
	t.Parallel()
	wire.Need(t, "nft")
	l = &lan{t: t, hub: wire.NewHost(t, "switch")}
	l.hub.Must(l.hub.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}, MulticastSnooping: new(false)}))
	l.hub.Up("br0")
	l.client = l.host("client", 1)
	return l, l.machine(11), l.machine(12), l.machine(13)
}

func (l *lan) host(name string, number int) *wire.Host {
	h := wire.NewHost(l.t, name)
	h.Must(l.hub.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: "eth0", PeerNamespace: netlink.NsFd(h.Space)}))
	l.plug(h)
	l.hub.Up(name)
	h.Up("eth0")
	h.Address("eth0", fmt.Sprintf("192.0.2.%d/24", number))
	h.Address("eth0", fmt.Sprintf("2001:db8::%d/64", number))
	return h
}

// plug and unplug leave the carrier alone.
func (l *lan) plug(h *wire.Host) {
	h.Must(l.hub.Net.LinkSetMaster(l.hub.Link(h.Name), l.hub.Link("br0")))
}
func (l *lan) unplug(h *wire.Host) { h.Must(l.hub.Net.LinkSetNoMaster(l.hub.Link(h.Name))) }

func (l *lan) file(name, text string) string {
	path := filepath.Join(l.t.TempDir(), name)
	l.hub.Must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

const kubeconfig = `{current-context: c, contexts: [{name: c, context: {cluster: c}}],
  clusters: [{name: c, cluster: {server: "https://192.0.2.%d:6443", insecure-skip-tls-verify: true}}]}`

func (l *lan) machine(number int) *machine {
	m := &machine{Host: l.host(fmt.Sprint("m", number), number), flags: Flags{
		Addresses: []string{shared4, shared6}, Port: 443, GossipPort: 7960, Detection: "fast",
		Kubeconfig: l.file("kubeconfig", "---\n"+fmt.Sprintf(kubeconfig, number)), KeyFile: l.file("key", "secret"),
	}}
	m.Sysctl("net/ipv4/ip_forward", "1")
	l.machines = append(l.machines, m)
	l.t.Cleanup(func() {
		if l.t.Failed() || strings.Contains(m.log.String(), "DATA RACE") {
			l.t.Errorf("log of %s:\n%s", m.Name, &m.log)
		}
	})
	return m
}

// boot starts the machines in order, so the first one owns the address.
func (l *lan) boot() {
	for i, m := range l.machines {
		m.startAPI()
		m.start()
		l.agree(l.machines[0], l.machines[:i+1]...)
	}
}

func (m *machine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const node = `{"metadata": {"name": "m%[1]d"}, "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.%[1]d"}]}}`
	switch r.URL.Path {
	case "/readyz", "/livez":
		if m.unready.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	case "/api/v1/nodes":
		if m.withoutNodes {
			fmt.Fprint(w, "{}")
			return
		}
		fmt.Fprintf(w, `{"items": [%s, %s, %s]}`, fmt.Sprintf(node, 11), fmt.Sprintf(node, 12), fmt.Sprintf(node, 13))
	default:
		time.Sleep(60 * time.Millisecond) // so that requests are under way at any moment
		fmt.Fprint(w, m.Name)
	}
}

func (m *machine) startAPI() {
	m.api = &httptest.Server{Config: &http.Server{Handler: m, ErrorLog: log.New(io.Discard, "", 0)}}
	var err error
	m.Do(func() { m.api.Listener, err = net.Listen("tcp", "[::]:6443") })
	m.Must(err)
	m.api.StartTLS()
	m.T.Cleanup(m.api.Close)
}

func (m *machine) start() {
	flags, err := json.Marshal(m.flags)
	m.Must(err)
	m.process = exec.Command("/proc/self/exe", m.Name)
	m.process.Env, m.process.Stderr = []string{flagsVariable + "=" + string(flags), "GORACE=atexit_sleep_ms=0"}, &m.log
	spawn(m.Host, m.process)
}

// spawn runs a program on a host until the test ends.
func spawn(h *wire.Host, cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var err error
	h.Do(func() { err = cmd.Start() })
	h.Must(err)
	h.T.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
}

func (m *machine) stop() {
	m.Must(m.process.Process.Signal(syscall.SIGTERM))
	m.Must(m.process.Wait())
}

func (m *machine) crash() {
	m.Must(m.process.Process.Kill())
	m.process.Wait()
}

func output(h *wire.Host, program string, args ...string) string {
	var out []byte
	var err error
	h.Do(func() { out, err = exec.Command(program, args...).CombinedOutput() })
	if err != nil {
		h.T.Fatalf("%s: %v: %s", program, err, out)
	}
	return string(out)
}

// dial connects from a host. Unlike Host.Do, it holds up no other caller.
func dial(h *wire.Host, address string) (conn net.Conn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		if err = netns.Set(h.Space); err == nil {
			conn, err = net.DialTimeout("tcp", address, 5*time.Second)
		}
	}()
	<-done
	return conn, err
}

// get makes one request over a new connection, and never repeats it.
func get(h *wire.Host, url string) (string, error) {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) { return dial(h, address) },
	}}
	response, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func (m *machine) report() (r report.Report, err error) {
	body, err := get(m.Host, fmt.Sprintf("http://127.0.0.1:%d%s", report.Port, report.Path))
	if err == nil {
		err = json.Unmarshal([]byte(body), &r)
	}
	return r, err
}

func (l *lan) eventually(check func() error) {
	l.t.Helper()
	wire.Eventually(l.t, 30*time.Second, 50*time.Millisecond, check)
}

// agree waits until the machines see exactly each other, and one holder. If want
// is nil, any holder will do.
func (l *lan) agree(want *machine, machines ...*machine) (holder *machine) {
	l.t.Helper()
	l.eventually(func() error {
		holder = want
		for _, m := range machines {
			r, err := m.report()
			if err != nil {
				return err
			}
			for _, candidate := range machines {
				if holder == nil && candidate.Name == r.Owner {
					holder = candidate
				}
			}
			for _, seen := range r.Machines {
				if holder == nil || len(r.Machines) != len(machines) || seen.Passive || (seen.Term > 0) != (seen.Name == holder.Name) {
					return fmt.Errorf("%s reports %+v", m.Name, r)
				}
			}
		}
		return nil
	})
	return holder
}

// reaches waits until each address leads from a host to the API server of m.
func (l *lan) reaches(from *wire.Host, m *machine) {
	l.t.Helper()
	for _, address := range m.flags.Addresses {
		l.eventually(func() error {
			if name, err := get(from, "https://"+net.JoinHostPort(address, "443")); name != m.Name {
				return fmt.Errorf("%s leads from %s to %q, want %s: %v", address, from.Name, name, m.Name, err)
			}
			return nil
		})
	}
}

func (l *lan) complains(m *machine, text string) {
	l.t.Helper()
	l.eventually(func() error {
		if r, err := m.report(); !strings.Contains(strings.Join(r.Problems, "\n"), text) {
			return fmt.Errorf("%s reports %+v, want %q: %v", m.Name, r, text, err)
		}
		return nil
	})
}
