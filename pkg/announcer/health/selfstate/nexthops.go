package selfstate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The next hop of one of this node's routes may also be a Service IP. The IP is established if it
// has been served for a minute without a conflict on the wire. The route then points at the Service
// on purpose: this node gossips that it is not a candidate, and another node serves the IP.
// Otherwise a pool contains a router's address: this node reports that, and the controller gives
// the Service another IP.

// classifyNextHops recomputes establishedHops. For each of this node's next hops that is also a
// Service IP, it decides whether the IP really belongs to the Service (true) or to a router
// (false).
func (s *step) classifyNextHops() {
	established := map[netip.Addr]bool{}
	var contested []netip.Addr
	for i := range s.Cluster.Services {
		svc := &s.Cluster.Services[i]
		for _, address := range svc.Addresses {
			if _, routed := slices.BinarySearchFunc(s.Cluster.NextHops, address, netip.Addr.Compare); !routed {
				continue
			}
			e := s.evidenceOf(svc)
			established[address] = established[address] || s.isEstablished(svc, e, address)
			contested = append(contested, e.Contested...)
		}
	}
	for address := range established {
		if slices.Contains(contested, address) {
			established[address] = false
		}
	}
	s.establishedHops = established
}

// evidenceOf parses svc's Announced condition, and returns which of its IPs are served, kept or
// contested.
func (s *step) evidenceOf(svc *plan.Service) config.Evidence {
	if s.Announced == nil {
		return config.Evidence{}
	}
	c := s.Announced(svc.Namespace + "/" + svc.Name)
	return config.EvidenceIn(c.Message, c.ServedSince)
}

// isEstablished reports whether svc's conditions show that address, which is also a next hop of
// this node, belongs to svc and not to a router.
//
// The condition's age is only used in the first reconcile pass that sees both the route and the IP.
// It proves nothing about an IP that the Service gets later, and it restarts whenever the Service
// has no pods.
func (s *step) isEstablished(svc *plan.Service, e config.Evidence, address netip.Addr) bool {
	if slices.Contains(svc.KeptNextHops, address) || slices.Contains(e.Kept, address) {
		return true
	}
	if established, classified := s.establishedHops[address]; classified {
		return established
	}
	return slices.Contains(e.Served, address) && s.lasted(e.Since, config.EstablishedAfter)
}

// splitNextHops returns the next hops that are real routers, and this node's interfaces. Each next
// hop that is really a Service IP is added to RoutesVia of the interface with its subnet, or else
// of the first interface.
func (s *step) splitNextHops() (routers []netip.Addr, links []plan.Link) {
	if len(s.establishedHops) == 0 {
		return s.Cluster.NextHops, s.Cluster.Links
	}
	links = slices.Clone(s.Cluster.Links)
	for _, hop := range s.Cluster.NextHops {
		switch {
		case !s.establishedHops[hop]:
			routers = append(routers, hop)
		case len(links) > 0:
			inSubnet := func(p netip.Prefix) bool { return p.Contains(hop) }
			i := max(0, slices.IndexFunc(links, func(l plan.Link) bool { return slices.ContainsFunc(l.Prefixes, inSubnet) }))
			links[i].RoutesVia = append(links[i].RoutesVia, hop)
		}
	}
	return routers, links
}
