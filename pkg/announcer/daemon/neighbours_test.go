package daemon

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A node is recognized by its MAC even if it has never been a gossip member.
func TestNodesAreKnownByTheirMAC(t *testing.T) {
	h := wire.NewHost(t, "n1")
	h.Must(h.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "switch"}))
	h.Up("eth0")
	neighbour := func(ip, mac string) {
		address, err := net.ParseMAC(mac)
		h.Must(err)
		h.Must(h.Net.NeighSet(&netlink.Neigh{
			LinkIndex: h.Link("eth0").Attrs().Index, State: netlink.NUD_STALE, IP: net.ParseIP(ip), HardwareAddr: address,
		}))
	}
	neighbour("192.0.2.2", "02:00:00:00:00:02")
	neighbour("2001:db8::3", "02:00:00:00:00:03")
	neighbour("192.0.2.200", "02:00:00:00:00:c8")
	n := neighbourCache{list: kernelNeighbours, nodes: func() (map[string]netip.Addr, error) {
		return map[string]netip.Addr{
			"n2": netip.MustParseAddr("192.0.2.2"), "n3": netip.MustParseAddr("2001:db8::3"), "n4": netip.MustParseAddr("192.0.2.4"),
		}, nil
	}}
	for mac, want := range map[string]string{"02:00:00:00:00:02": "n2", "02:00:00:00:00:03": "n3", "02:00:00:00:00:c8": ""} {
		got := ""
		h.Do(func() { got = n.node(mac) })
		if got != want {
			t.Errorf("%s belongs to %q, want %q", mac, got, want)
		}
	}
}
