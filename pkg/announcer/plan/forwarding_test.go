package plan

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// forwardingPair returns a two-node snapshot as seen from node a, which has IP forwarding disabled
// on eth0 and enabled on eth1. advertisement is the YAML of the advertisements.
func forwardingPair(t *testing.T, advertisement string) Snapshot {
	t.Helper()
	c, err := config.Load([]byte("apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + `
pools: [{name: lan, addresses: [192.0.2.100-192.0.2.199]}]
bgp: {localASN: 64512, peers: [{name: tor, address: 192.0.2.254, asn: 64513}]}
advertisements: [` + advertisement + "]\n"))
	if err != nil {
		t.Fatal(err)
	}
	links := []Link{
		{Name: "eth0", Index: 2, Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}},
		{Name: "eth1", Index: 3, Up: true},
	}
	s := Snapshot{Node: "a", Config: c, Links: slices.Clone(links)}
	s.Links[0].ForwardingOff = Sysctls{IPv4: "four", IPv6: "six"}
	for _, name := range []string{"a", "b"} {
		s.Nodes = append(s.Nodes, Node{Name: name, Ready: true})
		s.Members = append(s.Members, Member{Name: name, Links: links})
	}
	s.Services = []Service{{
		Namespace: "shop", Name: "web", Allocated: true, Local: true,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")}, Endpoints: Endpoints{Ready: []string{"a", "b"}},
	}}
	return s
}

func effectOfSysctls(s Snapshot) SysctlEffect {
	var p Planner
	p.Decide(s)
	return p.Sysctls()
}

func TestEffectOfSysctls(t *testing.T) {
	off := []string{"four"}
	whole := SysctlEffect{Off: off, Everywhere: true, Needed: true, Replaceable: true}
	for name, test := range map[string]struct {
		change func(*Snapshot)
		want   SysctlEffect
	}{
		"one node":           {func(*Snapshot) {}, whole},
		"ranked down":        {func(s *Snapshot) { s.Members[0].Unfit = ForwardingOff }, whole},
		"all alike":          {func(s *Snapshot) { s.Members[1].SysctlsOff = true }, SysctlEffect{Off: off, Everywhere: true, Needed: true}},
		"host network":       {func(s *Snapshot) { s.Services[0].HostNetwork = true }, SysctlEffect{Off: off, Everywhere: true, Replaceable: true}},
		"other hosts too":    {func(s *Snapshot) { s.Services[0].HostNetwork, s.Services[0].Local = true, false }, whole},
		"no pod here":        {func(s *Snapshot) { s.Services[0].Endpoints.Ready = []string{"b"} }, SysctlEffect{}},
		"only unused family": {func(s *Snapshot) { s.Links[0].ForwardingOff.IPv4 = "" }, SysctlEffect{}},
	} {
		for _, advertisement := range []string{"{name: l, layer2: {}}", "{name: r, bgp: {}}"} {
			s := forwardingPair(t, advertisement)
			test.change(&s)
			if got := effectOfSysctls(s); !reflect.DeepEqual(got, test.want) {
				t.Errorf("%s, %s: got %+v, want %+v", name, advertisement, got, test.want)
			}
		}
	}
	s := forwardingPair(t, "{name: l, layer2: {interfaces: [eth0, eth1]}}")
	if got := effectOfSysctls(s); got.Everywhere || !slices.Equal(got.Off, off) {
		t.Errorf("with a second link that forwards: got %+v", got)
	}
}

// Both reasons rank like DataPathDown, as an unknown reason does.
func TestForwardingFaultsMoveTheOwnerAndOnlySysctlsWithdrawRoutes(t *testing.T) {
	for reason, routes := range map[Reason]int{ForwardingOff: 0, NotForwarding: 1, "Unknown": 0} {
		s := forwardingPair(t, "{name: l, layer2: {}}, {name: r, bgp: {}}")
		s.Self.Unfit = reason
		s.Members[0].Unfit = reason
		if got := Decide(s)[0].Candidates; !slices.Equal(got, []string{"b"}) || unfitTier(reason) != dataPathDown {
			t.Errorf("%s: the candidates are %v, and the tier is %d", reason, got, unfitTier(reason))
		}
		if got := Peerings(s)[0].Routes; len(got) != routes {
			t.Errorf("%s: the routes are %v, want %d", reason, got, routes)
		}
		s.Services[0].Endpoints.Ready = []string{"a"}
		if owner := Decide(s)[0].Owner; owner != "a" || len(Peerings(s)[0].Routes) != 1 {
			t.Errorf("%s: the only node with a pod does not serve", reason)
		}
	}
}

func TestSysctlsCountOnTheLinksToBGPPeers(t *testing.T) {
	for peer, everywhere := range map[string]bool{
		"192.0.2.254":   true,  // a neighbour on eth0
		"203.0.113.254": false, // not directly connected, so its packets may also arrive on eth1
	} {
		s := forwardingPair(t, "{name: r, bgp: {}}")
		s.Config.BGP.Peers[0].Address = netip.MustParseAddr(peer)
		if got := effectOfSysctls(s); got.Everywhere != everywhere || !slices.Equal(got.Off, []string{"four"}) {
			t.Errorf("with the peer %s: got %+v", peer, got)
		}
	}
}

func TestReplacementHasProxy(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Snapshot)
		want   bool
	}{
		"it answers":          {func(*Snapshot) {}, true},
		"this node ranks low": {func(s *Snapshot) { s.Members[0].Unfit = DataPathDown }, true},
		"it has ended too":    {func(s *Snapshot) { s.Members[1].Proxy = ProxyEnded }, false},
		"it does not tell":    {func(s *Snapshot) { s.Members[1].Proxy = "" }, false},
		"it is away":          {func(s *Snapshot) { s.Members[1].Away = true }, false},
		"it has no pod":       {func(s *Snapshot) { s.Services[0].Endpoints.Ready = []string{"a"} }, false},
	} {
		for _, advertisement := range []string{"{name: l, layer2: {}}", "{name: r, bgp: {}}"} {
			s := forwardingPair(t, advertisement)
			s.Members[0].Proxy, s.Members[1].Proxy = ProxyAnswers, ProxyAnswers
			test.change(&s)
			if got := ReplacementHasProxy(s, Decide(s)); got != test.want {
				t.Errorf("%s, %s: got %t", name, advertisement, got)
			}
		}
	}
}

func TestNodeWithoutKubeProxyServesUntilItsSuccessorDoes(t *testing.T) {
	s := forwardingPair(t, "{name: l, layer2: {}}")
	s.Members[0].Unfit = DataPathDown
	if v := Decide(s)[0]; v.Owner != "b" || !v.CouldServe("a") {
		t.Errorf("%s owns the address, and CouldServe is %t", v.Owner, v.CouldServe("a"))
	}
}
