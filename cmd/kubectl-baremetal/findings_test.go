package main

import (
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestGatewayEndsTheDetourOfItsFamily(t *testing.T) {
	for gateways, want := range map[string][]string{
		"":                               {"eth1"},
		`, gateways: ["2001:db8::1/64"]`: {"eth1"},
		", gateways: [192.0.2.1/24]":     nil,
	} {
		p, second := newPlan(t), plan.Link{Name: "eth1", Index: 3, Up: true}
		p.Document += "advertisements: [{layer2: {interfaces: [eth1]" + gateways + "}}]\n"
		p.World.Links = append(p.World.Links, second)
		p.Answering = []plan.Announcement{{Address: p.Verdicts[0].Address, Links: []plan.Link{second}}}
		if got := detours(p); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", gateways, got, want)
		}
	}
}
