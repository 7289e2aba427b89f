package links

import (
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// interfaceNames lists the interfaces of a fakeHost by their indices.
var interfaceNames = []string{"", "eth0", "eth1", "wlan0", "kube-ipvs0"}

// fakeHost gives a History the dumps that a Watcher would read.
type fakeHost struct {
	t       *testing.T
	history History
	dump    Dump
	table   *Table
	now     time.Time
	due     time.Time
}

func newFakeHost(t *testing.T, interfaces string) *fakeHost {
	h := &fakeHost{t: t, now: time.Unix(0, 0)}
	h.has(interfaces)
	return h
}

// has replaces the kernel's state. Semicolons separate the interfaces, and each is a name with these
// words: "unplugged", "disabled", "flapped" for a carrier loss that only a notification shows, an
// address with its prefix length, "deprecated=" before such an address, "via=IP" for a default route,
// and "route=PREFIX" for an on-link route.
func (h *fakeHost) has(interfaces string) {
	h.dump = Dump{}
	dropped := map[int]bool{}
	for description := range strings.SplitSeq(interfaces, ";") {
		words := strings.Fields(description)
		index := slices.Index(interfaceNames, words[0])
		link := &netlink.Device{LinkAttrs: attrs(index, words[0])}
		h.dump.Links = append(h.dump.Links, link)
		for _, word := range words[1:] {
			switch word {
			case "unplugged":
				link.OperState = netlink.OperDown
			case "disabled":
				link.RawFlags &^= unix.IFF_UP
			case "flapped":
				dropped[index] = true
			default:
				h.configure(index, word)
			}
		}
	}
	h.table, h.due = h.history.Update(h.dump, dropped, h.now)
}

// configure adds an address or a route to the interface with the given index.
func (h *fakeHost) configure(index int, word string) {
	switch kind, value, _ := strings.Cut(word, "="); kind {
	case "via":
		gateway := netip.MustParseAddr(value)
		h.dump.Routes = append(h.dump.Routes, netlink.Route{LinkIndex: index, Family: familyOf(gateway), Gw: net.ParseIP(value)})
		h.dump.NextHops = append(h.dump.NextHops, NextHop{Gateway: gateway, LinkIndex: index})
	case "route":
		family := familyOf(netip.MustParsePrefix(value).Addr())
		h.dump.Routes = append(h.dump.Routes, netlink.Route{LinkIndex: index, Family: family, Dst: ipNet(value)})
	case "deprecated":
		h.configure(index, value)
		h.dump.Addresses[len(h.dump.Addresses)-1].Flags = unix.IFA_F_DEPRECATED
	default:
		h.dump.Addresses = append(h.dump.Addresses, netlink.Addr{LinkIndex: index, IPNet: netipx.PrefixIPNet(netip.MustParsePrefix(word))})
	}
}

// wait lets time pass. The History sees the dump again only when it has asked for that.
func (h *fakeHost) wait(d time.Duration) {
	end := h.now.Add(d)
	for !h.due.IsZero() && !h.due.After(end) {
		h.table, h.due = h.history.Update(h.dump, nil, h.due)
	}
	h.now = end
}

// shows checks the addresses and gateways in the Table, and the next hops with them.
func (h *fakeHost) shows(want string) {
	h.t.Helper()
	var all []string
	for _, l := range h.table.Links {
		words := []string{l.Name}
		for _, a := range l.Addresses {
			words = append(words, a.String())
		}
		if l.Default {
			words = append(words, fmt.Sprint("via=", l.Gateway))
		}
		all = append(all, strings.Join(words, " "))
	}
	if got := strings.Join(all, "; "); got != want {
		h.t.Errorf("at %s, the Table is %q, want %q", h.now.Sub(time.Unix(0, 0)), got, want)
	}
	for _, hop := range h.table.NextHops {
		if !strings.Contains(want, "via="+hop.String()) {
			h.t.Errorf("at %s, %s is still a next hop", h.now.Sub(time.Unix(0, 0)), hop)
		}
	}
}

// changesAfter checks that the Table shows before for exactly the duration d, and then after.
func (h *fakeHost) changesAfter(d time.Duration, before, after string) {
	h.t.Helper()
	h.wait(d - time.Millisecond)
	h.shows(before)
	h.wait(time.Millisecond)
	h.shows(after)
}

// announcesOn checks which interface the planner chooses for an IP by default.
func (h *fakeHost) announcesOn(address, want string) {
	h.t.Helper()
	var all []plan.Link
	for _, l := range h.table.Links {
		all = append(all, l.WithRoutes())
	}
	chosen := plan.FixedLinks(all, netip.MustParseAddr(address), config.Layer2{})
	if len(chosen) != 1 || chosen[0].Name != want {
		h.t.Errorf("%s is announced on %+v, want %s", address, chosen, want)
	}
}

const (
	configured = " 192.0.2.11/24 via=192.0.2.1"
	remembered = "eth0 192.0.2.11 via=192.0.2.1"
)

func TestHistoryGivesTheElectionTheSameTablesWhetherOrNotTheHostRemovesAddresses(t *testing.T) {
	const v4, v6 = " 192.0.2.12/24 198.51.100.11/24 via=192.0.2.1", " 2001:db8::11/128 route=2001:db8::/64"
	electionInputs := cmp.Options{
		cmpopts.IgnoreFields(Link{}, "Lapsed"), cmpopts.IgnoreFields(Table{}, "Subnets"), cmp.Exporter(func(reflect.Type) bool { return true }),
	}
	type step struct {
		words string // the state of eth0 on a host that removes addresses
		lasts time.Duration
	}
	for name, steps := range map[string][]step{
		"systemd-networkd":          {{"unplugged", time.Hour}, {v4, 2 * time.Second}},
		"NetworkManager":            {{"unplugged" + v4 + v6, 7 * time.Second}, {"unplugged", time.Hour}},
		"slow DHCP":                 {{"unplugged", time.Minute}, {"fe80::1/64 169.254.7.7/16", time.Second}, {v6, 8 * time.Second}},
		"the removal is read first": {{"", time.Second}, {"unplugged", time.Minute}},
		"the port bounces":          {{"unplugged", time.Minute}, {"", 9 * time.Second}, {"unplugged", time.Second}, {"", 9 * time.Second}},
		"no dump shows the loss":    {{"flapped", 9 * time.Second}},
		"the removal is read last":  {{"flapped" + v4 + v6, time.Second}, {"", 8 * time.Second}},
		"one subnet returns first":  {{"unplugged", time.Minute}, {"198.51.100.11/24", 9 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			removes, keeps := newFakeHost(t, "eth0"+v4+v6), newFakeHost(t, "eth0"+v4+v6)
			for _, s := range append(steps, step{v4 + v6, time.Minute}) {
				removes.has("eth0 " + s.words)
				carrier := slices.DeleteFunc(strings.Fields(s.words), func(w string) bool { return w != "unplugged" && w != "flapped" })
				keeps.has("eth0 " + strings.Join(carrier, " ") + v4 + v6)
				for _, d := range []time.Duration{0, s.lasts} {
					removes.wait(d)
					keeps.wait(d)
					if diff := cmp.Diff(keeps.table, removes.table, compareNet, electionInputs); diff != "" {
						t.Fatalf("%s after %q:\n%s", d, s.words, diff)
					}
				}
			}
		})
	}
}

func TestGraceIsShortAgainAfterAnOutage(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured)
	h.has("eth0 unplugged")
	h.has("eth0" + configured)
	h.wait(graceAfterCarrier)
	h.has("eth0")
	h.changesAfter(Grace, remembered, "eth0")
}

