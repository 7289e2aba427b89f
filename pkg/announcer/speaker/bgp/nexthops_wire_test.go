package bgp_test

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

const route4, route6 = "198.51.100.1/32", "2001:db8:1::1/128"

// dualStackSession starts BIRD, and one session for both families between the given addresses.
func dualStackSession(l *lan, node, router string) (*bird, *bgp.Speaker) {
	b := newBIRD(l.router, `protocol bgp {
 local as 64501; neighbor `+node+` as 64500; passive;
 ipv4 { import all; export none; extended next hop on; };
 ipv6 { import all; export none; };
}`)
	s := l.nodes[0].speaker(nil)
	s.Set([]plan.Peering{peering("r1", router, both, route4, route6)})
	return b, s
}

func TestNextHopFollowsTheNodesAddress(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ node, router, route, from, to, bits string }{
		"IPv6": {"192.0.2.11", "192.0.2.1", route6, "2001:db8::11", "2001:db8::21", "/64"},
		"IPv4": {"2001:db8::11", "2001:db8::1", route4, "192.0.2.11", "192.0.2.21", "/24"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLAN(t, 1)
			b, s := dualStackSession(l, tt.node, tt.router)
			b.waitRoute(tt.route, "via "+tt.from)
			l.nodes[0].run("ip", "address", "del", tt.from+tt.bits, "dev", "eth0")
			l.nodes[0].Address("eth0", tt.to+tt.bits)
			b.waitRoute(tt.route, "via "+tt.to)
			wantOnlySession(t, s, tt.router)
		})
	}
}

func TestOmittedFamilyIsSentOnceItHasANextHop(t *testing.T) {
	t.Parallel()
	l := newLAN(t, 1)
	n := l.nodes[0]
	n.Sysctl("net/ipv6/conf/eth0/disable_ipv6", "1")
	b, s := dualStackSession(l, "192.0.2.11", "192.0.2.1")
	b.waitRoute(route4, "via 192.0.2.11")
	n.Sysctl("net/ipv6/conf/eth0/disable_ipv6", "0")
	n.Address("eth0", "2001:db8::11/64")
	b.waitRoute(route6, "via 2001:db8::11")
	wantOnlySession(t, s, "192.0.2.1")
	if got := s.Sessions()[0]; len(got.Families) != 2 || len(got.OmittedFamilies) > 0 {
		t.Errorf("the status is %+v", got)
	}
}

func TestIPv4RoutesKeepAnIPv6NextHopWhenAnIPv4AddressAppears(t *testing.T) {
	t.Parallel()
	l := newLAN(t, 1)
	l.nodes[0].run("ip", "-4", "address", "flush", "dev", "eth0")
	b, _ := dualStackSession(l, "2001:db8::11", "2001:db8::1")
	b.waitRoute(route4, "via 2001:db8::11")
	l.nodes[0].Address("eth0", "192.0.2.11/24")
	time.Sleep(5 * time.Second)
	b.waitRoute(route4, "via 2001:db8::11")
}

// listenOnRouter returns a function that dials the router from the first node, and returns the
// closed connection.
func listenOnRouter(l *lan) func() bgp.Transport {
	var listener net.Listener
	var err error
	l.router.Do(func() { listener, err = net.Listen("tcp4", "192.0.2.1:179") })
	l.router.Must(err)
	l.router.T.Cleanup(func() { listener.Close() })
	return func() bgp.Transport {
		n := l.nodes[0]
		via, err := n.dial(n.T.Context(), bgp.Target{Address: netip.MustParseAddr("192.0.2.1"), Port: 179})
		n.Must(err)
		defer via.Close()
		accepted, err := listener.Accept()
		n.Must(err)
		accepted.Close()
		return via
	}
}

// The kernel lists the newest IPv6 address first.
func TestDialPrefersAStableAddressAsNextHop(t *testing.T) {
	for name, tt := range map[string]struct{ options, want string }{
		"stable":         {"2001:db8::21/64 nodad", "2001:db8::21"},
		"point-to-point": {"2001:db8::21 peer 2001:db8::1 nodad", "2001:db8::21"},
		"temporary":      {"2001:db8::21/64 nodad mngtmpaddr", "2001:db8::21"},
		"deprecated":     {"2001:db8::21/64 nodad preferred_lft 0", "2001:db8::11"},
		"tentative":      {"2001:db8::21/64", "2001:db8::11"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLAN(t, 1)
			n := l.nodes[0]
			n.Sysctl("net/ipv6/conf/eth0/use_tempaddr", "2")
			if name == "tentative" {
				n.Sysctl("net/ipv6/conf/eth0/accept_dad", "1")
				n.Sysctl("net/ipv6/conf/eth0/dad_transmits", "100")
			}
			n.run("ip", strings.Fields("address add dev eth0 "+tt.options)...)
			if got := listenOnRouter(l)().IPv6; got.String() != tt.want {
				t.Errorf("got %s, want %s of:\n%s", got, tt.want, n.run("ip", "address", "show", "eth0"))
			}
		})
	}
}

// addPods gives the host a veth for each pod.
func (h *host) addPods(count int) {
	pods := newHost(h.T, "pods")
	for i := range count {
		name := fmt.Sprint("veth", i)
		h.Must(h.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: name, PeerNamespace: netlink.NsFd(pods.Space)}))
	}
}

// addServices gives the host an address for each Service, as kube-proxy does in IPVS mode.
func (h *host) addServices(count int) {
	h.Must(h.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "kube-ipvs0"}}))
	for i := range count {
		h.Address("kube-ipvs0", fmt.Sprintf("10.96.%d.%d/32", i/256, i%256))
	}
}

// nextHopSearches returns the search for next hops on the first node, by backend.
func nextHopSearches(l *lan) map[string]func() {
	dial := listenOnRouter(l)
	return map[string]func(){
		"embedded": func() { dial() },
		"FRR": func() {
			var err error
			l.nodes[0].Do(func() { _, err = new(bgp.Links).LacksIPv6(peering("r1", "192.0.2.1", both).Peer, time.Now()) })
			l.nodes[0].Must(err)
		},
	}
}

func TestNextHopSearchDoesNotGrowWithThePods(t *testing.T) {
	small, large := newLAN(t, 1), newLAN(t, 1)
	small.nodes[0].addServices(500)
	large.nodes[0].addServices(500)
	large.nodes[0].addPods(50)
	withPods := nextHopSearches(large)
	for backend, search := range nextHopSearches(small) {
		without, with := allocatedBytes(search), allocatedBytes(withPods[backend])
		if with > 2*without {
			t.Errorf("%s: allocated %d bytes without pods, and %d with 50", backend, without, with)
		}
	}
}

func allocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func BenchmarkNextHopsOnABusyNode(b *testing.B) {
	l := newLAN(b, 1)
	l.nodes[0].addServices(5000)
	l.nodes[0].addPods(250)
	for backend, search := range nextHopSearches(l) {
		b.Run(backend, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				search()
			}
		})
	}
}
