package frrhost_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrhost"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// multiSessionRouter configures a router that has several kinds of sessions with one node.
const multiSessionRouter = `
router bgp 4200000001
 bgp router-id 10.0.0.1
 no bgp ebgp-requires-policy
 no bgp network import-check
 neighbor 192.0.2.11 remote-as 64500
 neighbor 192.0.2.11 password s3cret
 neighbor 192.0.2.11 timers connect 1
 neighbor eth1 interface v6only remote-as external
 neighbor 192.0.2.12 remote-as 4200000005
 neighbor 192.0.2.12 ebgp-multihop 2
 neighbor 192.0.2.12 update-source 198.51.100.1
 neighbor 192.0.2.12 passive
 neighbor 192.0.2.13 remote-as 64999
 neighbor 192.0.2.13 local-as 64500 no-prepend replace-as
 neighbor 192.0.2.13 passive
 address-family ipv4 unicast
  network 198.18.99.0/24
  neighbor eth1 activate
 exit-address-family
 address-family ipv6 unicast
  network 2001:db8:99::/64
  neighbor eth1 activate
  neighbor 192.0.2.12 activate
 exit-address-family
`

// linkLocalRouter configures a second router, which peers with the node's link-local address.
const linkLocalRouter = `
router id 10.0.0.2;
protocol device {}
protocol bgp node {
  local fe80::1%eth2 as 64501;
  neighbor fe80::11%eth2 as 64500;
  connect retry time 1;
  error wait time 1, 2;
  ipv4 { import all; export none; extended next hop; };
  ipv6 { import all; export none; };
}
`

// peersOfEachKind returns one peer for each kind of session with the two test routers. The
// configuration's global AS number is 64500.
func peersOfEachKind() []config.Peer {
	common := config.Peer{
		Port: 179, LocalASN: 64500, ASN: 4200000001, Multihop: 1, HoldTime: 90 * time.Second, KeepaliveTime: 30 * time.Second,
		ConnectTime: time.Second, Families: []config.Family{config.IPv4, config.IPv6}, RouterID: netip.MustParseAddr("10.0.0.99"),
	}
	passive, link, unnumbered, far, ours, away := common, common, common, common, common, common
	passive.Name, passive.Address, passive.Passive = "passive", netip.MustParseAddr("192.0.2.1"), true
	passive.PasswordSecret, passive.KeepaliveTime, passive.Families = "tor", time.Second, passive.Families[:1]
	link.Name, link.Address, link.ASN = "link", netip.MustParseAddr("fe80::1%eth2"), 64501
	unnumbered.Name, unnumbered.Interface, unnumbered.ASN, unnumbered.Kind = "unnumbered", "eth1", 0, config.External
	far.Name, far.Address, far.Multihop = "far", netip.MustParseAddr("198.51.100.1"), 2
	far.SourceAddress, far.LocalASN = netip.MustParseAddr("192.0.2.12"), 4200000005
	ours.Name, ours.Address, ours.SourceAddress = "ours", netip.MustParseAddr("192.0.2.4"), netip.MustParseAddr("192.0.2.13")
	ours.ASN, ours.Kind, ours.LocalASN = 0, config.External, 64999
	away.Name, away.Address, away.Port, away.ConnectTime = "away", netip.MustParseAddr("192.0.2.3"), 1179, 2*time.Second
	return []config.Peer{passive, link, unnumbered, far, ours, away}
}

// path is one BGP path in FRR's JSON output.
type path struct {
	AS struct {
		Path string `json:"string"`
	} `json:"aspath"`
	Community struct {
		Words string `json:"string"`
	}
	Peer     struct{ PeerID, Interface string }
	Nexthops []struct{ IP netip.Addr }
	Stale    bool
}

// vtyshJSON runs a vtysh command, and decodes its JSON output.
func vtyshJSON[T any](h *host, command string) (out T) {
	h.t.Helper()
	text := h.vtysh(command)
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		h.t.Fatalf("%v in %s", err, text)
	}
	return out
}

