package frrhost_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// lan is a router, a node and a bystander in one segment. The node and the router also share the
// unnumbered interface eth1.
type lan struct{ router, node, bystander *host }

// newLAN returns a lan whose node has default routes via the router, and serves serviceIP. The
// router runs FRR 8.4, has loopback addresses, and sends no router advertisements to the segment.
func newLAN(t *testing.T, library string) lan {
	t.Helper()
	wire.Need(t, "nft", filepath.Join(wire.FRRDir, "bgpd"))
	l := lan{newHost(t, "r"), newHost(t, "n"), newHost(t, "b")}
	l.router.library, l.node.library = wire.FRRDir, library
	for _, h := range []*host{l.router, l.node, l.bystander} {
		h.sh(`cd /proc/sys/net; for links in all default; do
			echo 0 | tee ipv6/conf/$links/accept_dad ipv4/conf/$links/rp_filter ipv4/conf/$links/send_redirects; done`)
	}
	const forward = "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding\n"
	l.router.sh(forward + fmt.Sprintf(`ip link add eth0 up type bridge mcast_snooping 0
		ip link add node up master eth0 type veth peer name eth0 netns %[1]s
		ip link add bystander up master eth0 type veth peer name eth0 netns %[2]s
		ip link add eth1 up type veth peer name eth1 netns %[1]s
		for a in 192.0.2.1/24 2001:db8::1/64 fe80::1/64; do ip address add $a dev eth0; done
		for a in 10.255.0.1 2001:db8:ff::1; do ip address add $a dev lo; done
		nft 'add table ip6 quiet; add chain ip6 quiet out { type filter hook output priority 0; }
			add rule ip6 quiet out oifname eth0 icmpv6 type nd-router-advert drop'`, l.node.ns, l.bystander.ns))
	l.node.sh(forward + `ip link set eth0 addrgenmode none up; ip link set eth1 up
		for a in 192.0.2.11/24 2001:db8::11/64 fe80::11/64; do ip address add $a dev eth0; done
		ip address add ` + serviceIP + ` dev lo
		ip route add default via 192.0.2.1; ip route add default via 2001:db8::1
		ip route add blackhole 10.244.1.0/24 proto bird`)
	l.bystander.sh(`ip link set eth0 up; ip address add 192.0.2.21/24 dev eth0; ip route add default via 192.0.2.1`)
	l.node.start(nil, "python3", "-c", `import socket
server = socket.create_server(("`+serviceIP+`", 80))
while True:
    with server.accept()[0] as client:
        client.send(b"served")`)
	l.node.eventually(func() error {
		if !strings.Contains(l.node.sh("ss -Hltn"), ":80 ") ||
			!strings.Contains(l.node.sh("ip -6 route show table local dev eth1"), "local fe80") ||
			!strings.Contains(l.bystander.sh("ip -6 route show table local dev eth0"), "local fe80") {
			return errors.New("the server or a link-local address is missing")
		}
		return nil
	})
	return l
}

// request sends a request from the bystander to serviceIP, by way of the router.
func (l lan) request() error {
	out, err := l.bystander.command("python3", "-c", `import socket; print(socket.create_connection(("`+serviceIP+`", 80), 2).recv(9))`).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "served") {
		return fmt.Errorf("request: %v: %s", err, out)
	}
	return nil
}

// footprint returns everything on the node and the bystander that a sidecar could change, as
// labelled lines.
func (l lan) footprint() []string {
	const allRoutes = "{ ip -4 route show table all; ip -6 route show table all; } | sed 's/ expires [0-9]*sec//'"
	var out []string
	for _, part := range []struct {
		label  string
		on     *host
		script string
	}{
		{"port", l.node, "ss -Hlntu | awk '{print $1, $5}'"},
		{"sysctl", l.node, "grep -rs '' /proc/sys/net | grep -v nf_conntrack_count"},
		{"route", l.node, allRoutes},
		{"rule", l.node, "ip -4 rule; ip -6 rule"},
		{"address", l.node, "ip -brief address"},
		{"bystander's route", l.bystander, allRoutes},
		{"bystander's address", l.bystander, "ip -brief address"},
	} {
		for line := range strings.Lines(part.on.sh(part.script)) {
			out = append(out, part.label+" "+strings.TrimSpace(line))
		}
	}
	return out
}

