package frrhost_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func (h *host) linkAddresses() ([][]netip.Prefix, error) {
	out, err := h.command("ip", "-brief", "address").Output()
	return parseLinks(string(out)), err
}

// parseLinks parses the addresses of one interface from each line.
func parseLinks(text string) (links [][]netip.Prefix) {
	for line := range strings.Lines(text) {
		var link []netip.Prefix
		for _, word := range strings.Fields(line) {
			if p, err := netip.ParsePrefix(word); err == nil {
				link = append(link, p)
			}
		}
		links = append(links, link)
	}
	return links
}

// bothFamilies returns a peering with 192.0.2.1 that has a route of each family.
func bothFamilies() []plan.Peering {
	p, _ := peers()
	p.BFD, p.PasswordSecret = nil, ""
	return []plan.Peering{{Backend: config.FRR, ASN: 64500, Peer: p, Routes: routes("203.0.113.1/32", "2001:db8:1::/64")}}
}

func TestRealFRRHasASessionOnALinkWithoutIPv6(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		node, router := newHost(t, "n"), newHost(t, "r")
		node.library = library
		cable(node, router, "eth0", "192.0.2.", "2001:db8::")
		node.inside("ip", "link", "set", "eth0", "addrgenmode", "none")
		node.inside("ip", "-6", "address", "flush", "dev", "eth0")
		router.frr(`router bgp 64501
 no bgp ebgp-requires-policy
 neighbor 192.0.2.11 remote-as 64500
 address-family ipv6 unicast
  neighbor 192.0.2.11 activate
`)
		node.frr("")
		node.reloader()
		s, _ := node.speaker()
		s.Set(bothFamilies())
		node.waitPeer(s, "tor", 1)
		if why := session(s, "tor").OmittedFamilies[config.IPv6]; why != bgp.NoNextHop {
			t.Errorf("IPv6 is left out because %q", why)
		}
		node.inside("ip", "address", "add", "fe80::11/64", "dev", "eth0", "nodad")
		node.inside("ip", "address", "add", "2001:db8::11/64", "dev", "eth0", "nodad")
		node.waitPeer(s, "tor", 2)
	})
}

func TestIPv6IsLeftOutOnlyWhereTheLinkHasNone(t *testing.T) {
	for _, tt := range []struct {
		name, source, links string
		ipv6                bool
	}{
		{"only another link has it", "", "192.0.2.11/24\n10.0.0.1/8 2001:db8::11/64", false},
		{"a link-local address", "", "192.0.2.11/24 fe80::11/64", true},
		{"the source's link has it", "10.0.0.1", "192.0.2.11/24\n10.0.0.1/32 2001:db8::11/128", true},
		{"multihop without it", "", "127.0.0.1/8 ::1/128\n10.0.0.1/8\nfe80::1/64", false},
		{"multihop with it on some link", "", "10.0.0.1/8\n172.16.0.1/16 2001:db8::11/64", true},
		{"no link is known", "", "", true},
	} {
		bubble(t, func(t *testing.T, d *shared) {
			d.links = parseLinks(tt.links)
			want := bothFamilies()
			want[0].Peer.SourceAddress, _ = netip.ParseAddr(tt.source)
			d.speaker(given).Set(want)
			pass(time.Second)
			if text := d.conf(); strings.Contains(text, "address-family ipv6") != tt.ipv6 || !strings.Contains(text, "203.0.113.1/32") {
				t.Errorf("%s:\n%s", tt.name, text)
			}
		})
	}
}
