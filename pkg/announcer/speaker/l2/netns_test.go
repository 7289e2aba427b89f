package l2

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// waitTimeout is how long a test on real sockets waits for an expected event. Only a failing test
// waits that long.
const waitTimeout = 60 * time.Second

// host is a host on which speakers run.
type host struct{ *wire.Host }

func newHost(t testing.TB, name string) *host {
	t.Helper()
	return &host{wire.NewHost(t, name)}
}

// proc reads a file under /proc/net in the host's namespace.
func (h *host) proc(name string) string {
	h.T.Helper()
	var b []byte
	var err error
	h.Do(func() { b, err = os.ReadFile("/proc/thread-self/net/" + name) })
	h.Must(err)
	return string(b)
}

// link returns the current state of the named interface, as an announcer would observe it.
func (h *host) link(name string) plan.Link {
	h.T.Helper()
	a := h.Link(name).Attrs()
	return plan.Link{
		Name: a.Name, Index: a.Index, MAC: a.HardwareAddr.String(),
		Up: a.Flags&net.FlagUp != 0 && a.OperState != netlink.OperDown,
	}
}

func (h *host) mac(name string) mac {
	h.T.Helper()
	return mac(h.Link(name).Attrs().HardwareAddr)
}

// cable connects two hosts.
func cable(a *host, aLink string, b *host, bLink string) {
	a.T.Helper()
	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: aLink}, PeerName: bLink, PeerNamespace: netlink.NsFd(b.Space),
	}
	a.Must(a.Net.LinkAdd(veth))
	a.Up(aLink)
	b.Up(bLink)
	// The carrier comes a moment after the second end is up.
	a.eventually("carrier", func() bool { return a.link(aLink).Up && b.link(bLink).Up })
}

// lan is a switch that hosts are plugged into.
type lan struct{ *host }

func newLAN(t testing.TB) lan {
	t.Helper()
	sw := lan{newHost(t, "switch")}
	sw.Must(sw.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br"}}))
	sw.Up("br")
	return sw
}

// plug connects h to the switch through a new interface with the given name.
func (l lan) plug(h *host, link string) {
	l.T.Helper()
	port := h.Name + "-" + link
	cable(h, link, l.host, port)
	l.Must(l.Net.LinkSetMaster(l.Link(port), l.Link("br")))
	l.eventually("forwarding", func() bool {
		p, err := l.Net.LinkByName(port)
		return err == nil && p.Attrs().OperState == netlink.OperUp
	})
}

// eventually waits for a condition.
func (h *host) eventually(what string, cond func() bool) {
	h.T.Helper()
	eventually(h.T, h.Name+": "+what, cond)
}

func eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); !cond(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %s in vain for: %s", waitTimeout, what)
		}
	}
}

// Packet opens a real socket in the namespace.
func (h *host) Packet(l plan.Link, etherType int, f []bpf.RawInstruction) (c Conn, err error) {
	h.Do(func() { c, err = systemSockets{}.Packet(l, etherType, f) })
	return c, err
}

// Counter opens a real counting socket in the namespace.
func (h *host) Counter(l plan.Link, etherType int, f []bpf.RawInstruction) (c Counter, err error) {
	h.Do(func() { c, err = systemSockets{}.Counter(l, etherType, f) })
	return c, err
}

// Reporter opens a real MLD socket in the namespace.
func (h *host) Reporter(l plan.Link) (r Reporter, err error) {
	h.Do(func() { r, err = systemSockets{}.Reporter(l) })
	return r, err
}

// speaker starts a speaker on the host.
func (h *host) speaker() *Speaker {
	s := New(Options{Log: slog.New(slog.NewTextHandler(testLog{h}, nil)), Sockets: h})
	h.T.Cleanup(s.Close)
	return s
}

// testLog writes to the test's own log.
type testLog struct{ h *host }

func (l testLog) Write(b []byte) (int, error) {
	l.h.T.Logf("%s: %s", l.h.Name, bytes.TrimSpace(b))
	return len(b), nil
}

func set(t testing.TB, s *Speaker, want ...plan.Announcement) {
	t.Helper()
	if err := s.Set(t.Context(), want); err != nil {
		t.Fatalf("Set: %v", err)
	}
}

// packetSockets counts the packet sockets in the namespace.
func (h *host) packetSockets() int {
	return strings.Count(h.proc("packet"), "\n") - 1 // the first line is a heading
}
