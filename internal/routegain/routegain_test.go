package routegain

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Gains visits the predecessors of every route for every IP, so their number must not grow with the
// number of peers.
func TestPeersOfOneRouterMakeOnePredecessorPerFamily(t *testing.T) {
	document := `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [192.0.2.0/24, "2001:db8::/64"]}]
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  peers:
`
	var nodes []Labels
	for i := range 50 {
		nodes = append(nodes, Labels{"name": fmt.Sprint("n", i)})
		document += fmt.Sprintf("  - {name: n%d, address: 198.51.100.1, asn: 64501, nodeSelector: name=n%[1]d, families: [%s]}\n", i, []string{"IPv4", "IPv6"}[i%2])
	}
	c, err := config.Load([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	edit := New(c, c, nodes, nodes)
	if got := len(edit.routes[0].predecessors); got != 2 {
		t.Errorf("a route has %d predecessors, want 2", got)
	}
	for _, address := range []string{"192.0.2.1", "2001:db8::1"} {
		if gains := edit.Gains(netip.MustParseAddr(address), []Labels{nil}, []Labels{nil}); len(gains) > 0 {
			t.Errorf("%s is new on %d routes, although nothing has changed", address, len(gains))
		}
	}
}
