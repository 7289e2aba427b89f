package links

import (
	"encoding/binary"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A node that runs a routing daemon may have a full Internet routing table.
func TestForeignRoutesCostNothing(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const foreign = 20000
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.address("eth0", "192.0.2.11/24")
	index := k.link("eth0").Attrs().Index
	k.must(netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 0, 2, 1), LinkIndex: index, Priority: 100}))
	k.shows("eth0", "up 192.0.2.0/24 default metric 0")

	h, err := netlink.NewHandle()
	k.must(err)
	defer h.Close()
	add := func(i int) {
		network := make(net.IP, 4)
		binary.BigEndian.PutUint32(network, 10<<24+uint32(i)<<8)
		k.must(h.RouteAdd(&netlink.Route{
			Dst: &net.IPNet{IP: network, Mask: net.CIDRMask(24, 32)}, Gw: net.IPv4(192, 0, 2, 1), LinkIndex: index, Protocol: unix.RTPROT_BGP,
		}))
	}
	var readings atomic.Int64
	read := k.links.read
	silent := NewWatcher(func() {}, (&logBuffer{}).logger())
	silent.read = func() (Dump, error) {
		readings.Add(1)
		return read()
	}
	go silent.Run(t.Context())
	time.Sleep(3 * time.Second) // until the interface has all its addresses
	before := readings.Load()
	for i := range foreign {
		add(i)
	}
	time.Sleep(2 * minReadInterval)
	if n := readings.Load() - before; n != 0 {
		t.Errorf("%d readings because of foreign routes", n)
	}
	routes, _, err := readRoutes(unix.AF_INET)
	if err != nil || len(routes) != 2 {
		t.Fatalf("%d routes, %v, want the default one and that of the subnet", len(routes), err)
	}
	began := time.Now()
	if allocations := testing.AllocsPerRun(1, func() { readRoutes(unix.AF_INET) }); allocations > foreign/4 {
		t.Errorf("reading them takes %.0f allocations", allocations)
	}
	t.Logf("%d routes are read in %s", foreign, time.Since(began)/2)
}

func TestMultipathRouteCountsForEachLink(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	for i, name := range []string{"eth0", "eth1"} {
		k.veth(name, []string{"far0", "far1"}[i])
		k.address(name, []string{"192.0.2.11/24", "198.51.100.11/24"}[i])
	}
	hop := func(name string, gateway net.IP) *netlink.NexthopInfo {
		return &netlink.NexthopInfo{LinkIndex: k.link(name).Attrs().Index, Gw: gateway}
	}
	k.must(netlink.RouteAdd(&netlink.Route{
		Dst:       ipNet("0.0.0.0/0"),
		MultiPath: []*netlink.NexthopInfo{hop("eth0", net.IPv4(192, 0, 2, 1)), hop("eth1", net.IPv4(198, 51, 100, 1))},
	}))
	k.shows("eth0", "up 192.0.2.0/24 default metric 0")
	k.shows("eth1", "up 198.51.100.0/24 default metric 0")
}

func TestRoutesWithoutAGatewayAreOnLink(t *testing.T) {
	route := func(to, via string) netlink.Route {
		_, network, _ := net.ParseCIDR(to)
		return netlink.Route{Dst: network, Gw: net.ParseIP(via), LinkIndex: 2}
	}
	l := Link{}
	l.Index, l.Prefixes = 2, []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	l.addRoutes([]netlink.Route{
		route("0.0.0.0/0", ""), route("192.0.2.0/24", ""), route("198.51.100.0/24", ""), route("2001:db8:1::/64", "fe80::1"),
	})
	if len(l.OnLink) != 1 || l.OnLink[0].String() != "198.51.100.0/24" {
		t.Errorf("on link: %v, want 198.51.100.0/24", l.OnLink)
	}
}
