package plan

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Package kube compares the effects of waiting pod changes with whole passes. These are the cases that
// its clusters lack.
func TestElectAsBystander(t *testing.T) {
	c, err := config.Load([]byte(`apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [192.0.2.128/25]}]
advertisements: [{name: lan, layer2: {}}, {name: routed, bgp: {}}]
bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	shared := netip.MustParseAddr("192.0.2.130")
	service := func(name string, address netip.Addr, node string) Service {
		return Service{
			Name: name, Addresses: []netip.Addr{address}, Allocated: true, Local: true,
			Endpoints: Endpoints{Ready: []string{node}}, Homes: config.Homes{{Address: address, Node: "n2"}},
		}
	}
	for name, test := range map[string]struct {
		change      func(s *Snapshot, moved *Service)
		isBystander bool
	}{
		"a pod moves between other nodes": {func(*Snapshot, *Service) {}, true},
		"the Service has changed too":     {func(_ *Snapshot, moved *Service) { moved.HostNetwork = true }, false},
		"the Service is new":              {func(_ *Snapshot, moved *Service) { moved.Name = "new" }, false},
		"this node is settling":           {func(s *Snapshot, _ *Service) { s.Self.Settling = true }, false},
		"an announcer is awaited":         {func(s *Snapshot, _ *Service) { s.Awaited = []Member{{Name: "n5"}} }, false},
		"only this node's routes change":  {func(_ *Snapshot, moved *Service) { moved.Endpoints.Ready = []string{"n1"} }, false},
	} {
		// In layer 2 mode, b overrules a. n1 has no interface for that mode.
		s := Snapshot{Node: "n1", Config: c, Services: []Service{
			service("a", shared, "n3"), service("b", shared, "n2"), service("unrelated", shared.Next(), "n1"),
		}}
		for i := range 4 {
			node := fmt.Sprint("n", i+1)
			s.Nodes = append(s.Nodes, Node{Name: node, Ready: true})
			s.Members = append(s.Members, Member{Name: node, Rules: election.Rules})
		}
		moved := service("a", shared, "n4")
		test.change(&s, &moved)
		part, isBystander := ElectAsBystander(s, []Service{moved})
		if isBystander != test.isBystander {
			t.Errorf("%s: n1 is a bystander: %t, want %t", name, isBystander, test.isBystander)
		}
		if isBystander && (len(part.Snapshot.Services) != 2 || len(part.Verdicts) != 1) {
			t.Errorf("%s: the election has %+v, want only a and b", name, part.Snapshot.Services)
		}
	}
}
