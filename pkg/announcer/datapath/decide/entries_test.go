package decide

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func linkIn(name string, subnets ...string) plan.Link {
	l := plan.Link{Name: name, Up: true}
	for _, subnet := range subnets {
		l.Prefixes = append(l.Prefixes, netip.MustParsePrefix(subnet))
	}
	return l
}

// n1 serves the IP on eth0, and has an unrelated interface eth1.
func TestFieldsOfTheTable(t *testing.T) {
	type changes = []func(*plan.Snapshot)
	podsOn := func(nodes ...string) func(*plan.Snapshot) {
		return func(s *plan.Snapshot) { s.Services[0].Endpoints.Ready = nodes }
	}
	uplink := func(s *plan.Snapshot) { s.Links[1].Default = true }
	eth1HasIPv6 := func(s *plan.Snapshot) { s.Links[1] = linkIn("eth1", "2001:db8::/64") }
	eth0Down := func(s *plan.Snapshot) { s.Links[0].Up = false }
	eth1InSameSubnet := func(s *plan.Snapshot) { s.Links[1].Prefixes = s.Links[0].Prefixes }
	loopback := func(s *plan.Snapshot) { s.Nodes[0].Addresses[0] = netip.MustParseAddr("10.99.0.1") }
	secondIP := func(s *plan.Snapshot) { s.Nodes[0].Addresses = append(s.Nodes[0].Addresses, nodeAddress(11)) }
	numbered := func(s *plan.Snapshot) { s.Links[0].Address = nodeAddress(1) }
	noPools := func(s *plan.Snapshot) { s.Config.Pools = nil }
	serviceHasIPv6 := func(s *plan.Snapshot) { s.Services[0].Addresses[0] = netip.MustParseAddr("2001:db8::100") }
	hasPort := func(s *plan.Snapshot) { s.Services[0].Ports = []plan.Port{{Protocol: plan.TCP, Number: 80}} }
	hasMACs := func(s *plan.Snapshot) {
		s.Members[1].Links = []plan.Link{{}, {MAC: "02:00:00:00:00:02"}, {MAC: "02:00:00:00:00:03:x"}}
	}
	unnumberedPeer := func(s *plan.Snapshot) { s.Config.BGP.Peers[0].Interface = "eth1" }
	linkLocalPeer := func(s *plan.Snapshot) { s.Config.BGP.Peers[0].Address = netip.MustParseAddr("fe80::1%eth1") }

	links := func(t Table) any { return [][]string{t.Links, t.DefaultLinks} }
	relay := func(t Table) any { return t.RelayLink + "," + t.ClientLink }
	own := func(t Table) any { return t.Own }
	hasIPv4 := func(t Table) any { return t.HasIPv4 }
	entry := func(t Table) any { e := t.Entries[0]; return []any{e.Served, e.Owned, len(e.Ports), e.First} }
	gateways := func(t Table) any {
		out := []any{t.Numbers}
		for _, g := range t.Gateways {
			out = append(out, g.Number, g.Link.Name, g.Subnets, g.Unnumbered)
		}
		return out
	}
	via := func(gateways string) string {
		return "advertisements: [{name: a, layer2: {}}, {name: b, layer2: {gateways: [" + gateways + "]}}]"
	}
	const noLinger = "advertisements: [{layer2: {}, linger: 0s}, {name: b, layer2: {}}]"
	unusedPeer := strings.NewReplacer("192.0.2.254", "10.1.0.1", "{bgp: {}}", "{layer2: {}}, {name: b, pools: [closed], bgp: {}}").Replace(byBGP)
	for name, c := range map[string]struct {
		configYAML string
		changes    changes
		field      func(Table) any
		want       string
	}{
		"interfaces":                        {"", nil, links, "[[eth0 eth1] [eth0]]"},
		"exemptions":                        {"", changes{hasMACs}, func(t Table) any { return []any{t.Cluster, t.NodeMACs} }, "[[192.0.2.1 192.0.2.2] [[2 0 0 0 0 2]]]"},
		"the Node's IP on a loopback":       {"", changes{loopback}, own, "[10.99.0.1]"},
		"an IP on the segment is preferred": {"", changes{loopback, secondIP}, own, "[192.0.2.11]"},
		"IPv4 only in a pool":               {"", changes{podsOn()}, hasIPv4, "true"},
		"IPv4 only in a Service":            {"", changes{noPools}, hasIPv4, "true"},
		"no IPv4":                           {"", changes{noPools, podsOn()}, hasIPv4, "false"},

		"the owner":                         {"", changes{hasPort}, entry, "[true true 1 invalid IP]"},
		"another owner":                     {"", changes{podsOn("n2")}, entry, "[false false 0 192.0.2.2]"},
		"another owner, without draining":   {noLinger, changes{podsOn("n2")}, entry, "[false false 0 invalid IP]"},
		"another owner, without a carrier":  {"", changes{podsOn("n2"), eth0Down}, entry, "[false false 0 192.0.2.2]"},
		"another owner, and only an uplink": {"", changes{podsOn("n2"), eth0Down, uplink}, entry, "[false false 0 invalid IP]"},

		"clients only on the relay interface": {"", nil, relay, "eth0,"},
		"an uplink":                           {"", changes{uplink}, relay, "eth0,eth1"},
		"an uplink, without draining":         {noLinger, changes{uplink}, relay, "eth0,"},
		"an uplink without IPv4":              {"", changes{eth1HasIPv6, uplink}, relay, "eth0,"},
		"a Service without IPv4":              {"", changes{serviceHasIPv6, uplink}, relay, "eth0,"},
		"an unplugged relay interface":        {"", changes{eth0Down}, relay, "eth0,"},
		"a replacement in its subnet":         {"", changes{eth0Down, eth1InSameSubnet}, relay, "eth1,"},
		"no relay interface":                  {"", changes{loopback, uplink}, relay, ","},
		"an unnumbered peer":                  {byBGP, changes{unnumberedPeer}, relay, "eth0,eth1"},
		"a link-local peer":                   {byBGP, changes{linkLocalPeer}, relay, "eth0,eth1"},
		"a peer that gets no route":           {unusedPeer, nil, relay, "eth0,"},

		"a gateway":                     {via("192.0.2.254/24"), changes{numbered}, gateways, "[1 1 eth0 [192.0.2.0/24] false]"},
		"a gateway in another subnet":   {via("10.2.0.1/24"), changes{numbered}, gateways, "[1 1 eth0 [192.0.2.0/24 10.2.0.0/24] false]"},
		"a gateway of another family":   {via("'fe80::1'"), changes{numbered}, gateways, "[1 1 eth0 [] true]"},
		"a gateway, without an address": {via("192.0.2.254"), nil, gateways, "[1 1 eth0 [192.0.2.0/24] true]"},
		"a gateway without a carrier":   {via("192.0.2.254, '2001:db8::1'"), changes{eth0Down, eth1HasIPv6}, gateways, "[1 1 eth1 [2001:db8::/64] true]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := cluster(t, 2, c.configYAML)
			s.Links = []plan.Link{s.Links[0], linkIn("eth1", "10.1.0.0/24")}
			podsOn("n1")(&s)
			for _, change := range c.changes {
				change(&s)
			}
			p := planOf(s)
			if got := fmt.Sprint(c.field(Want(p, History{}.Step(start, p, nil)))); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestAddressHasNoEntryWhileAllItsNodesAreUnreachable(t *testing.T) {
	p := planOf(cluster(t, 3, ""))
	n1, n2, n3 := []string{"n1"}, withNode(nil, "n2", start), withNode(nil, "n3", start)
	for _, c := range []struct {
		holders Holders
		entries int
	}{{Holders{Suspended: n3}, 0}, {Holders{Suspended: n3, Former: n2}, 1}, {Holders{Suspended: n3, Former: n2, Serving: n1}, 1}} {
		if got := Want(p, History{web: c.holders}).Entries; len(got) != c.entries {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestDrainingNodesAreWatchedUntilTheirDeadline(t *testing.T) {
	s := cluster(t, 3, "")
	s.Members, s.Nodes[2].Addresses = s.Members[:1], nil
	later := start.Add(time.Minute)
	h := History{web: {Former: map[string]time.Time{"n1": later, "n2": later, "n3": later}, Restarting: withNode(nil, "n1", start)}}
	if got, want := fmt.Sprint(h.Unwatched(s)), "map[n2:192.0.2.2 n3:invalid IP]"; got != want {
		t.Errorf("the nodes to ping are %s, want %s", got, want)
	}
	if got := h.Next(); !got.Equal(start) {
		t.Errorf("the next step is due at %v, want %v", got, start)
	}
}

func TestRestoreListsEachKnownNodeOnce(t *testing.T) {
	left := Entry{Address: web, Served: true, First: nodeAddress(2), Next: nodeAddress(2), Former: []Former{{Address: nodeAddress(9), Until: start}}}
	if got := Restore(cluster(t, 2, ""), []Entry{left})[web]; !slices.Equal(got.Serving, []string{"n1", "n2"}) || len(got.Former) > 0 {
		t.Errorf("got %+v", got)
	}
}
