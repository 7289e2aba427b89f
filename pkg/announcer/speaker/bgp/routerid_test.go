package bgp_test

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A new router ID resets a node's sessions, so only IDs that began with 127 may differ from earlier
// releases.
func TestDerivedRouterIDIsAHostAddressAndStaysTheSame(t *testing.T) {
	for i := range 5000 {
		node := fmt.Sprint("node-", i)
		sum := sha256.Sum256([]byte(node))
		former := netip.AddrFrom4([4]byte{1 + sum[0]%223, sum[1], sum[2], sum[3]})
		id := bgp.RouterID(node, config.Peer{})
		if !id.IsGlobalUnicast() || id != former && !former.IsLoopback() {
			t.Errorf("%s has the router ID %s, and had %s", node, id, former)
		}
	}
}
