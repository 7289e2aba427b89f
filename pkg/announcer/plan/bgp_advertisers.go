package plan

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Advertiser is a node and the BGP peers to which it advertises an address.
type Advertiser struct {
	Node   string
	Peers  []string // the peers that get the route by a working session, in configuration order
	Reason Reason   // why Peers is empty
}

// Advertisers returns an entry for each known node, sorted by name, with the BGP peers to which the
// node advertises address or the reason why it does not. The list is empty if no Service on the
// address has both a usable endpoint and a BGP advertisement. Equal snapshots give equal results on
// every node. A node that is about to withdraw its route counts as having withdrawn it.
func Advertisers(s Snapshot, address netip.Addr) []Advertiser {
	if len(s.Config.BGP.Peers) == 0 {
		return nil
	}
	s.Services = slices.DeleteFunc(slices.Clone(s.Services), func(svc Service) bool {
		return !slices.Contains(svc.Addresses, address)
	})
	v := newView(s, 0)
	everywhere := make([]bool, len(s.Config.Advertisements))
	for i, a := range s.Config.Advertisements {
		everywhere[i] = a.BGP != nil
	}
	if len(v.routedServices(address, everywhere)) == 0 {
		return nil
	}
	out := make([]Advertiser, len(v.nodes))
	for index := range v.nodes {
		v.self = index
		out[index] = v.advertiser(address)
	}
	return out
}

// Routed returns the nodes that advertise each address by BGP, sorted by name. It agrees with
// Advertisers, but includes the nodes that have no session.
func Routed(s Snapshot) map[netip.Addr][]string {
	return nodesByAddress(s, (*view).receivingPeers)
}

// Advertising is like Routed, but omits the nodes that have no session for an address.
func Advertising(s Snapshot) map[netip.Addr][]string {
	return nodesByAddress(s, (*view).connectedPeers)
}

// nodesByAddress returns, for each address, the sorted nodes that advertise it to one of peers.
func nodesByAddress(s Snapshot, peers func(*view, advertisedAddress) []string) map[netip.Addr][]string {
	out := map[netip.Addr][]string{}
	if len(s.Config.BGP.Peers) == 0 {
		return out
	}
	v := newView(s, 0)
	for index := range v.nodes {
		v.self = index
		ownTier, ok := v.nodes[index].bgpTier()
		if !ok {
			continue
		}
		for _, a := range v.advertisedAddresses(ownTier) {
			if len(peers(v, a)) > 0 {
				out[a.address] = append(out[a.address], v.names[index])
			}
		}
	}
	return out
}

// advertiser returns the BGP peers to which node v.self advertises address, or the reason why it
// does not. The address must belong to a Service with a BGP advertisement.
func (v *view) advertiser(address netip.Addr) Advertiser {
	h := Advertiser{Node: v.names[v.self]}
	self := &v.nodes[v.self]
	if self.away() {
		h.Reason = NoAnnouncer
		return h
	}
	h.Reason = cmp.Or(self.excluded, v.cannotAdvertise(address))
	if h.Reason != "" {
		return h
	}
	ownTier, ok := self.bgpTier()
	routed := v.routedServices(address, v.selectedHere())
	services := v.servedServices(address, routed, ownTier)
	if !ok || (ownTier.isDrained() && len(services) == 0) {
		h.Reason = Draining
		return h
	}
	if len(services) == 0 {
		h.Reason = cmp.Or(self.member.Unfit, self.leaveReason(), NoLocalEndpoint)
		if len(v.wonServices(address, routed, ownTier)) > 0 {
			h.Reason = Booted
		}
		return h
	}
	a := advertisedAddress{address: address, services: services}
	switch peers := v.connectedPeers(a); {
	case len(v.receivingPeers(a)) == 0:
		h.Reason = NoPeer
	case len(peers) == 0:
		h.Reason = NoBGPSession
	default:
		h.Peers = peers
	}
	return h
}

// cannotAdvertise returns the reason why node v.self could not advertise address by BGP even if it
// were the only node, or "" if it could.
func (v *view) cannotAdvertise(address netip.Addr) Reason {
	services := v.routedServices(address, v.selectedHere())
	switch {
	case len(services) == 0:
		return NotSelected
	case !slices.ContainsFunc(services, func(c routedService) bool { return v.serves([]routedService{c}) }):
		return NoLocalEndpoint
	case len(v.receivingPeers(advertisedAddress{address: address, services: services})) == 0:
		return NoPeer
	}
	return ""
}

// receivingPeers returns the names of the BGP peers to which node v.self advertises a.
func (v *view) receivingPeers(a advertisedAddress) []string {
	var out []string
	for _, p := range v.nodes[v.self].peers {
		if slices.Contains(p.Families, config.FamilyOf(a.address)) && v.isForPeer(*p, a) {
			out = append(out, p.Name)
		}
	}
	return out
}

// connectedPeers returns the receivingPeers with which node v.self has a session for a.
func (v *view) connectedPeers(a advertisedAddress) []string {
	self := v.nodes[v.self].member
	return slices.DeleteFunc(v.receivingPeers(a), func(peer string) bool { return !self.HasSession(peer, config.FamilyOf(a.address)) })
}

// isForPeer reports whether any BGP advertisement that applies to a sends its routes to peer p.
func (v *view) isForPeer(p config.Peer, a advertisedAddress) bool {
	return slices.ContainsFunc(a.services, func(c routedService) bool {
		return slices.ContainsFunc(c.advertisements, func(i int) bool { return v.config.Advertisements[i].SendsTo(p) })
	})
}
