package frrhost

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sidecarState describes the daemons that reload.py runs itself.
type sidecarState struct {
	Listens        bool           `json:"listens"` // bgpd was started to listen on port 179
	Advertisements advertisements `json:"routerAdvertisements"`

	// Listeners are the addresses on which bgpd has opened that port, such as 0.0.0.0 and ::. An
	// empty list means unknown, because bgpd exits if it can open none.
	Listeners []string `json:"listeners"`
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

// advertisementProblem describes the router advertisements that the sidecar sends because of p,
// although none of the planned peers needs them. It returns "" if there are none.
func (s *sidecarState) advertisementProblem(p config.Peer, planned []config.Peer) string {
	if s == nil || !frr.ExtendedNextHop(p) || slices.ContainsFunc(planned, frr.NeedsAdvertisements) {
		return ""
	}
	switch s.Advertisements {
	case advertisementsForced:
		return advertisementsHarm + ": use FRR 10.3.1 or newer in the sidecar, or one peer for each family"
	case advertisementsOn:
		return advertisementsHarm + ": " + restartPod
	}
	return ""
}
