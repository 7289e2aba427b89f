package links

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
)

// configure replaces the interface's addresses and default route, and sends a notification.
func (k *fakeKernel) configure(gateway string, addresses ...string) {
	var r Dump
	for _, text := range addresses {
		ip, subnet, _ := net.ParseCIDR(text) // test inputs are valid
		r.Addresses = append(r.Addresses, netlink.Addr{LinkIndex: 1, IPNet: &net.IPNet{IP: ip, Mask: subnet.Mask}})
	}
	if gateway != "" {
		r.Routes = []netlink.Route{{LinkIndex: 1, Gw: net.ParseIP(gateway)}}
		r.NextHops = []NextHop{{Gateway: netip.MustParseAddr(gateway), LinkIndex: 1}}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.configured = r
	k.socket.messages <- nil
}

func (w *Watcher) hasAddresses(t *testing.T, want ...string) Link {
	t.Helper()
	table, err := w.Table()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(addrs(want...), table.Links[0].Addresses, compareNet); diff != "" {
		t.Error(diff)
	}
	return table.Links[0]
}

func TestAddressesAndRoutesThatAreBackWithinASecondChangeNothing(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, _ *Watcher, _ *logBuffer, notifications *atomic.Int64) {
		k.configure("192.0.2.1", "192.0.2.11/24", "2001:db8::11/64")
		time.Sleep(time.Second)
		before := notifications.Load()
		for range 5 { // longer than Grace in total
			k.configure("")
			time.Sleep(time.Second / 2)
			k.configure("", "2001:db8::11/64")
			time.Sleep(time.Second / 2)
			k.configure("192.0.2.1", "192.0.2.11/24", "2001:db8::11/64")
			time.Sleep(2 * minReadInterval)
		}
		time.Sleep(time.Minute)
		if changes := notifications.Load() - before; changes > 0 {
			t.Errorf("the table has changed %d times", changes)
		}
	})
}

func TestNewAddressCountsAtOnceAndRemovedOneAfterGrace(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, _ *logBuffer, _ *atomic.Int64) {
		k.configure("192.0.2.1", "192.0.2.11/24")
		time.Sleep(time.Second)
		k.configure("", "198.51.100.11/24")
		time.Sleep(2 * debounceDelay)
		l.hasAddresses(t, "192.0.2.11", "198.51.100.11")

		time.Sleep(Grace + debounceDelay)
		link := l.hasAddresses(t, "198.51.100.11")
		if table, _ := l.Table(); link.Default || len(table.NextHops) > 0 {
			t.Errorf("the default route is still there: %+v", table)
		}
	})
}

func TestUnpluggedInterfaceIsDownAtOnceAndKeepsItsAddresses(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, _ *logBuffer, _ *atomic.Int64) {
		k.configure("192.0.2.1", "192.0.2.11/24")
		time.Sleep(time.Second)
		k.configure("")
		time.Sleep(2 * minReadInterval)
		k.carrier(false)
		time.Sleep(2 * debounceDelay)
		if link := l.hasAddresses(t, "192.0.2.11"); link.HasCarrier() || !link.Default {
			t.Errorf("the link is %+v", link)
		}
		readings := k.count(&k.readings)
		time.Sleep(time.Hour)
		if more := k.count(&k.readings) - readings; more > 0 {
			t.Errorf("%d dumps at rest", more)
		}

		k.carrier(true)
		time.Sleep(graceAfterCarrier - time.Millisecond)
		l.hasAddresses(t, "192.0.2.11")
		time.Sleep(2 * minReadInterval)
		l.hasAddresses(t)
	})
}

// The test removes the addresses as systemd-networkd does, and the kernel removes the routes.
func TestUnpluggedInterfaceOfTheKernelIsRememberedUntilItIsSetDown(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.address("eth0", "192.0.2.11/24")
	index := k.link("eth0").Attrs().Index
	k.must(netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 0, 2, 1)}))
	k.must(netlink.RouteAdd(&netlink.Route{Dst: ipNet("10.1.0.0/16"), MultiPath: []*netlink.NexthopInfo{
		{LinkIndex: index, Gw: net.IPv4(192, 0, 2, 2)}, {LinkIndex: index, Gw: net.IPv4(192, 0, 2, 3)},
	}}))
	nextHops := func(want string) func() string {
		return func() string {
			table, err := k.links.Table()
			if err != nil {
				return err.Error()
			}
			return cmp.Diff(want, fmt.Sprint(table.NextHops))
		}
	}
	const all = "[192.0.2.1 192.0.2.2 192.0.2.3]"
	eventually(t, "the next hops", nextHops(all))

	k.must(netlink.LinkSetDown(k.link("far0")))
	k.shows("eth0", "down 192.0.2.0/24 default metric 0") // the Watcher can remember only an address that it has read
	address, err := netlink.ParseAddr("192.0.2.11/24")
	k.must(err)
	k.must(netlink.AddrDel(k.link("eth0"), address))
	time.Sleep(Grace + time.Second)
	k.shows("eth0", "down 192.0.2.0/24 default metric 0")
	eventually(t, "the next hops", nextHops(all))

	k.must(netlink.LinkSetDown(k.link("eth0")))
	k.shows("eth0", "down")
	eventually(t, "the next hops", nextHops("[]"))
}
