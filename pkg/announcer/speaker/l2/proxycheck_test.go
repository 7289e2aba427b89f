package l2

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

var (
	control   = addr("192.0.2.20")
	poolRange = netipx.MustParseIPRange("192.0.2.1-192.0.2.254")
)

// checkProxies makes every foreign host a presumed proxy, with one control address.
func (b *bench) checkProxies() {
	b.proxy.Store(true)
	must(b.t, b.s.inLoop(b.t.Context(), func() {
		b.s.proxyControls = func(netip.Addr, string) ProxyControls {
			return ProxyControls{Addresses: []netip.Addr{control}, Range: poolRange}
		}
	}))
}

// respondToProbes responds for a time with the MAC that responder returns, unless that is zero.
// It returns the number of probes for the control address.
func (b *bench) respondToProbes(d time.Duration, responder func(netip.Addr) mac) (controlProbes int) {
	for end := time.Now().Add(d); time.Now().Before(end); b.after(10 * time.Millisecond) {
		for _, f := range b.net.take(1) {
			p := mustARP(b.t, f.frame)
			if form(p) != "probe" {
				continue
			}
			if p.targetIP == control {
				controlProbes++
			}
			if by := responder(p.targetIP); by != (mac{}) {
				b.net.deliver(1, p.answer(by).appendTo(nil))
			}
		}
	}
	return controlProbes
}

func respondsForAll(netip.Addr) mac { return foreignMAC }

// controlAt returns a responder that has the control address at one MAC, and all others at
// foreignMAC.
func controlAt(by mac) func(netip.Addr) mac {
	return func(a netip.Addr) mac {
		if a == control {
			return by
		}
		return foreignMAC
	}
}

func TestProxyCheckOutlastsLostResponses(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		b.respondToProbes(700*time.Millisecond, controlAt(mac{}))
		if len(b.s.Answering()) > 0 || len(b.s.Conflicts()) > 0 {
			t.Errorf("during the check: answering %v, conflicts %v", b.s.Answering(), b.s.Conflicts())
		}
		b.respondToProbes(600*time.Millisecond, respondsForAll)
		if !b.answers(1, vip) {
			t.Error("the address is not announced")
		}
	})
}

func TestProxyCheckIgnoresOtherHosts(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		b.respondToProbes(2*time.Second, controlAt(clientMAC))
		if got := b.s.Conflicts(); len(got) != 1 || !got[0].Spared {
			t.Errorf("conflicts %+v, want one that withholds the address", got)
		}
	})
}

func TestProxyCheckIsRepeatedWhileTheAddressIsWithheld(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		b.respondToProbes(3*time.Minute, controlAt(mac{}))
		if b.answers(1, vip) {
			t.Fatal("the address was taken from its host")
		}
		b.respondToProbes(time.Minute+time.Second, respondsForAll)
		if !b.answers(1, vip) {
			t.Error("the address is still withheld from a proxy")
		}
	})
}

func TestProxyCheckIsSharedByTheAddressesOfARange(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		var want []plan.Announcement
		for a := addr("192.0.2.100"); len(want) < 50; a = a.Next() {
			want = append(want, marked(a))
		}
		b.set(want...)
		if probes := b.respondToProbes(time.Second, respondsForAll); probes != 1 || len(b.s.Answering()) != len(want) {
			t.Errorf("%d addresses are announced after %d control probes, want %d after 1", len(b.s.Answering()), probes, len(want))
		}
		if n := b.net.sockets(1); n != 1 {
			t.Errorf("%d sockets are open, want 1", n)
		}
	})
}

func TestProxyCheckThatFailsDecidesNothing(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		b.net.change(1, func(l *fakeLink) { l.openErr = errors.New("too many open files") })
		b.respondToProbes(5*time.Second, respondsForAll)
		if b.answers(1, vip) || len(b.s.Conflicts()) > 0 || !strings.Contains(b.log.String(), "too many open files") {
			t.Errorf("conflicts %+v, log %s", b.s.Conflicts(), b.log)
		}
		b.net.change(1, func(l *fakeLink) { l.openErr = nil })
		b.respondToProbes(proxyResultTTL, respondsForAll)
		if !b.answers(1, vip) {
			t.Error("the check is not repeated")
		}
	})
}

// If only the proxy's conflict were reported, the controller would conclude that the address is
// announced.
func TestMachineBehindAProxyKeepsItsAddress(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		for range 20 {
			b.net.deliver(1, announcementOf(vip, clientMAC, gratuitousReply))
			b.respondToProbes(100*time.Millisecond, respondsForAll)
			if got := b.s.Conflicts(); len(got) == 1 && !got[0].Spared {
				t.Fatalf("conflicts %+v", got)
			}
		}
		if b.answers(1, vip) {
			t.Error("the address was taken from its host")
		}
	})
}

func TestProxyChecksAreBounded(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.checkProxies()
		b.set(marked(vip))
		for i := range byte(100) {
			b.net.deliver(1, announcementOf(vip, mac{6, 0, 0, 0, 0, i}, gratuitousReply))
		}
		b.after(0)
		if n := b.net.sockets(1); n != 1+maxRunningProxyChecks {
			t.Errorf("%d sockets are open, want %d", n, 1+maxRunningProxyChecks)
		}
	})
}

// Linux is the other host, and the address is outside the node's subnets.
func TestProxyCheckOnTheWire(t *testing.T) {
	eachFamily(t, func(t *testing.T, f family) {
		sw, node, other := newLAN(t), newHost(t, "node"), newHost(t, "other")
		sw.plug(node, "eth0")
		sw.plug(other, "eth0")
		owned := f.offSubnet
		proxied := owned.Next()
		controls := map[netip.Addr]netip.Addr{owned: owned.Prev(), proxied: proxied.Next()}
		other.Address("eth0", owned.String()+f.bits)
		if owned.Is4() { // Linux's own proxy ARP ignores probes, so these are local addresses
			other.Address("lo", proxied.String()+"/32")
			other.Address("lo", controls[proxied].String()+"/32")
		} else {
			other.Sysctl("net/ipv6/conf/all/forwarding", "1")
			other.Sysctl("net/ipv6/conf/eth0/proxy_ndp", "1")
			other.Sysctl("net/ipv6/neigh/eth0/proxy_delay", "0")
			other.Must(other.Net.NeighAdd(&netlink.Neigh{
				LinkIndex: other.Link("eth0").Attrs().Index, Family: f.number, Flags: netlink.NTF_PROXY, IP: proxied.AsSlice(),
			}))
		}

		s := New(Options{Sockets: node, ProxyControls: func(a netip.Addr, _ string) ProxyControls {
			return ProxyControls{Addresses: []netip.Addr{controls[a]}, Range: netipx.IPRangeFrom(a, a)}
		}})
		defer s.Close()
		want := []plan.Announcement{marked(owned), marked(proxied)}
		for i := range want {
			want[i].Links = []plan.Link{node.link("eth0")}
		}
		set(t, s, want...)
		eventually(t, "two conflicts", func() bool { return len(s.Conflicts()) == 2 })
		if got := s.Conflicts(); !got[0].Spared || got[1].Spared {
			t.Errorf("conflicts %+v, want only %s withheld", got, owned)
		}
		if got := s.Answering(); len(got) != 1 || got[0].Address != proxied {
			t.Errorf("answering %+v, want only %s", got, proxied)
		}
	})
}
