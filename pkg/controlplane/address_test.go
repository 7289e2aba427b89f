package controlplane

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// hasNoAddress waits until m has no address, route or dummy interface left for the VIPs.
func (l *lan) hasNoAddress(m *machine) {
	l.t.Helper()
	wire.Eventually(l.t, 15*time.Second, 100*time.Millisecond, func() error {
		left := sh(m.Host, "ip -o address; ip route show table all")
		if strings.Contains(left, "dummy") || slices.ContainsFunc(m.flags.Addresses, func(a string) bool { return strings.Contains(left, a) }) {
			return fmt.Errorf("%s still has:\n%s", m.Name, left)
		}
		return nil
	})
}

func (l *lan) hasTables(m *machine, want string) {
	l.t.Helper()
	l.eventually(func() error {
		if tables := sh(m.Host, "nft list tables"); tables != want {
			return fmt.Errorf("%s has the tables:\n%s", m.Name, tables)
		}
		return nil
	})
}

func TestAddressIsLocalOnlyWhileItIsServed(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	a.start()
	l.reportsProblem(a, "connection refused")
	l.reportsProblem(a, "no known machine has the address")
	l.hasNoAddress(a)
	a.startAPI()
	l.reaches(l.client, a)
	l.reaches(a.Host, a)
	l.reportsNoProblem(a)

	// Simulate firewall reloads: first a saved ruleset with our tables, then a ruleset without
	// them.
	saved := l.file("saved", "flush ruleset\n"+sh(a.Host, "nft list ruleset"))
	sh(a.Host, "nft -f "+saved)
	l.reaches(l.client, a)
	sh(a.Host, "nft 'flush ruleset; add table ip other'")
	l.reaches(l.client, a)
	before := sh(a.Host, "nft --handle list ruleset")
	time.Sleep(time.Second)
	if after := sh(a.Host, "nft --handle list ruleset"); after != before {
		t.Errorf("the tables were written at rest:\n%s\n%s", before, after)
	}
	a.stop()
	l.hasNoAddress(a)
	l.hasTables(a, "table ip other\n")
}

func TestOnlyDeclaredPortsAndPingAreReachable(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	a.flags.ExtraPort = 9345
	a.listen("[::]:9345")
	a.listen("[::]:22")
	sh(a.Host, `nft 'table inet proxy { chain nodeports { type nat hook prerouting priority -100; fib daddr type local tcp dport 30000 redirect to 22; }; }'`)
	l.boot()
	for _, address := range a.flags.Addresses {
		for _, from := range []*wire.Host{l.client, a.Host} {
			if name, err := get(from, "https://"+hostPort(address, 9345)); name != a.Name {
				t.Errorf("from %s the extra port of %s leads to %q: %v", from.Name, address, name, err)
			}
			for _, port := range []uint16{22, 6443, 30000} {
				if _, err := get(from, "https://"+hostPort(address, port)); !errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("from %s to port %d of %s: %v, want a refusal", from.Name, port, address, err)
				}
			}
		}
		conn, err := dial(l.client, "udp", hostPort(address, 53))
		a.Must(err)
		defer conn.Close()
		if err := sendRequest(conn); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("UDP to %s: %v, want a refusal", address, err)
		}
		l.pings(l.client, netip.MustParseAddr(address))
	}
}

func (l *lan) pings(from *wire.Host, address netip.Addr) {
	var conn *ping.Conn
	var err error
	from.Do(func() { conn, err = ping.Open() })
	from.Must(err)
	defer conn.Close()
	l.eventually(func() error {
		if conn.Request(address); !slices.Contains(conn.Replies(), address) {
			return fmt.Errorf("%s does not answer ping", address)
		}
		return nil
	})
}

func TestKernelSendsNoARPForTheAddressOnOtherInterfaces(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	l.secondLAN()
	l.boot()
	neighbour := l.host("neighbour", 2) // in the LAN of eth0
	sh(neighbour, "ip route add "+other4+" dev eth0")
	if _, err := get(neighbour, "https://"+other4); !errors.Is(err, syscall.EHOSTUNREACH) {
		t.Errorf("on the other link: %v, want no answer to ARP", err)
	}
	// To reply to a routed request, the owner must send an ARP request for this host.
	sh(neighbour, "ip route replace "+other4+" via 192.0.2.11; ip neighbour flush all; ip neighbour add 192.0.2.11 dev eth0 lladdr "+a.mac("eth0"))
	sh(a.Host, "ip neighbour flush all")
	if name, err := get(neighbour, "https://"+other4); name != a.Name {
		t.Errorf("a routed request leads to %q: %v", name, err)
	}
	if learned := sh(neighbour, "ip neighbour show "+other4); strings.Contains(learned, "lladdr") {
		t.Errorf("the other link has learned %s", learned)
	}
}

func (m *machine) mac(link string) string { return m.Link(link).Attrs().HardwareAddr.String() }

func TestAddressExpiresAfterACrash(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.boot()
	own := l.connect(a.Host, a)
	a.crash()
	l.hasNoAddress(a)
	l.reaches(l.client, b)
	l.reaches(a.Host, b) // its tables are still there
	a.start()
	l.agree(b, a, b)
	l.hasTables(a, "")
	l.wantReset(own)
}

func TestOnlyMachineLosesNoConnection(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	l.boot()
	conns := slices.Concat(l.connect(l.client, a), l.connect(a.Host, a))
	a.signal(syscall.SIGSTOP)
	time.Sleep(4 * time.Second)
	l.alive(conns)
	a.Must(leadsTo(l.client, a))
	for _, end := range []func(){a.crash, a.stop} {
		end()
		a.start()
		l.agree(a, a)
		l.reaches(l.client, a)
		l.alive(conns)
	}
}

