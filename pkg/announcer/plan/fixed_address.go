package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// FixedLinks returns the interfaces on which to announce an address that belongs to no Service,
// such as the control plane's. It uses the same rules as for Service IPs, and returns interfaces
// that are down only if no suitable interface is up.
func FixedLinks(links []Link, address netip.Addr, how config.Layer2) []Link {
	return chooseLinks(links, address, []config.Layer2{how})
}

// FixedPeerings returns the BGP sessions and routes for advertising addresses that belong to no
// Service, such as the control plane's, from a node without labels. Of the peers' implied (default)
// timers it keeps only the redial time. Routers must not retain the routes, because such an
// address stops working when the program that serves it exits.
func FixedPeerings(c config.Config, addresses []netip.Addr) []Peering {
	const self = "self"
	peerings := Peerings(Snapshot{
		Node: self, Config: c, Nodes: []Node{{Name: self}}, Members: []Member{{Name: self}},
		Services: []Service{{Addresses: addresses, Allocated: true, Endpoints: Endpoints{Ready: []string{self}}}},
	})
	for i, p := range peerings {
		peerings[i].Peer.Implied = config.ImpliedTimes{RedialTime: p.Peer.Implied.RedialTime}
	}
	return peerings
}
