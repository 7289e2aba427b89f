package servicecheck

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestUnadvertisedQuotesTheConfiguration(t *testing.T) {
	const pools = "apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{name: lan, addresses: [192.0.2.0/29]}, {name: dmz, addresses: [198.51.100.0/29]}]\n"
	for _, c := range []struct {
		advertisement string
		leftOut       map[plan.Reason]int
		want          string
	}{
		{"pools: [dmz], layer2: {}", nil, `no advertisement lists its pool "lan"`},
		{"serviceSelector: tier=public, layer2: {}", nil, `the Service's labels do not match the serviceSelector of advertisement "a" (tier=public)`},
		{"nodeSelector: edge=true, layer2: {}", map[plan.Reason]int{plan.NotSelected: 3}, `no Node matches the nodeSelector of advertisement "a" (edge=true)`},
		{"nodeSelector: edge=true, layer2: {}", map[plan.Reason]int{plan.NotSelected: 2, plan.NoAnnouncer: 1}, ""}, // the third may match
		{"layer2: {interfaces: [ens0]}", map[plan.Reason]int{plan.NoInterface: 3}, `no node has an interface that matches layer2.interfaces of advertisement "a" (ens0)`},
		{"layer2: {}", map[plan.Reason]int{plan.NoInterface: 3}, ""},
	} {
		cfg, err := config.Load([]byte(pools + "advertisements: [{name: a, " + c.advertisement + "}]\n"))
		if err != nil {
			t.Fatal(err)
		}
		v := plan.Verdict{Address: netip.MustParseAddr("192.0.2.1"), Reason: plan.NoAdvertisement, LeftOut: c.leftOut}
		if c.leftOut != nil {
			v.Reason = plan.NoEligibleNode
		}
		if got, _ := whyUnadvertised(plan.Snapshot{Config: cfg}, &v, nil); got != c.want {
			t.Errorf("%s: got %q, want %q", c.advertisement, got, c.want)
		}
	}
}

// An idle Service must not fail because of a family that it does not use yet.
func TestUnroutedFamilyIsNotTheCauseWithoutEndpoints(t *testing.T) {
	const onlyIPv6 = "bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501, families: [IPv6]}]}\n"
	cfg, err := config.Load([]byte(samples.Document + onlyIPv6 + "advertisements: [{bgp: {}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	for reason, named := range map[plan.Reason]bool{plan.NoEligibleNode: true, plan.NoEndpoints: false} {
		v := plan.Verdict{Address: netip.MustParseAddr("192.0.2.101"), Reason: reason}
		if seen, _ := whyUnadvertised(plan.Snapshot{Config: cfg}, &v, nil); (seen != "") != named {
			t.Errorf("%s: %q", reason, seen)
		}
	}
}