func TestKubeletDoesNotTakeTheAddress(t *testing.T) {
	const unnumbered = "ip address flush eth0 scope global; ip address add 192.0.2.11/32 dev %[1]s; ip address add 2001:db8::11/128 dev %[1]s;" +
		"ip route add 192.0.2.0/24 dev eth0; ip route add 2001:db8::/64 dev eth0;"
	for name, setup := range map[string]string{
		"numbered":                  "ip route add default via 192.0.2.1",
		"unnumbered IPv4":           fmt.Sprintf(unnumbered, "lo") + "ip route add default via 192.0.2.1",
		"unnumbered IPv6":           fmt.Sprintf(unnumbered, "lo") + "ip route add default via fe80::1 dev eth0",
		"addresses on another link": fmt.Sprintf(unnumbered, "veth0") + "ip route add default via 192.0.2.1",
	} {
		t.Run(name, func(t *testing.T) {
			l, a, _, _ := newLAN(t)
			l.only(a)
			// As with Calico, a pod is behind an interface without an IP.
			sh(a.Host, "ip link add veth0 type veth peer cali0; ip link set veth0 up; ip link set cali0 up;"+
				" ip route add 10.0.0.5 dev cali0; ip route add fd00::5 dev cali0;"+setup)
			choices := fmt.Sprintf("%s=1 /proc/%d/exe; ip route get 10.0.0.5; ip route get fd00::5", kubeletVariable, os.Getpid())
			before := sh(a.Host, choices)
			a.startAPI()
			a.start()
			l.reaches(a.Host, a)
			if after := sh(a.Host, choices); after != before {
				t.Errorf("the Node's address and the sources for pods were:\n%sand are:\n%s", before, after)
			}
			if name, err := get(l.client, "https://"+shared4); name != a.Name {
				t.Errorf("the address leads to %q: %v", name, err)
			}
			a.stop()
			l.hasNoAddress(a)
		})
	}
}

// The router's interface towards the client has a small MTU, and conntrack is disabled, as it can
// be with Cilium.
func TestAnotherPortWorksWithoutConntrackAndWithASmallMTU(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	a.defaultRoutes()
	sh(a.Host, `nft 'table inet raw { chain in { type filter hook prerouting priority -300; notrack; }; chain out { type filter hook output priority -300; notrack; }; }'`)
	router, far := l.client, wire.NewHost(t, "far")
	l.link(router, "eth1", "198.51.100.1/24", "2001:db8:1::1/64")
	l.link(far, "eth1", "198.51.100.2/24", "2001:db8:1::2/64")
	sh(router, "ip link set eth1 mtu 1280; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
	sh(far, "ip route add default via 198.51.100.1; ip route add default via 2001:db8:1::1")
	sh(far, "ip route change default via 198.51.100.1 mtu lock 1280 advmss 1460; ip route change default via 2001:db8:1::1 mtu lock 1280 advmss 1440")
	l.boot()
	l.reaches(a.Host, a)
	for _, address := range a.flags.Addresses {
		if page, err := get(far, "https://"+hostPort(address, 443)+"/big"); len(page) != bigAnswer {
			t.Errorf("%s sends %d bytes: %v", address, len(page), err)
		}
	}
	if paths := sh(a.Host, "ip route get 198.51.100.2; ip route get 2001:db8:1::2"); strings.Count(paths, "mtu 1280") != 2 {
		t.Errorf("the owner has not learned the MTU:\n%s", paths)
	}
}

// As with k3s and RKE2, the kubeconfig points to loopback and the key file appears late.
func TestServerOfAnotherDistribution(t *testing.T) {
	l, a, _, _ := newLAN(t)
	a.flags.Kubeconfig = l.kubeconfig("127.0.0.1", "first")
	a.start()
	if err := a.process.Wait(); err == nil || !strings.Contains(a.log.String(), "set --api-server") {
		t.Fatalf("it ends with %v", err)
	}
	a.flags.APIServer, a.flags.KeyFile = "192.0.2.11:6443", filepath.Join(t.TempDir(), "token")
	a.startAPI()
	a.start()
	l.reportsProblem(a, "waiting for the file "+a.flags.KeyFile)
	a.Must(os.Rename(l.file("token", "secret\n"), a.flags.KeyFile))
	l.reaches(l.client, a)
}

// kube-vip configures the VIP on an interface of its leader. The test follows the migration steps
// in docs/control-plane.md, and then rolls back.
func TestMovingFromAnAddressOnALink(t *testing.T) {
	for _, link := range []string{"eth0", "lo"} {
		t.Run(link, func(t *testing.T) {
			l, a, b, _ := newLAN(t)
			l.only(a, b)
			l.each(func(m *machine) { m.flags.Port, m.flags.Addresses = 6443, []string{shared4} })
			theirs := func(verb string) func() {
				return func() { sh(a.Host, "ip address "+verb+" "+shared4+"/32 dev "+link) }
			}
			theirs("add")()
			l.boot()
			conns := l.connect(l.client, a)
			for _, step := range []func(){theirs("del"), func() { l.reaches(l.client, a) }, theirs("replace"), b.stop, a.stop} {
				step()
				sh(l.client, "ip neighbour flush all")
			}
			a.Must(leadsTo(l.client, a))
			l.alive(conns)
		})
	}
}

func TestProbesAreRare(t *testing.T) {
	slow(t)
	l, a, _, _ := newLAN(t)
	l.only(a)
	l.boot()
	before := a.get().requests
	time.Sleep(20 * time.Second)
	if n := a.get().requests - before; n > 12 {
		t.Errorf("%d requests in 20 s, want one in 2 s", n)
	}
}
