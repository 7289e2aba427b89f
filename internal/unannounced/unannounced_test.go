package unannounced

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestReplaceableOnlyIfNothingElseMayServeTheAddress(t *testing.T) {
	const document = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}, {name: dmz, addresses: [203.0.113.0/29]}]
bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}
advertisements: `
	for advertisements, want := range map[string]bool{
		`[{layer2: {}}]`:                   true,
		`[{layer2: {interfaces: [eth0]}}]`: true,

		`[{name: a, layer2: {}}, {name: b, pools: [dmz], bgp: {}}]`: true,
		`[{name: a, layer2: {}}, {name: b, pools: [lan], bgp: {}}]`: false,

		`[{layer2: {}, bgp: {}}]`:                 false,
		`[{layer2: {conflictDetection: refuse}}]`: false,
		`[{layer2: {interfaces: [eth0, eth1]}}]`:  false,
		`[{layer2: {interfaces: ["eth*"]}}]`:      false,
		`[{pools: [dmz], layer2: {}}]`:            false,

		`[{name: a, layer2: {}}, {name: b, layer2: {interfaces: [eth1]}}]`: false,
	} {
		c, err := config.Load([]byte(document + advertisements))
		if err != nil {
			t.Fatalf("%s: %v", advertisements, err)
		}
		if got := Replaceable(c, netip.MustParseAddr("192.0.2.101"), nil); got != want {
			t.Errorf("%s: got %t", advertisements, got)
		}
	}
}
