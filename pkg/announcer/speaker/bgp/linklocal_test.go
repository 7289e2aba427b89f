package bgp_test

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	frrconf "github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This is not a golden file, because a real FRR runs those. Clouds serve metadata in this range, so
// no test may connect to it.
func TestIPv4LinkLocalPeerIsRenderedLikeAnyOther(t *testing.T) {
	render := func(network string) string {
		c, err := config.Load([]byte(`apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [198.51.100.0/24]}]
bgp: {backend: frr-k8s, localASN: 64500, peers: [{address: ` + network + `.1, asn: 64501, multihop: 2}]}`))
		if err != nil {
			t.Fatal(err)
		}
		w := plan.Peering{Peer: c.BGP.Peers[0]}
		object, err := json.Marshal(frrk8s.Render(frrk8s.Input{Peerings: []plan.Peering{w}}).Spec)
		if err != nil {
			t.Fatal(err)
		}
		file := frrconf.Render(frrconf.Input{RouterID: netip.MustParseAddr("10.1.2.3"), Peerings: []frrconf.Peering{{Peering: w}}})
		return file + string(object)
	}
	want := strings.ReplaceAll(render("192.0.2"), "192.0.2", "169.254.255")
	if got := render("169.254.255"); got != want || !strings.Contains(got, "neighbor 169.254.255.1 ebgp-multihop 2") {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
