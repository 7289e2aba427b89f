package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// peerOnSecondInterface gives n1 a session on eth1, which has no default route.
func peerOnSecondInterface(t *testing.T) *scenario {
	s := healthy(t)
	s.sideLink(plan.Link{Prefixes: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}}, debugapi.HostLink{ReversePath: 1})
	s.pages[0].Answering = nil
	s.pages[0].BGP = []debugapi.BGPSession{{
		Peer: "tor", Address: "198.51.100.1", Local: "198.51.100.11", State: "Established", Families: []config.Family{config.IPv4}, Wanted: 1,
	}}
	return s
}

func TestAsymmetricRoutingWithBGP(t *testing.T) {
	ends := func(local, router string) func(*scenario) {
		return func(s *scenario) { s.pages[0].BGP[0].Local, s.pages[0].BGP[0].Address = local, router }
	}
	const gateway = "advertisements: [{layer2: {interfaces: [eth1], gateways: [198.51.100.1]}}]\n"
	for _, tt := range []struct {
		name   string
		change func(*scenario)
		warns  bool
	}{
		{"the peer is on eth1", func(*scenario) {}, true},
		{"a multihop peer via eth1", ends("198.51.100.11", "10.255.0.1"), true},
		{"a source address on a loopback interface", ends("10.0.0.11", "198.51.100.1"), true},
		{"a link-local peer", ends("", "fe80::1%eth1"), true},
		{"an unnumbered session", ends("fe80::11", "eth1"), true},
		{"a gateway without the nftables rules", func(s *scenario) { s.configure(gateway) }, true},
		{"a gateway", func(s *scenario) { s.configure(gateway); s.enableNFTables() }, false},
		{"the peer is on eth0", ends("192.0.2.11", "192.0.2.1"), false},
		{"a multihop peer via eth0", ends("192.0.2.11", "10.255.0.1"), false},
		{"a daemon on the node", ends("127.0.0.1", "127.0.0.1"), false},
		{"both interfaces have a default route", func(s *scenario) { s.pages[0].World.Links[1].Default = true }, false},
		{"the node has no default route", func(s *scenario) { s.pages[0].World.Links[0].Default = false }, false},
		{"the peer gets no routes", func(s *scenario) { s.pages[0].BGP[0].Wanted = 0 }, false},
	} {
		s := peerOnSecondInterface(t)
		tt.change(s)
		c := find(replies(observed.New(s.read())), "replies")
		if warns := c.Verdict == finding.Warn && strings.Contains(c.Seen, "n1 (eth1)"); warns != tt.warns || !warns && c.Name != "" {
			t.Errorf("%s: %+v", tt.name, c)
		}
	}
}

func TestStrictReversePathFilterOnTheInterfaceOfAPeer(t *testing.T) {
	s := peerOnSecondInterface(t)
	if c := reversePath(observed.New(s.read())); c.Verdict != finding.Warn || !strings.Contains(c.Seen, "n1 (eth1)") {
		t.Errorf("with IPv4: %+v", c)
	}
	s.pages[0].BGP[0].Families = []config.Family{config.IPv6}
	if c := reversePath(observed.New(s.read())); c.Verdict != finding.OK {
		t.Errorf("with IPv6: %+v", c)
	}
}

// eth0 and eth1 are in one subnet. Only the interface that has the session's address receives the
// router's packets, whichever is listed first. Replies reach that router by either interface.
func TestSessionOfANodeWithTwoPortsInOneLAN(t *testing.T) {
	const ofEth0, ofEth1 = "192.0.2.11", "192.0.2.21"
	for local, warns := range map[string]bool{ofEth0: false, ofEth1: true} {
		for _, reversed := range []bool{false, true} {
			s := peerOnSecondInterface(t)
			p := &s.pages[0]
			p.BGP[0].Local, p.BGP[0].Address = local, "192.0.2.1"
			p.World.Links[1].Prefixes = p.World.Links[0].Prefixes
			p.Host = []debugapi.HostLink{
				{Name: "eth0", ReversePath: 1, Addresses: []netip.Addr{netip.MustParseAddr(ofEth0)}},
				{Name: "eth1", ReversePath: 1, Addresses: []netip.Addr{netip.MustParseAddr(ofEth1)}},
			}
			if reversed {
				slices.Reverse(p.World.Links)
			}
			obs := observed.New(s.read())
			if c := reversePath(obs); (c.Verdict == finding.Warn) != warns {
				t.Errorf("from %s, reversed %t: %+v", local, reversed, c)
			}
			if found := replies(obs); len(found) > 0 {
				t.Errorf("from %s, reversed %t: %+v", local, reversed, found)
			}
		}
	}
}
