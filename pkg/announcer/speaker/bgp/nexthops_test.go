package bgp

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// addressesOf parses a list such as "192.0.2.11/24 2001:db8::11/64,temporary".
func addressesOf(list string) []address {
	flags := map[string]uint8{
		"temporary": unix.IFA_F_TEMPORARY, "secondary": unix.IFA_F_SECONDARY, "deprecated": unix.IFA_F_DEPRECATED,
		"tentative": unix.IFA_F_TENTATIVE, "duplicate": unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED,
	}
	var out []address
	for text := range strings.FieldsSeq(list) {
		prefix, flag, _ := strings.Cut(text, ",")
		out = append(out, address{Prefix: netip.MustParsePrefix(prefix), flags: flags[flag]})
	}
	return out
}

func TestChoiceOfNextHops(t *testing.T) {
	const node, router = "192.0.2.11", "192.0.2.1"
	for name, tt := range map[string]struct{ local, router, before, addresses, want string }{
		"the source, and the first of the other family": {node, router, "", "192.0.2.10/24 192.0.2.11/24 fd00::2/64 fd00::1/64", node + " fd00::2"},
		"the source stays although it is gone":          {node, router, "192.0.2.11/24", "192.0.2.10/24", node},

		"stable first":               {node, router, "", "fd00::1/64,temporary fd00::2/64,deprecated fd00::3/64,tentative fd00::4/64", node + " fd00::4"},
		"tentative before temporary": {node, router, "", "fd00::1/64,temporary fd00::2/64,tentative", node + " fd00::2"},
		"temporary before nothing":   {node, router, "", "fd00::1/64,temporary", node + " fd00::1"},
		"secondary is not temporary": {"fd00::1", "fd00::9", "", "192.0.2.10/24,deprecated 192.0.2.11/24,secondary", node + " fd00::1"},

		"a better address changes nothing": {node, router, "fd00::1/64", "fd00::2/64 fd00::1/64,deprecated", node + " fd00::1"},
		"gone without a replacement":       {node, router, "fd00::1/64", "192.0.2.11/24", node + " fd00::1"},
		"gone with a replacement":          {node, router, "fd00::1/64", "fd00::2/64", node + " fd00::2"},
		"in use by another host":           {node, router, "fd00::1/64,tentative", "fd00::1/64,duplicate fd00::2/64", node + " fd00::2"},

		"link-local for a neighbour":         {node, router, "192.0.2.11/24 fe80::1/64", "192.0.2.11/24 fe80::2/64", node + " fe80::2"},
		"no link-local for a distant router": {node, "10.0.0.1", "", "192.0.2.11/24 fe80::1/64", node},

		// Any other router would send the traffic to itself.
		"loopback over IPv4":            {"127.0.0.1", "127.0.0.1", "", "127.0.0.1/8 ::1/128", "127.0.0.1 ::1"},
		"loopback over IPv6":            {"::1", "::1", "", "127.0.0.1/8 ::1/128", "127.0.0.1 ::1"},
		"loopback from another source":  {node, "127.0.0.1", "", "192.0.2.11/24", node + " ::1"},
		"no loopback for other routers": {node, router, "", "127.0.0.1/8 192.0.2.11/32 ::1/128", node},
	} {
		local, router := netip.MustParseAddr(tt.local), netip.MustParseAddr(tt.router)
		h := NextHops{}.updated(local, router, addressesOf(tt.before)).updated(local, router, addressesOf(tt.addresses))
		var got []string
		for _, a := range []netip.Addr{h.IPv4, h.IPv6, h.LinkLocal} {
			if a.IsValid() {
				got = append(got, a.String())
			}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

// connFromNode is a connection that has only a local address.
type connFromNode struct{ net.Conn }

func (connFromNode) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 11)} }

func TestNextHopsFollowOnlyALastingChange(t *testing.T) {
	const both, other, fails = "fd00::2/64 fd00::1/64", "fd00::2/64", "error"
	for name, tt := range map[string]struct {
		reads   []string // the last one repeats
		changes int
	}{
		"removed":             {[]string{other}, 1},
		"added again later":   {[]string{other, other, other, both}, 1},
		"netplan apply twice": {[]string{other, other, both, "", other, other, both}, 0},
		"failing reads":       {[]string{other, fails}, 0},
		"after a failed read": {[]string{fails, other}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			hops := NextHops{IPv4: netip.MustParseAddr("192.0.2.11"), IPv6: netip.MustParseAddr("fd00::1")}
			p := newPeer(Options{Log: slog.New(slog.DiscardHandler)}, plan.Peering{}, false)
			s := newSession(p, Transport{Conn: connFromNode{}, NextHops: hops})
			s.nextHops = make(chan NextHops, 100)
			time.AfterFunc(time.Minute, func() { close(s.ended) })
			count := 0
			s.watchNextHops(func() ([]address, error) {
				list := tt.reads[min(count, len(tt.reads)-1)]
				count++
				if list == fails {
					return nil, unix.ENOBUFS
				}
				return addressesOf(list), nil
			})
			if len(s.nextHops) != tt.changes {
				t.Errorf("%s: %d changes, want %d", name, len(s.nextHops), tt.changes)
			}
		})
	}
}
