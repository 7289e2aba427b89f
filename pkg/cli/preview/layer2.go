package preview

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// layer2 describes how an IP is announced by ARP or NDP. It is zero if the IP is not.
type layer2 struct {
	announced     bool
	interfaces    []string // the owner's interfaces for the IP; nil if they are unknown
	reachesSubnet bool     // one of the interfaces is, or may be, in the IP's subnet
}

func layer2Of(o plan.Outcome, address netip.Addr) layer2 {
	v := o.Verdict(address)
	if v.Owner == "" || v.OwnerLinkDown() {
		return layer2{}
	}
	l := layer2{announced: true, interfaces: v.OwnerLinks}
	switch subnets := ownerSubnets(o.Snapshot, v); {
	case v.OwnerLinks == nil:
		l.reachesSubnet = true
	case len(subnets) > 0, v.NoSubnet:
		l.reachesSubnet = slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(address) })
	default:
		// An interface without an address may be in any LAN. The user has chosen it for a pool, but
		// not for an IP outside the pools.
		_, l.reachesSubnet = o.Snapshot.Config.PoolOf(address)
	}
	return l
}

// sameLANs reports whether l and other announce an IP in the same LANs. The interface in the IP's
// subnet may have another name on another owner.
func (l layer2) sameLANs(other layer2) bool {
	onlyInSubnet := func(l layer2) bool { return l.reachesSubnet && len(l.interfaces) <= 1 }
	if onlyInSubnet(l) && onlyInSubnet(other) {
		return true
	}
	return l.announced == other.announced && slices.Equal(l.interfaces, other.interfaces)
}

// ownerSubnets returns the subnets of the interfaces on which v's IP is announced, and of their
// gateways. It returns only subnets of the IP's family that identify a LAN.
func ownerSubnets(s plan.Snapshot, v *plan.Verdict) (subnets []netip.Prefix) {
	for _, link := range ownerLinks(s, v) {
		subnets = append(subnets, link.Prefixes...)
		for _, ad := range s.Config.Advertisements {
			if ad.Layer2 != nil && link.Matches(ad.Layer2.Interfaces) {
				for _, g := range ad.Layer2.Gateways {
					subnets = append(subnets, g.Subnet)
				}
			}
		}
	}
	return slices.DeleteFunc(subnets, func(p netip.Prefix) bool { return !IsLAN(p) || p.Addr().Is4() != v.Address.Is4() })
}

// ownerLinks returns the interfaces on which v's IP is announced.
func ownerLinks(s plan.Snapshot, v *plan.Verdict) []plan.Link {
	return slices.DeleteFunc(slices.Clone(linksOf(s, v.Owner)), func(l plan.Link) bool { return !slices.Contains(v.OwnerLinks, l.Name) })
}

// IsLAN reports whether a prefix identifies the LAN of an interface. A /0, a single IP and a
// link-local prefix do not.
func IsLAN(p netip.Prefix) bool {
	return p.Bits() > 0 && !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast()
}

// linksOf returns the interfaces that node reports.
func linksOf(s plan.Snapshot, node string) []plan.Link {
	if node == s.Node {
		return s.Links
	}
	if i := slices.IndexFunc(s.Members, func(m plan.Member) bool { return m.Name == node }); i >= 0 {
		return s.Members[i].Links
	}
	return nil
}

// whyNoLayer2 explains an election result without a working owner. The harm's kind applies if the
// IP has no BGP route either.
func whyNoLayer2(v *plan.Verdict) harm {
	switch {
	case v.OwnerLinkDown():
		return harm{Unannounced, "the interface is down on every eligible node"}
	case v.Reason == plan.OnlyBGP:
		return harm{Unannounced, "no advertisement with layer2 selects its pool and its Services"}
	case v.Reason != plan.NoEligibleNode:
		return harm{Unannounced, v.Reason.Meaning()}
	case len(v.LeftOut) == 0: // there was no election, so only BGP advertisements select the IP
		return harm{Unannounced, whyNoRoute}
	case v.LeftOut[plan.NoLocalEndpoint] > 0:
		return harm{Unannounced, "externalTrafficPolicy is Local, and no eligible node has a ready pod"}
	case v.LeftOut[plan.NoInterface] > 0:
		return harm{NoInterface, "no selected node reports a suitable interface"}
	}
	return harm{Unannounced, "each Node is unselected, is excluded, or has no running announcer"}
}
