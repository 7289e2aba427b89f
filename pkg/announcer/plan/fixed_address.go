package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// FixedLinks returns the links for an address that belongs to no Service, by the
// same rule as for one that does. They are down only if none that fits is up.
func FixedLinks(links []Link, address netip.Addr, how config.Layer2) []Link {
	return chooseLinks(links, address, []config.Layer2{how}, election.Rules)
}

// FixedPeerings returns the peerings of a node without labels that serves
// addresses which belong to no Service. They have no implied times, because such an
// address ends with the program that serves it.
func FixedPeerings(c config.Config, addresses []netip.Addr) []Peering {
	const self = "self"
	peerings := Peerings(Snapshot{
		Node: self, Config: c, Nodes: []Node{{Name: self}}, Members: []Member{{Name: self}},
		Services: []Service{{Addresses: addresses, Allocated: true, Endpoints: Endpoints{Ready: []string{self}}}},
	})
	for i := range peerings {
		peerings[i].Peer.Implied = config.ImpliedTimes{}
	}
	return peerings
}
