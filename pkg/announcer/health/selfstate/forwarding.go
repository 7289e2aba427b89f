package selfstate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Settling (hold-down) is meant for nodes that have failed. A node that stopped cleanly ends it as
// soon as it forwards traffic, so that it can take the IPs of the next node to be rebooted.

// maxProbedServices is how many Services a node probes. A single Service might block it with a
// NetworkPolicy.
const maxProbedServices = 3

// servicesToProbe returns up to maxProbedServices cluster IPs and ports with which to test that
// this node forwards again after a clean stop, or nil if no test is needed.
//
// A load balancer IP would not do: without kube-proxy's rules, the connection would reach the IP's
// owner and succeed. Services with pods on other nodes also test the pod network, so they come
// first.
func (s *step) servicesToProbe() []netip.AddrPort {
	w := &s.Cluster
	needsProof := s.self.Settled.LeftCleanly && !s.Forwards
	if !needsProof || w.Config.SYNCheck == config.DataPathOff {
		return nil
	}
	var remote, local []netip.AddrPort
	for i := 0; i < len(w.Services) && len(remote) < maxProbedServices; i++ {
		svc := &w.Services[i]
		ports := svc.TCPPorts()
		ready := svc.Endpoints.Ready
		hasTarget := svc.ClusterIP.IsValid() && len(ports) > 0
		switch {
		case !hasTarget || len(ready) == 0: // no connection could succeed
		case slices.Equal(ready, []string{w.Node}):
			local = append(local, netip.AddrPortFrom(svc.ClusterIP, ports[0]))
		default:
			remote = append(remote, netip.AddrPortFrom(svc.ClusterIP, ports[0]))
		}
	}
	all := append(remote, local...)
	return all[:min(len(all), maxProbedServices)]
}

// fitToServe reports whether this node may end its hold-down early: it stopped cleanly, is Ready,
// forwards traffic, is not cordoned, and no IP would move back to it. A cordon that also drains the
// node does not count, because it keeps IPs away by itself. The node can then take IPs as soon as
// it is uncordoned.
func (s *step) fitToServe() bool {
	if !s.Forwards || !s.self.Settled.LeftCleanly {
		return false
	}
	own := s.Cluster.Own()
	healthy := own.Ready && !own.LacksNetwork()
	onlyCordoned := own.Cordoned && !own.Drains(s.Cluster.Config)
	if !healthy || onlyCordoned {
		return false
	}
	return !s.isHomeOfMovedIP()
}

// isHomeOfMovedIP reports whether this node is still the home (assigned node) of an IP that another
// node now owns. That IP would move back, and its connections would be reset a second time.
func (s *step) isHomeOfMovedIP() bool {
	w := &s.Cluster
	return slices.ContainsFunc(w.Services, func(svc plan.Service) bool {
		return slices.ContainsFunc(svc.Homes, func(h config.Home) bool {
			i, found := plan.FindVerdict(s.verdicts, h.Address)
			if h.Node != w.Node || !found {
				return false
			}
			owner := s.verdicts[i].Owner
			return owner != "" && owner != w.Node
		})
	})
}
