// Package wire supports tests that use real sockets. It provides hosts in their own network
// namespaces, and a log buffer for background programs. Only tests may import it.
package wire

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Need skips the test unless it runs as root and all programs are installed. With
// CCM_REQUIRE_NETNS=1 it fails the test instead, so that a skip cannot hide a failure. With -short
// it always skips: such tests wait in real time, and many need programs that make test does not
// install.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	if testing.Short() {
		t.Skip("uses real sockets or other programs: make check runs it")
	}
	missing := ""
	if os.Geteuid() != 0 {
		missing = "root, to make network namespaces"
	}
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			missing = p + " (scripts/need installs it)"
		}
	}
	if missing != "" {
		Lacks(t, missing)
	}
}

// Lacks skips the test because something is missing, or fails it with CCM_REQUIRE_NETNS=1.
func Lacks(t testing.TB, missing string) {
	t.Helper()
	if os.Getenv("CCM_REQUIRE_NETNS") == "1" {
		t.Fatalf("CCM_REQUIRE_NETNS is 1, and this is missing: %s", missing)
	}
	t.Skipf("needs %s; CCM_REQUIRE_NETNS=1 makes this a failure", missing)
}

// Host is an anonymous network namespace and a thread inside it. Both are removed when the test
// ends. Its methods fail the test on errors, so call them from the test's goroutine. Do and Dial
// may be called from any goroutine.
type Host struct {
	T     testing.TB
	Name  string          // for messages
	Space netns.NsHandle  // the namespace
	Net   *netlink.Handle // rtnetlink inside it

	jobs chan func()
}

// NewHost makes a host whose loopback is up. Duplicate address detection is
// off, so that addresses can be used at once.
func NewHost(t testing.TB, name string) *Host {
	t.Helper()
	Need(t)
	h := &Host{T: t, Name: name, jobs: make(chan func())}
	ready := make(chan error)
	go h.live(ready)
	h.Must(<-ready)
	t.Cleanup(func() {
		close(h.jobs)
		h.Net.Close()
		_ = h.Space.Close()
	})
	for _, links := range []string{"all", "default"} {
		h.Sysctl("net/ipv6/conf/"+links+"/accept_dad", "0")
		h.Sysctl("net/ipv4/conf/"+links+"/rp_filter", "0") // inherited from the machine, where systemd turns it on
	}
	h.Up("lo")
	return h
}

// live makes the namespace and runs jobs in it.
func (h *Host) live(ready chan<- error) {
	runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
	var err error
	if h.Space, err = netns.New(); err == nil {
		h.Net, err = netlink.NewHandle()
	}
	ready <- err
	for job := range h.jobs {
		job()
	}
}

// Do runs f inside the namespace and waits for it to return. Goroutines that f starts are not in
// the namespace.
func (h *Host) Do(f func()) {
	done := make(chan struct{})
	h.jobs <- func() { defer close(done); f() }
	<-done
}

// Go runs f on another thread in the namespace, until the test ends.
func (h *Host) Go(f func(context.Context) error) {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, as in live
		err := netns.Set(h.Space)
		if err == nil {
			err = f(h.T.Context())
		}
		done <- err
	}()
	h.T.Cleanup(func() { h.Must(<-done) })
}

// Must fails the test if err is not nil.
func (h *Host) Must(err error) {
	h.T.Helper()
	if err != nil {
		h.T.Fatalf("%s: %v", h.Name, err)
	}
}

// Sysctl sets a sysctl. key is its path under /proc/sys.
func (h *Host) Sysctl(key, value string) {
	h.T.Helper()
	var err error
	h.Do(func() { err = os.WriteFile("/proc/sys/"+key, []byte(value), 0o644) })
	h.Must(err)
}

// Link finds a link by its name.
func (h *Host) Link(name string) netlink.Link {
	h.T.Helper()
	l, err := h.Net.LinkByName(name)
	h.Must(err)
	return l
}

// Up sets a link up. Its carrier may follow a moment later.
func (h *Host) Up(name string) { h.T.Helper(); h.Must(h.Net.LinkSetUp(h.Link(name))) }

// Down sets a link down.
func (h *Host) Down(name string) { h.T.Helper(); h.Must(h.Net.LinkSetDown(h.Link(name))) }

// Address gives a link an address with its prefix length, as in 192.0.2.1/24.
func (h *Host) Address(link, cidr string) {
	h.T.Helper()
	a, err := netlink.ParseAddr(cidr)
	h.Must(err)
	a.Flags = unix.IFA_F_NODAD
	h.Must(h.Net.AddrReplace(h.Link(link), a))
}