// waitPaths waits until the router has a path for prefix from each neighbour in want, with the
// given AS path and next hop. An empty next hop stands for any link-local address.
func (h *host) waitPaths(prefix string, want map[string][2]string) {
	h.t.Helper()
	family := map[bool]string{false: "ipv4", true: "ipv6"}[strings.Contains(prefix, ":")]
	h.eventually(func() error {
		got := vtyshJSON[struct{ Paths []path }](h, "show bgp "+family+" unicast "+prefix+" json").Paths
		for _, p := range got {
			from := cmp.Or(p.Peer.Interface, p.Peer.PeerID)
			advertised, known := want[from]
			if hop := p.Nexthops[0].IP; !known || p.AS.Path != advertised[0] || hop.String() != advertised[1] && (advertised[1] != "" || !hop.IsLinkLocalUnicast()) {
				return fmt.Errorf("%s from %s by %q over %s, want %q", prefix, from, p.AS.Path, hop, advertised)
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("%s: %d paths, want %d: %+v", prefix, len(got), len(want), got)
		}
		return nil
	})
}

// side is FRR's state of one BGP session.
type side struct {
	State       string `json:"bgpState"`
	Port        int    `json:"portForeign"`
	LocalPort   int    `json:"portLocal"`
	RouterID    string `json:"remoteRouterId"`
	Connections int    `json:"connectionsEstablished"`
	Hold        int    `json:"bgpTimerHoldTimeMsecs"`
	Messages    struct {
		Keepalives int `json:"keepalivesRecv"`
	} `json:"messageStats"`
	Restart struct {
		KeepsTheDead bool `json:"nBit"` // RFC 8538
	} `json:"gracefulRestartInfo"`
}

func (h *host) side(neighbour string) side {
	h.t.Helper()
	return vtyshJSON[map[string]side](h, "show bgp neighbors "+neighbour+" json")[neighbour]
}

// countAttempts begins to count the IPv4 attempts to connect to a TCP port of the host.
func (h *host) countAttempts(port int) {
	h.t.Helper()
	wire.Need(h.t, "nft")
	h.inside("nft", fmt.Sprintf(
		"add table ip attempts; add chain ip attempts in { type filter hook input priority 0; }; add rule ip attempts in tcp dport %d tcp flags syn counter", port))
}

// attempts returns the number of connection attempts since countAttempts.
func (h *host) attempts() int {
	h.t.Helper()
	out := h.inside("nft", "list", "table", "ip", "attempts")
	n, err := strconv.Atoi(regexp.MustCompile(`packets (\d+)`).FindStringSubmatch(out)[1])
	if err != nil {
		h.t.Fatal(err)
	}
	return n
}

// Covers each FRR feature in the table of docs/reference/bgp-backends.md that no other test checks
// against a real router.
func TestRealFRRSupportsEveryKindOfSession(t *testing.T) {
	t.Parallel()
	node, router, neighbour := newHost(t, "n"), newHost(t, "r"), newHost(t, "l")
	wire.Need(t, "setpriv")
	cable(node, router, "eth0", "192.0.2.", "2001:db8::")
	cable(node, neighbour, "eth2", "198.18.2.", "2001:db8:2::")
	node.must("ip", "-n", node.ns, "link", "add", "eth1", "type", "veth", "peer", "name", "eth1", "netns", router.ns)
	for h, more := range map[*host][]string{
		node:      {"192.0.2.12/24 dev eth0", "192.0.2.13/24 dev eth0", "fe80::11/64 dev eth2 nodad"},
		router:    {"192.0.2.3/24 dev eth0", "192.0.2.4/24 dev eth0", "198.51.100.1/32 dev lo", "2001:db8:100::1/128 dev lo"},
		neighbour: {"fe80::1/64 dev eth2 nodad"},
	} {
		for _, a := range more {
			h.must(append([]string{"ip", "-n", h.ns, "address", "add"}, strings.Fields(a)...)...)
		}
	}
	node.must("ip", "-n", node.ns, "link", "set", "eth1", "up")
	router.must("ip", "-n", router.ns, "link", "set", "eth1", "up")
	node.must("ip", "-n", node.ns, "route", "add", "default", "via", "192.0.2.1")
	router.countAttempts(1179)
	router.frr(multiSessionRouter)
	birdc := neighbour.bird(linkLocalRouter)
	dirs := node.volumes("run", "share")
	node.sidecar(dirs...)
	node.dir = dirs[0] // where vtysh finds the sidecar's daemons

	var secret atomic.Value
	secret.Store(password)
	s := frrhost.New(frrhost.Options{
		Node: "n1", Dir: dirs[1], LinkAddresses: node.linkAddresses, Log: slog.New(slog.DiscardHandler),
		Password: func(context.Context, string) (string, error) { return secret.Load().(string), nil },
	})
	t.Cleanup(s.Close)
	var want []plan.Peering
	for _, p := range peersOfEachKind() {
		want = append(want, plan.Peering{Backend: config.FRR, ASN: 64500, Peer: p, Routes: routes("203.0.113.0/24", "2001:db8:1::/64"), Pause: time.Second})
	}
	s.Set(want)
	router.waitPaths("203.0.113.0/24", map[string][2]string{
		"192.0.2.11": {"64500", "192.0.2.11"},
		"192.0.2.12": {"4200000005", "192.0.2.12"},
		"eth1":       {"64500", ""}, // an IPv6 next hop (RFC 8950)
	})
	router.waitPaths("2001:db8:1::/64", map[string][2]string{"192.0.2.12": {"4200000005", "2001:db8::11"}, "eth1": {"64500", ""}})
	neighbour.eventually(func() error {
		got := birdc("show", "route", "all")
		for _, w := range []string{"203.0.113.0/24", "2001:db8:1::/64", "from fe80::11", "via 2001:db8:2::11 on eth2", "BGP.as_path: 64500"} {
			if !strings.Contains(got, w) {
				return fmt.Errorf("no %q in %s", w, got)
			}
		}
		return nil
	})

	t.Run("TheRouterHasOpenedThePassiveOne", func(t *testing.T) {
		got := router.side("192.0.2.11")
		if got.State != "Established" || got.Port != 179 || got.RouterID != "10.0.0.99" || got.Hold != 90_000 {
			t.Errorf("the router has %+v", got)
		}
		was := got.Messages.Keepalives
		router.eventually(func() error {
			if n := router.side("192.0.2.11").Messages.Keepalives - was; n < 4 {
				return fmt.Errorf("%d signs of life", n)
			}
			return nil
		})
	})

	t.Run("AttemptsComeAtTheConnectTime", func(t *testing.T) {
		was, began := router.attempts(), time.Now()
		router.eventually(func() error {
			if n := router.attempts() - was; n < 4 {
				return fmt.Errorf("%d attempts", n)
			}
			return nil
		})
		if took := time.Since(began); took > 90*time.Second { // FRR's default of 120 s would allow only one
			t.Errorf("four attempts took %s", took)
		}
	})

	t.Run("RoutesThatRoutersOfferAreDropped", func(t *testing.T) {
		type summary struct {
			Peers map[string]struct{ PfxRcd, PfxSnt int }
		}
		for _, family := range []string{"ipv4", "ipv6"} {
			router.eventually(func() error {
				of := vtyshJSON[summary](router, "show bgp "+family+" unicast summary json").Peers["192.0.2.12"]
				if of.PfxSnt == 0 || of.PfxRcd != 1 {
					return fmt.Errorf("%s: the router has offered %d, and has %d", family, of.PfxSnt, of.PfxRcd)
				}
				return nil
			})
		}
		if got := node.table(); len(got) != 2 {
			t.Errorf("the node's FRR has %v", got)
		}
		if node.reaches("198.18.99.0/24") {
			t.Error("the node uses a route of a router")
		}
	})

	t.Run("AnExternalRouterInFRRsOwnASIsNamed", func(t *testing.T) {
		node.eventually(func() error {
			if x := session(s, "ours"); x.State != bgp.Idle || !strings.Contains(x.Why, "set asn to that number") {
				return fmt.Errorf("%s %q", x.State, x.Why)
			}
			return nil
		})
	})

	t.Run("APasswordIsChangedWithoutAResetOfOthers", func(t *testing.T) {
		times := map[string]uint64{}
		for _, x := range s.Sessions() {
			times[x.Peer] = x.TimesEstablished
		}
		secret.Store("n3w")
		router.vtysh("configure terminal", "router bgp 4200000001", "neighbor 192.0.2.11 password n3w")
		node.eventually(func() error { // within the 30 s in which Secrets are read again
			for _, peer := range []string{"passive", "link", "unnumbered", "far"} {
				if x := session(s, peer); x.State != bgp.Established || (x.TimesEstablished == times[peer]) == (peer == "passive") {
					return fmt.Errorf("%s: %s %q, come up %d times, was %d", peer, x.State, x.Why, x.TimesEstablished, times[peer])
				}
			}
			return nil
		})
	})

	// FRR's own AS number changes. That would reset the session "far", although it uses another
	// local number.
	t.Run("AnotherNumberOfTheDocumentTakesLeaveOfTheOthers", func(t *testing.T) {
		next := slices.Clone(want[3:5])
		next[1].Peer.ASN, next[1].Peer.Kind = 64500, config.ByNumber // no longer the global AS number
		for i := range next {
			next[i].ASN, next[i].Pause = 64600, 15*time.Second // long enough to be seen
		}
		s.Set(next)
		router.eventually(func() error {
			got := vtyshJSON[struct{ Paths []path }](router, "show bgp ipv4 unicast 203.0.113.0/24 json").Paths
			if !slices.ContainsFunc(got, func(p path) bool {
				return p.Peer.PeerID == "192.0.2.12" && strings.Contains(p.Community.Words, "graceful-shutdown")
			}) {
				return fmt.Errorf("none is to be avoided of %+v", got)
			}
			return nil
		})
		router.waitPaths("203.0.113.0/24", map[string][2]string{"192.0.2.12": {"4200000005", "192.0.2.12"}, "192.0.2.13": {"64999", "192.0.2.13"}})
	})
}