// changedLines returns the lines that only one of before and after has.
func changedLines(before, after []string) []string {
	return slices.DeleteFunc(slices.Concat(before, after), func(line string) bool {
		return slices.Contains(before, line) && slices.Contains(after, line)
	})
}

// The changes to a footprint that a sidecar may make.
var (
	// BFD's source ports begin at 49152 (RFC 5881, section 4).
	bfdPorts         = regexp.MustCompile(`^port udp \S+:(3784|3785|4784|7784|49\d\d\d)$`)
	bgpPort          = regexp.MustCompile(`^port tcp \S+:179$`)
	bystanderChanges = regexp.MustCompile(`^bystander's `)
)

// lacksAutoRA reports whether the host's FRR cannot turn router advertisements off.
func (h *host) lacksAutoRA() bool {
	h.t.Helper()
	program, err := os.ReadFile(filepath.Join(h.library, "root/usr/lib/frr/bgpd"))
	if err != nil {
		h.t.Fatal(err)
	}
	return !strings.Contains(string(program), "ipv6-auto-ra")
}

// ipv4OverIPv6 is a peer with an IPv6 address and both families, and acceptsIPv4OverIPv6 are its
// router's lines.
const ipv4OverIPv6 = `name: tor, address: "2001:db8::1", asn: 64501, families: [IPv4, IPv6]`

var acceptsIPv4OverIPv6 = []string{
	"neighbor 2001:db8::11 remote-as 64500", "neighbor 2001:db8::11 capability extended-nexthop",
	"address-family ipv6 unicast", " neighbor 2001:db8::11 activate", "exit-address-family",
}

// Each kind of peer carries requests, while the sidecar changes nothing on its node or on another
// host that the peer does not need.
func TestSidecarChangesOnlyWhatItsPeersNeed(t *testing.T) {
	withEachFRR(t, func(t *testing.T, library string) {
		for name, test := range map[string]footprintCase{
			"IPv4WithBFDAndIPv6": {
				peers: []string{
					"name: tor, address: 192.0.2.1, asn: 64501, passwordSecret: tor, bfdProfile: slow",
					`name: tor6, address: "2001:db8::1", asn: 64501`,
				},
				router: append([]string{acceptsNode, "neighbor 192.0.2.11 password " + password, "neighbor 192.0.2.11 bfd"}, acceptsIPv4OverIPv6...),
			},
			"MultihopByTheDefaultRoute": {
				peers:  []string{"name: tor, address: 10.255.0.1, asn: 64501, multihop: 2", `name: tor6, address: "2001:db8:ff::1", asn: 64501, multihop: 2`},
				router: append([]string{acceptsNode, "neighbor 192.0.2.11 passive"}, acceptsIPv4OverIPv6...),
			},
			"IPv4OverIPv6": {peers: []string{ipv4OverIPv6}, router: acceptsIPv4OverIPv6, extendedNextHop: true},
			"PassiveWithBFD": {
				peers:   []string{"name: tor, address: 192.0.2.1, asn: 64501, passive: true, bfdProfile: slow"},
				router:  []string{acceptsNode, "neighbor 192.0.2.11 timers connect 1", "neighbor 192.0.2.11 bfd"},
				listens: true,
			},
			"Unnumbered": {
				peers:   []string{"name: tor, interface: eth1, asn: 64501"},
				router:  []string{"neighbor eth1 interface v6only remote-as 64500", "address-family ipv6 unicast", " neighbor eth1 activate"},
				listens: true,
			},
			"LinkLocal": {
				peers: []string{`name: tor, address: "fe80::1%eth0", asn: 64501, families: [IPv4]`},
				bird: `router id 10.0.0.1; protocol device {} protocol kernel { ipv4 { export all; }; }
					protocol bgp { local fe80::1%eth0 as 64501; neighbor fe80::11%eth0 as 64500; connect delay time 1; connect retry time 1;
					error wait time 1, 2; ipv4 { import all; export none; extended next hop; }; }`,
				listens: true, mayAdvertise: true,
			},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test.run(t, library)
			})
		}
	})
}

