package frrhost

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// hint returns advice for the session with p, which is down and has the state n. It returns "" if
// there is none.
func (s frrState) hint(p config.Peer, n neighbour) string {
	if n.rejected() {
		return ""
	}
	if problem := s.Sidecar.portProblem(p); problem != "" {
		return problem
	}
	if s.waitsForBFD(n) {
		return "FRR 10.3.0 does not connect while BFD is down: upgrade to FRR 10.3.1 or newer"
	}
	// A session that has been up while the port was closed proves that the router accepts connections.
	portClosed := s.Sidecar != nil && !s.Sidecar.Listens
	if portClosed && n.Connections == 0 {
		return "if only the router may open the session, set passive: true, unless Calico's BGP or kube-router needs port 179 on this node"
	}
	return ""
}

// waitsForBFD reports whether FRR keeps the session Idle because BFD is down. FRR 10.3.0, which
// reports itself as 10.3, does that, although many routers start BFD only after BGP.
func (s frrState) waitsForBFD(n neighbour) bool {
	affected := s.Version == "10.3" || s.Version == "10.3.0"
	bfdDown := n.BFD != nil && n.BFD.Status == "Down"
	return affected && bfdDown && n.State == "Idle"
}

// portProblem returns why the sidecar does not listen on port 179 although p needs that, or else "".
func (s *sidecarState) portProblem(p config.Peer) string {
	if s == nil || !frr.NeedsPort(p) {
		return ""
	}
	if !s.Listens {
		return "this peer needs port 179, which FRR opens only when it starts: " + restartPod
	}
	needed := netip.IPv6Unspecified()
	if p.Address.Is4() {
		needed = netip.IPv4Unspecified()
	}
	if len(s.Listeners) > 0 && !slices.Contains(s.Listeners, needed.String()) {
		return "FRR could not open port 179, which this peer needs: kube-router or Calico's BGP may be using it on this node"
	}
	return ""
}
