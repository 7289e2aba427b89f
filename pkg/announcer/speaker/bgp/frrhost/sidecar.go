package frrhost

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sidecarState describes the daemons that reload.py runs itself.
type sidecarState struct {
	Listens        bool           `json:"listens"` // bgpd accepts connections on port 179
	Advertisements advertisements `json:"routerAdvertisements"`
}

// advertisements is the state of the IPv6 router advertisements that FRR sends towards peers with
// an extended next hop. Any other value means that it sends none.
type advertisements string

const (
	advertisementsOn     advertisements = "on"     // they began while another peer needed them
	advertisementsForced advertisements = "forced" // this release of FRR cannot turn them off
)

const (
	restartPod         = "restart this node's announcer pod, which interrupts its BGP sessions"
	advertisementsHarm = "FRR sends IPv6 router advertisements for this peer, so other hosts may use this node as their default router"
)

// portHint returns advice for a session with p that does not come up while the sidecar does not
// listen, or else "".
func (s *sidecarState) portHint(p config.Peer) string {
	switch {
	case s == nil || s.Listens:
		return ""
	case frr.NeedsPort(p):
		return "this peer needs port 179, which FRR opens only when it starts: " + restartPod
	}
	return "if only the router may open the session, set passive: true, unless Calico's BGP or kube-router needs port 179 on this node"
}

// advertisementProblem describes the router advertisements that the sidecar sends because of p,
// although none of the planned peers needs them. It returns "" if there are none.
func (s *sidecarState) advertisementProblem(p config.Peer, planned []config.Peer) string {
	if s == nil || !frr.ExtendedNextHop(p) || slices.ContainsFunc(planned, frr.NeedsAdvertisements) {
		return ""
	}
	switch s.Advertisements {
	case advertisementsForced:
		return advertisementsHarm + ": use FRR 10.3 or newer in the sidecar, or one peer for each family"
	case advertisementsOn:
		return advertisementsHarm + ": " + restartPod
	}
	return ""
}
