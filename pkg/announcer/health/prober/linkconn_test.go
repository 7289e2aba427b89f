package prober

import (
	"context"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	hosts "github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// socketsOf opens the kernel's sockets inside a host.
type socketsOf struct {
	l2.Sockets
	host *hosts.Host
}

func (s socketsOf) Packet(l plan.Link, etherType int, f []bpf.RawInstruction) (c l2.Conn, err error) {
	s.host.Do(func() { c, err = s.Sockets.Packet(l, etherType, f) })
	return c, err
}

// testHost is a host with a linkConn.
type testHost struct {
	*hosts.Host
	*linkConn
}

var standsInFor = netip.MustParseAddr("192.0.2.100")

// pair returns two hosts on one cable, with the addresses 1 and 2 of both families.
func pair(t *testing.T) (a, b testHost) {
	a.Host, b.Host = hosts.NewHost(t, "a"), hosts.NewHost(t, "b")
	a.Must(a.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "eth0", PeerNamespace: netlink.NsFd(b.Space)}))
	a.Up("eth0")
	b.Up("eth0")
	for last, s := range map[string]*testHost{"1": &a, "2": &b} {
		attrs := s.Link("eth0").Attrs()
		link := links.Link{Link: plan.Link{Index: attrs.Index, MAC: attrs.HardwareAddr.String()}}
		for _, cidr := range []string{"192.0.2." + last + "/24", "2001:db8::" + last + "/64"} {
			s.Address("eth0", cidr)
			link.Addresses = append(link.Addresses, netip.MustParsePrefix(cidr).Addr())
		}
		var err error
		s.linkConn, err = openLinkConn(socketsOf{l2.KernelSockets(), s.Host}, link, func(n note) bool { return n == noteOf(standsInFor) })
		s.Must(err)
		t.Cleanup(func() { s.Must(s.close()) })
	}
	return a, b
}

// await repeats a probe until the wanted reply arrives, because a new interface takes a moment to
// come up.
func await(t *testing.T, w *linkConn, want answer, probe func()) {
	t.Helper()
	answers, stop := w.listen(func(a answer) bool { return a == want })
	defer stop()
	for range 100 {
		probe()
		select {
		case <-answers:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
	t.Fatalf("no answer %+v", want)
}

func TestKernelAnswersProbes(t *testing.T) {
	a, b := pair(t)
	bare, err := openLinkConn(a.sockets, links.Link{Link: a.link.Link}, func(note) bool { return false })
	a.Must(err)
	defer func() { a.Must(bare.close()) }()
	for _, w := range []*linkConn{a.linkConn, bare} {
		for _, address := range b.link.Addresses {
			for _, to := range []string{"", b.link.MAC} {
				await(t, w, answer{address: address, mac: b.link.MAC}, func() { w.sendQuery(to, address) })
			}
		}
	}
}

func TestHelloConfirmsOnlyAStandIn(t *testing.T) {
	a, b := pair(t)
	for address, want := range map[netip.Addr]note{standsInFor: noteOf(standsInFor), standsInFor.Next(): {}} {
		await(t, a.linkConn, answer{mac: b.link.MAC, note: want}, func() { a.sendHello(b.link.MAC, noteOf(address)) })
	}
}

func TestSYNDistinguishesPortsAndLeavesNothing(t *testing.T) {
	hosts.Need(t, "ss", "nft")
	a, b := pair(t)
	run := func(h *hosts.Host, argv ...string) string {
		var out []byte
		var err error
		h.Do(func() { out, err = exec.Command(argv[0], argv[1:]...).Output() })
		h.Must(err)
		return strings.TrimSpace(string(out))
	}
	// Imitate a firewall that drops the reply as invalid, so that the kernel neither sees nor
	// resets it.
	run(a.Host, "nft", "table inet t { chain c { type filter hook input priority 0; meta l4proto tcp drop; }; }")
	var listener net.Listener
	var err error
	b.Do(func() { listener, err = net.Listen("tcp", ":80") })
	b.Must(err)
	defer listener.Close()
	for _, address := range b.link.Addresses {
		await(t, a.linkConn, answer{address: address, mac: b.link.MAC}, func() { a.sendQuery("", address) })
		for _, test := range []struct {
			mac    string
			port   uint16
			within time.Duration
			want   healthcheck.PortResult
		}{
			{b.link.MAC, 80, 10 * time.Second, healthcheck.Open},
			{b.link.MAC, 81, 10 * time.Second, healthcheck.Rejected},
			{"02:00:00:00:00:99", 80, 200 * time.Millisecond, healthcheck.Silent},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), test.within)
			if got, err := a.probeSYN(ctx, targetAt(test.mac, address, test.port), nil); got != test.want || err != nil {
				t.Errorf("%s, %+v: got %d, %v", address, test, got, err)
			}
			cancel()
		}
	}
	if left := run(b.Host, "ss", "-Htn", "state", "connected"); left != "" {
		t.Errorf("connections are left:\n%s", left)
	}
}

func FuzzParseSegment(f *testing.F) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for _, text := range []string{"192.0.2.1:80", "[2001:db8::1]:80"} {
		to := netip.MustParseAddrPort(text)
		f.Add(segment{from: to, to: to, seq: 1, ack: 2, flags: flagSYN}.frame(mac, mac))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if s, ok := parseSegment(frame); ok {
			if again, _ := parseSegment(s.frame(mac, mac)); again != s {
				t.Errorf("%+v becomes %+v", s, again)
			}
		}
	})
}

func TestAnswersThatArrivedInTimeCountAfterTheDeadline(t *testing.T) {
	late, cancel := context.WithCancel(t.Context())
	cancel()
	answers := make(chan answer, answerBuffer)
	for range answerBuffer {
		answers <- answer{}
	}
	for i := range answerBuffer + 1 {
		if _, ok := nextAnswer(late, answers); ok != (i < answerBuffer) {
			t.Fatalf("of %d answers, number %d counts: %t", answerBuffer, i+1, ok)
		}
	}
}

func TestSourceOfAProbeIsNoLapsedAddress(t *testing.T) {
	old, leased, gateway := netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("192.0.2.77"), netip.MustParseAddr("192.0.2.1")
	for name, c := range map[string]struct {
		addresses, lapsed []netip.Addr
		want              netip.Addr
	}{
		"the address is back":    {[]netip.Addr{old}, nil, old},
		"no lease yet":           {[]netip.Addr{old}, []netip.Addr{old}, netip.Addr{}},
		"a lease for another IP": {[]netip.Addr{old, leased}, []netip.Addr{old}, leased},
	} {
		lc := linkConn{link: links.Link{Link: plan.Link{Address: old}, Addresses: c.addresses, Lapsed: c.lapsed}}
		if got := lc.source(gateway, nil); got != c.want {
			t.Errorf("%s: the source is %s, want %s", name, got, c.want)
		}
	}
}

// targetAt returns the target at a port of address, through the host with the given MAC.
func targetAt(mac string, address netip.Addr, port uint16) healthcheck.Target {
	return healthcheck.Target{Path: plan.Path{MAC: mac}, To: netip.AddrPortFrom(address, port)}
}
