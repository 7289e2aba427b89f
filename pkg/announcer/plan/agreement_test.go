package plan

import (
	"net/netip"
	"slices"
	"testing"
)

func TestAnnouncementShowsWhetherANodesAnnouncerMayClaimTheAddress(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.10")
	configure := func(links []Link) []Link {
		links = slices.Clone(links)
		links[0].Prefixes = append(slices.Clone(links[0].Prefixes), netip.PrefixFrom(address, 32))
		return links
	}
	const n3 = 2
	for name, test := range map[string]struct {
		change             func(*Snapshot)
		agrees, configured bool
	}{
		"its digest agrees":           {func(*Snapshot) {}, true, true},
		"it claims another address":   {func(s *Snapshot) { s.Members[n3].Claims = DigestOf(nil).With(address.Next()) }, false, true},
		"it claims the address":       {func(s *Snapshot) { s.Members[n3].Claims = DigestOf(nil).With(address) }, false, false},
		"its release has no digest":   {func(s *Snapshot) { s.Members[n3].Claims = 0 }, false, true},
		"its announcer is away":       {func(s *Snapshot) { s.Members[n3].Away = true }, false, true},
		"it has departed":             {func(s *Snapshot) { s.Members, s.Departed = s.Members[:n3], s.Members[n3:] }, false, true},
		"it never had an announcer":   {func(s *Snapshot) { s.Members = s.Members[:n3] }, true, false},
		"it is unknown and NotReady":  {func(s *Snapshot) { s.Members, s.Nodes[n3].Ready = s.Members[:n3], false }, false, false},
		"this node may be cut off":    {func(s *Snapshot) { s.Isolated = true }, false, true},
		"all nodes have a host route": {func(s *Snapshot) { s.Links = configure(s.Links) }, true, false},
		"this node is not the owner":  {func(s *Snapshot) { s.Services[0].Endpoints.Ready = []string{"n2"} }, false, false},
	} {
		s := cluster(t, ``, `
nodes: {n1: {}, n2: {}, n3: {ready: true}}
services:
  shop/web: {addresses: [192.0.2.10], local: true, ready: [n1]}
`)
		s.Members[n3].Claims = DigestOf(nil)
		s.Members[n3].Links = configure(s.Members[n3].Links)
		test.change(&s)
		verdicts := Decide(s)
		briefing := Brief(verdicts, s)
		a := briefing.Announcement(&verdicts[0], Answer)
		if got := a.Agreement.Includes("n3"); got != test.agrees {
			t.Errorf("%s: the agreement includes n3: %t", name, got)
		}
		if got := slices.Contains(a.ConfiguredOn, "n3"); got != test.configured {
			t.Errorf("%s: the address is configured on n3: %t", name, got)
		}
	}
}
