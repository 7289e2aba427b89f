package links

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
)

// configure replaces the interface's addresses and default route, and sends a notification.
func (k *fakeKernel) configure(gateway string, addresses ...string) {
	var r reading
	for _, text := range addresses {
		ip, subnet, _ := net.ParseCIDR(text) // test inputs are valid
		r.addresses = append(r.addresses, netlink.Addr{LinkIndex: 1, IPNet: &net.IPNet{IP: ip, Mask: subnet.Mask}})
	}
	if gateway != "" {
		r.routes, r.nextHops = []netlink.Route{{LinkIndex: 1, Gw: net.ParseIP(gateway)}}, addrs(gateway)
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

func TestLostCarrierEndsTheGraceAtOnce(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, _ *logBuffer, _ *atomic.Int64) {
		k.configure("192.0.2.1", "192.0.2.11/24")
		time.Sleep(time.Second)
		k.configure("")
		time.Sleep(2 * minReadInterval)
		k.carrier(false)
		time.Sleep(2 * debounceDelay)
		if link := l.hasAddresses(t); link.Up || link.Default {
			t.Errorf("the link is %+v", link)
		}
	})
}