func TestGraceIsShortForAnInterfaceThatKeepsItsCarrier(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured+"; eth1 198.51.100.11/24")
	h.has("eth0; eth1 unplugged")
	h.changesAfter(Grace, remembered+"; eth1 198.51.100.11", "eth0; eth1 198.51.100.11")
}

func TestCableThatMovesToAnotherVLANKeepsTheOldSubnetOnlyForGrace(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured+" 2001:db8::11/64; eth1 203.0.113.11/24 via=203.0.113.1")
	const other = "; eth1 203.0.113.11/24 via=203.0.113.1"
	h.has("eth0 unplugged" + other)
	h.wait(time.Minute)
	h.has("eth0" + other)
	h.wait(3 * time.Second)
	h.has("eth0 198.51.100.11/24" + other)
	h.changesAfter(Grace,
		"eth0 192.0.2.11 198.51.100.11 2001:db8::11 via=192.0.2.1; eth1 203.0.113.11 via=203.0.113.1",
		"eth0 198.51.100.11 2001:db8::11; eth1 203.0.113.11 via=203.0.113.1")
	h.announcesOn("192.0.2.100", "eth1")
	h.announcesOn("198.51.100.100", "eth0")

	// The new subnet is no evidence about the other family.
	h.changesAfter(5*time.Second,
		"eth0 198.51.100.11 2001:db8::11; eth1 203.0.113.11 via=203.0.113.1",
		"eth0 198.51.100.11; eth1 203.0.113.11 via=203.0.113.1")
}

func TestSubnetThatIsAddedWithoutACarrierShortensOnlyTheNextGrace(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured)
	h.has("eth0 unplugged 198.51.100.11/24")
	h.wait(time.Minute)
	h.has("eth0 198.51.100.11/24")
	h.changesAfter(Grace, "eth0 192.0.2.11 198.51.100.11 via=192.0.2.1", "eth0 198.51.100.11")

	h.has("eth0 unplugged")
	h.has("eth0")
	h.changesAfter(graceAfterCarrier, "eth0 198.51.100.11", "eth0")
}