// footprintCase is a configuration, and the changes that it needs.
type footprintCase struct {
	peers  []string // the entries of bgp.peers
	router []string // the lines of an FRR router
	bird   string   // the configuration of a BIRD router, instead

	listens         bool // on port 179
	mayAdvertise    bool // the bystander may receive router advertisements
	extendedNextHop bool // the bystander receives them if FRR cannot prevent that
}

func (c footprintCase) run(t *testing.T, library string) {
	l := newLAN(t, library)
	if c.bird != "" {
		l.router.bird(c.bird)
	} else {
		l.router.frr(routerWith(c.router...))
	}
	before := l.footprint()
	p := l.node.startPod(reloadScript, given)
	want := loadPeerings(t, c.peers...)
	p.Set(want)
	forced := c.extendedNextHop && l.node.lacksAutoRA()
	for _, w := range want {
		if forced {
			p.waitStatus(w.Peer.Name, true, "may use this node as their default router: use FRR 10")
		} else {
			l.node.waitPeer(p, w.Peer.Name, len(w.Routes))
		}
		if w.Peer.BFD != nil {
			l.node.waitBFD(p, w.Peer.Name, "up")
		}
	}
	l.node.eventually(l.request)

	var needed []*regexp.Regexp
	if c.listens {
		needed = append(needed, bgpPort)
	}
	if forced {
		needed = append(needed, bystanderChanges)
	}
	var changed []string
	l.node.eventually(func() error {
		changed = slices.DeleteFunc(changedLines(before, l.footprint()), bfdPorts.MatchString)
		for _, change := range needed {
			if !slices.ContainsFunc(changed, change.MatchString) {
				return fmt.Errorf("no change matches %s: %q", change, changed)
			}
			changed = slices.DeleteFunc(changed, change.MatchString)
		}
		return nil
	})
	if c.mayAdvertise {
		changed = slices.DeleteFunc(changed, bystanderChanges.MatchString)
	}
	if len(changed) > 0 {
		t.Errorf("the sidecar has changed:\n%s", strings.Join(changed, "\n"))
	}
}

// FRR does not stop advertisements that have begun, so they outlast the peer that needed them.
func TestAdvertisementsThatOutlastAnUnnumberedPeerAreReported(t *testing.T) {
	t.Parallel()
	wire.Need(t, filepath.Join(later, "bgpd"))
	l := newLAN(t, later)
	l.router.frr(routerWith(acceptsIPv4OverIPv6...))
	p := l.node.startPod(reloadScript, given)
	p.configure(ipv4OverIPv6, "name: unnumbered, interface: eth1, asn: 64501")
	l.node.waitPeer(p, "tor", 1)
	p.configure(ipv4OverIPv6)
	p.waitStatus("tor", true, "default router: restart this node's announcer pod")
	l.bystander.sh("ip -6 route flush proto ra")
	l.bystander.eventually(func() error {
		if l.bystander.sh("ip -6 route show default") == "" {
			return errors.New("no advertisement has arrived, so the status is wrong")
		}
		return nil
	})
}

// FRR omits a setting from a VRF's configuration if the same setting is global.
func TestFRROnTheHostMayTurnAdvertisementsOffGlobally(t *testing.T) {
	t.Parallel()
	wire.Need(t, filepath.Join(later, "bgpd"))
	l := newLAN(t, later)
	l.router.frr(routerWith(acceptsIPv4OverIPv6...))
	l.node.frr("")
	l.node.vtysh("configure", "no bgp ipv6-auto-ra")
	l.node.reloader()
	s, _ := l.node.speaker()
	s.Set(loadPeerings(t, ipv4OverIPv6))
	l.node.waitPeer(s, "tor", 1)
}
