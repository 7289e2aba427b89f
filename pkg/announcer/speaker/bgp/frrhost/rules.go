package frrhost

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
)

// rules contains the timing of a local FRR. FRR takes up to a second to apply a changed route map
// (bgp route-map delay-timer), and routers need some time to converge.
var rules = peerset.Rules{PropagationDelay: 1500 * time.Millisecond, ConfirmTimeout: 5 * time.Second, Closes: true, Excludes: excludes}

// excludes reports whether configuring the new session begins would interrupt the graceful shutdown
// of the session leaves. FRR has one AS number and one router ID per VRF, and resets all sessions
// when either changes. Both peerings must come from frr.WithRouterASN.
func excludes(begins, leaves plan.Peering) bool {
	a, b := begins.Peer, leaves.Peer
	return a.VRF == b.VRF && (begins.ASN != leaves.ASN || a.RouterID != b.RouterID)
}
