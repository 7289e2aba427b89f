package frrcluster

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
)

// rules contains the timing of frr-k8s, which batches changes for 3 s and reloads FRR in about 2 s.
// FRR applies a changed route map after another 5 s (bgp route-map delay-timer). A withdrawal may
// take effect immediately, because it can join a batch that has already begun. A replaced session
// stays unconfigured for twice the 3 s, or frr-k8s would only edit the running session.
var rules = peerset.Rules{PropagationDelay: 10 * time.Second, ConfirmTimeout: 10 * time.Second, ReconnectDelay: 6 * time.Second, Excludes: excludes}

// excludes reports whether configuring the new session begins would interrupt the graceful shutdown
// of the session leaves. That happens if they share a VRF and differ in local AS number or router
// ID, because FRR has only one of each per VRF.
func excludes(begins, leaves plan.Peering) bool {
	a, b := begins.Peer, leaves.Peer
	return a.VRF == b.VRF && (a.LocalASN != b.LocalASN || a.RouterID != b.RouterID)
}
