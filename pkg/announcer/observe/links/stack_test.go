package links

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

func onParent(index int) func(*netlink.LinkAttrs) {
	return func(a *netlink.LinkAttrs) { a.ParentIndex = index }
}

func peerElsewhere(a *netlink.LinkAttrs) { a.ParentIndex, a.NetNsID = 2, 1 }

func find(t *Table, name string) Link {
	if i := slices.IndexFunc(t.Links, func(l Link) bool { return l.Name == name }); i >= 0 {
		return t.Links[i]
	}
	return Link{}
}

func TestBridgeWithoutAnUplinkIsVirtual(t *testing.T) {
	nic := &netlink.Device{LinkAttrs: attrs(2, "eno1")}
	port := enslavedTo(10)
	for name, c := range map[string]struct {
		links   []netlink.Link
		routes  []netlink.Route
		virtual bool
	}{
		"no port":               {virtual: true},
		"a container":           {links: []netlink.Link{nic, &netlink.Veth{LinkAttrs: attrs(3, "vb-web", port, peerElsewhere)}}, virtual: true},
		"a nested container":    {links: []netlink.Link{&netlink.Veth{LinkAttrs: attrs(3, "veth12ab", port, peerElsewhere)}}, virtual: true},
		"a virtual machine":     {links: []netlink.Link{&netlink.Tuntap{LinkAttrs: attrs(3, "vnet0", port)}}, virtual: true},
		"a dummy":               {links: []netlink.Link{&netlink.Dummy{LinkAttrs: attrs(3, "d0", port)}}, virtual: true},
		"a veth that ends here": {links: []netlink.Link{&netlink.Veth{LinkAttrs: attrs(3, "a", port, onParent(4))}, &netlink.Veth{LinkAttrs: attrs(4, "b")}}, virtual: true},

		"a NIC":               {links: []netlink.Link{&netlink.Device{LinkAttrs: attrs(2, "eno1", port)}, &netlink.Tuntap{LinkAttrs: attrs(3, "vnet0", port)}}},
		"a VLAN":              {links: []netlink.Link{nic, &netlink.Vlan{LinkAttrs: attrs(3, "eno1.7", port, onParent(2))}}},
		"a tunnel":            {links: []netlink.Link{&netlink.Vxlan{LinkAttrs: attrs(3, "vx7", port)}}},
		"the eth0 of a guest": {links: []netlink.Link{&netlink.Veth{LinkAttrs: attrs(3, "eth0", port, peerElsewhere)}}},
		"a default route":     {routes: []netlink.Route{{LinkIndex: 10}, {LinkIndex: 11}}},
	} {
		table := newTable(Dump{Routes: c.routes, Links: append(c.links,
			&netlink.Bridge{LinkAttrs: attrs(10, "br-1a2b3c4d5e6f")}, &netlink.Vlan{LinkAttrs: attrs(11, "above", onParent(10))})})
		for _, link := range []string{"br-1a2b3c4d5e6f", "above"} {
			if got := find(table, link).Virtual; got != c.virtual {
				t.Errorf("with %s, %s is virtual: %t", name, link, got)
			}
		}
	}
}

func TestLinkInheritsTheTimersAndPortsOfItsBond(t *testing.T) {
	const ms = time.Millisecond
	copper := []connector{twistedPair, twistedPair}
	for _, c := range []struct {
		bond  netlink.Bond
		kind  string // of the ports
		ports []connector
		want  time.Duration
	}{
		{netlink.Bond{Miimon: 100}, "device", []connector{fibre, directAttach}, 100 * ms},
		{netlink.Bond{Miimon: 100}, "device", []connector{fibre, twistedPair}, 850 * ms},
		{netlink.Bond{Miimon: 100}, "device", []connector{unknownConnector, fibre}, 850 * ms},
		{netlink.Bond{Miimon: 100}, "vxlan", []connector{fibre, fibre}, 850 * ms},
		{netlink.Bond{Miimon: 100, DownDelay: 200, UpDelay: 5000}, "device", []connector{fibre, fibre}, 300 * ms},
		{netlink.Bond{Miimon: 100, DownDelay: 200}, "device", copper, 1050 * ms},
		{netlink.Bond{ArpInterval: 250}, "device", copper, 1500 * ms},
		{netlink.Bond{Miimon: -1, DownDelay: -1, ArpInterval: -1}, "device", copper, 0},
		{netlink.Bond{Miimon: 100, DownDelay: 200}, "device", copper[:1], 0},
	} {
		c.bond.LinkAttrs = attrs(2, "bond0")
		r := Dump{connectors: map[int]connector{}, Links: []netlink.Link{
			&c.bond, &netlink.Vlan{LinkAttrs: attrs(3, "bond0.20", onParent(2), enslavedTo(4))}, &netlink.Bridge{LinkAttrs: attrs(4, "br0")},
			&netlink.Device{LinkAttrs: attrs(5, "eno9")},
		}}
		for i, port := range c.ports {
			r.Links = append(r.Links, &netlink.GenericLink{LinkType: c.kind, LinkAttrs: attrs(6+i, fmt.Sprint("eno", i), enslavedTo(2))})
			r.connectors[6+i] = port
		}
		table := newTable(r)
		for _, name := range []string{"bond0", "br0"} {
			if l := find(table, name); l.Silence != c.want || len(l.PortMACs) != len(c.ports) {
				t.Errorf("%s has %s and the ports %v, want %s and %d", name, l.Silence, l.PortMACs, c.want, len(c.ports))
			}
		}
		if l := find(table, "eno9"); l.Silence != 0 || l.PortMACs != nil {
			t.Errorf("a link beside the bond: %+v", l)
		}
	}
}

func TestRoutesWithoutAGatewayAreSubnets(t *testing.T) {
	route := func(to, by string) netlink.Route {
		_, dst, _ := net.ParseCIDR(to)
		return netlink.Route{LinkIndex: 2, Dst: dst, Gw: net.ParseIP(by)}
	}
	table := newTable(Dump{Links: []netlink.Link{&netlink.Device{LinkAttrs: attrs(2, "eno1")}}, Routes: []netlink.Route{
		route("2001:db8::/64", ""), route("192.0.2.0/24", ""), route("192.0.2.0/24", ""),
		route("198.51.100.0/24", "192.0.2.1"), route("224.0.0.0/4", ""), route("169.254.0.0/16", ""),
	}})
	want := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/64")}
	if got := table.Links[0].WithRoutes().Prefixes; !slices.Equal(got, want) {
		t.Errorf("subnets %v, want %v", got, want)
	}
}