func TestNewAddressInTheOldSubnetDoesNotShortenTheGrace(t *testing.T) {
	h := newFakeHost(t, "eth0 2001:db8::11/128 route=2001:db8::/64")
	h.has("eth0 unplugged")
	h.has("eth0 2001:db8::12/128")
	h.changesAfter(graceAfterCarrier, "eth0 2001:db8::11 2001:db8::12", "eth0 2001:db8::12")
}

func TestHostThatMovesToWiFi(t *testing.T) {
	for name, c := range map[string]struct{ wifi, table, inSubnet string }{
		"in another subnet":  {"198.51.100.11/24 via=198.51.100.1", remembered + "; wlan0 198.51.100.11 via=198.51.100.1", "eth0"},
		"in the same subnet": {"192.0.2.12/24 via=192.0.2.1", remembered + "; wlan0 192.0.2.12 via=192.0.2.1", "wlan0"},
		"with its address":   {configured, "eth0; wlan0 192.0.2.11 via=192.0.2.1", "wlan0"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newFakeHost(t, "eth0"+configured+"; wlan0 unplugged")
			h.has("eth0 unplugged; wlan0 unplugged")
			h.wait(time.Minute)
			h.has("eth0 unplugged; wlan0 " + c.wifi)
			h.shows(c.table)
			h.announcesOn("192.0.2.100", c.inSubnet)
			h.announcesOn("203.0.113.100", "wlan0")
		})
	}
}

func TestCopyOfAnAddressIsNoMove(t *testing.T) {
	h := newFakeHost(t, "eth0 fe80::1/64"+configured+"; eth1 fe80::1/64; kube-ipvs0 192.0.2.11/32")
	h.has("eth0 unplugged; eth1 fe80::1/64; kube-ipvs0 192.0.2.11/32")
	h.wait(time.Minute)
	h.shows(remembered + "; eth1; kube-ipvs0 192.0.2.11")
}

func TestSingleIPOnAnotherInterfaceEndsOnlyThatAddress(t *testing.T) {
	h := newFakeHost(t, "eth0 10.0.0.1/32"+configured+"; eth1 10.0.0.1/32")
	h.has("eth0 unplugged; eth1 10.0.0.1/32")
	h.shows(remembered + "; eth1 10.0.0.1")

	// The connected route keeps the subnet of a main address.
	h = newFakeHost(t, "eth0 route=192.0.2.0/24"+configured+"; eth1 192.0.2.11/32 via=203.0.113.1")
	h.has("eth0 unplugged; eth1 192.0.2.11/32 via=203.0.113.1")
	h.shows("eth0 via=192.0.2.1; eth1 192.0.2.11 via=203.0.113.1")
	h.announcesOn("192.0.2.100", "eth0")
}

func TestAddressOnTwoConnectedInterfacesKeepsItsGrace(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured+"; eth1 192.0.2.11/24")
	h.has("eth0; eth1 192.0.2.11/24")
	h.changesAfter(Grace, remembered+"; eth1 192.0.2.11", "eth0; eth1 192.0.2.11")
}

func TestAddressIsLapsedOnlyAfterACarrierLoss(t *testing.T) {
	h := newFakeHost(t, "eth0"+configured)
	for _, step := range []struct{ kernel, lapsed string }{
		{"", "[]"}, // netplan apply
		{"unplugged" + configured, "[]"},
		{"unplugged", "[192.0.2.11]"},
		{"192.0.2.77/24", "[192.0.2.11]"},
		{"192.0.2.11/25", "[]"},
		{configured, "[]"},
	} {
		h.has("eth0 " + step.kernel)
		if got := fmt.Sprint(h.table.Links[0].Lapsed); got != step.lapsed {
			t.Errorf("after %q, the lapsed addresses are %s, want %s", step.kernel, got, step.lapsed)
		}
	}
}

func TestInterfaceThatIsSetDownOrDeletedIsForgotten(t *testing.T) {
	for name, gone := range map[string]string{"set down": "eth0 disabled; eth1", "deleted": "eth1"} {
		t.Run(name, func(t *testing.T) {
			h := newFakeHost(t, "eth0"+configured+"; eth1")
			h.has("eth0 unplugged; eth1")
			h.has(gone)
			h.has("eth0 unplugged; eth1")
			h.shows("eth0; eth1")
		})
	}
}

func TestRemovedMultipathRouteStaysOnlyOnTheUnpluggedInterface(t *testing.T) {
	h := newFakeHost(t, "eth0; eth1")
	h.dump.Routes = []netlink.Route{{MultiPath: []*netlink.NexthopInfo{{LinkIndex: 1}, {LinkIndex: 2}}}}
	h.history.Update(h.dump, nil, h.now)
	h.has("eth0 unplugged; eth1")
	h.wait(Grace)
	if eth0, eth1 := h.table.Links[0], h.table.Links[1]; !eth0.Default || eth1.Default {
		t.Errorf("the interfaces are %+v and %+v, want a default route only on the first", eth0, eth1)
	}
}
