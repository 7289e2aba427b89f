package links

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestNextHopsFollowTheRoutes(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.address("eth0", "192.0.2.11/24")
	k.address("eth0", "2001:db8::11/64")
	index := k.link("eth0").Attrs().Index
	await := func(want string) {
		t.Helper()
		got := ""
		for end := time.Now().Add(time.Minute); got != want; time.Sleep(10 * time.Millisecond) {
			if table, err := k.links.Table(); err == nil {
				got = fmt.Sprint(table.NextHops)
			}
			if time.Now().After(end) {
				t.Fatalf("the next hops are %s, want %s", got, want)
			}
		}
	}
	hop := func(last byte) net.IP { return net.IPv4(192, 0, 2, last) }
	for _, r := range []netlink.Route{
		{Gw: hop(1), Protocol: unix.RTPROT_BGP},
		{Gw: hop(2), Table: 100},
		{Dst: ipNet("10.1.0.0/16"), MultiPath: []*netlink.NexthopInfo{{LinkIndex: index, Gw: hop(3)}, {LinkIndex: index, Gw: hop(4)}}},
		{Dst: ipNet("10.2.0.0/16"), Gw: hop(9), Protocol: unix.RTPROT_BGP},
		{Gw: net.ParseIP("2001:db8::1")},
		{Dst: ipNet("2001:db8:1::/48"), Gw: net.ParseIP("fe80::1"), LinkIndex: index},
	} {
		k.must(netlink.RouteAdd(&r))
	}
	const others = " 2001:db8::1]"
	await("[192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4" + others)

	static := &netlink.Route{Dst: ipNet("10.3.0.0/16"), Gw: hop(5)}
	k.must(netlink.RouteAdd(static))
	await("[192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4 192.0.2.5" + others)
	k.must(netlink.RouteDel(static))
	await("[192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4" + others)
}

func FuzzNextHops(f *testing.F) {
	route := []byte{unix.AF_INET, 0, 0, 0, unix.RT_TABLE_MAIN, unix.RTPROT_BOOT, 0, unix.RTN_UNICAST, 0, 0, 0, 0}
	f.Add(append(route, 8, 0, unix.RTA_GATEWAY, 0, 192, 0, 2, 1))
	f.Add(append(route, 20, 0, unix.RTA_MULTIPATH, 0, 16, 0, 0, 0, 2, 0, 0, 0, 8, 0, unix.RTA_GATEWAY, 0, 192, 0, 2, 1))
	f.Add(append(route, 5, 0, unix.RTA_VIA, 0, 10))
	f.Fuzz(func(t *testing.T, message []byte) {
		for _, hop := range nextHopsOf(message) {
			if !hop.Gateway.IsGlobalUnicast() || hop.Gateway.Is4In6() {
				t.Errorf("%s is no next hop that a pool could contain", hop.Gateway)
			}
		}
	})
}
