package decide

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// leadsToClients reports whether clients of v.Address may be behind interface l. That is the case
// if l has a default route, or if the address is announced on l, by ARP or NDP or to a BGP peer.
func leadsToClients(l plan.Link, v *plan.Verdict, c config.Config) bool {
	announces := func(on plan.Link) bool { return on.Name == l.Name }
	isThere := func(p config.Peer) bool {
		return p.Interface == l.Name || p.Address.Zone() == l.Name || inSubnet(l, p.Address)
	}
	return l.Default || slices.ContainsFunc(v.Links, announces) || v.Routed != nil && slices.ContainsFunc(c.BGP.Peers, isThere)
}

func inSubnet(l plan.Link, a netip.Addr) bool {
	return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isUnplugged reports whether the interface of the Node's IP is down or recovering, and no other
// interface in that subnet is up.
func isUnplugged(s plan.Snapshot) bool {
	own := pingAddress(s, s.Node)
	for _, l := range s.Links {
		if l.NodeIP && l.Address.IsValid() { // the Node may list an ExternalIP first
			own = l.Address
		}
	}
	inLAN := func(l plan.Link) bool { return inSubnet(l, own) }
	return slices.ContainsFunc(s.Links, inLAN) && !slices.ContainsFunc(s.Links, func(l plan.Link) bool { return l.Up && inLAN(l) })
}

// reachesClients reports whether an interface with a carrier leads to clients of v.Address.
func reachesClients(s plan.Snapshot, v *plan.Verdict) bool {
	return slices.ContainsFunc(s.Links, func(l plan.Link) bool { return l.HasCarrier() && leadsToClients(l, v, s.Config) })
}

// relayLinks returns the interface that receives packets relayed by other nodes to own, this node's
// IPv4 address. It also returns an interface in another network that leads to IPv4 clients of an IP
// with connection draining. Either name is empty if there is none.
func relayLinks(p Plan, own netip.Addr) (relay, client string) {
	s := p.snapshot
	in, ok := receivingLink(s.Links, own)
	if !ok {
		return "", ""
	}
	for _, l := range s.Links {
		// An unplugged interface keeps its subnets and routes, but leads to no clients.
		if !l.HasCarrier() || !inOtherIPv4Network(l, in, own) {
			continue
		}
		hasClients := func(a address) bool { return a.Linger > 0 && a.Address.Is4() && leadsToClients(l, a.Verdict, s.Config) }
		if slices.ContainsFunc(p.addresses, hasClients) {
			return in.Name, l.Name
		}
	}
	return in.Name, ""
}

// receivingLink returns the interface on which packets for own arrive. Among the interfaces in the
// subnet of own, it prefers those with a carrier, and then the interface that has the address.
func receivingLink(links []plan.Link, own netip.Addr) (plan.Link, bool) {
	candidates := slices.DeleteFunc(slices.Clone(links), func(l plan.Link) bool { return !inSubnet(l, own) })
	if len(candidates) == 0 {
		return plan.Link{}, false
	}
	if slices.ContainsFunc(candidates, plan.Link.HasCarrier) {
		candidates = slices.DeleteFunc(candidates, func(l plan.Link) bool { return !l.HasCarrier() })
	}
	// If the Node's first IP is IPv6, Address is that IP, and own is usually on the same interface.
	at := slices.IndexFunc(candidates, func(l plan.Link) bool { return l.Address == own || l.NodeIP })
	return candidates[max(at, 0)], true
}

// inOtherIPv4Network reports whether l has IPv4, and is neither relay nor a second port in the LAN of
// relay. own is this node's address in that LAN.
func inOtherIPv4Network(l, relay plan.Link, own netip.Addr) bool {
	if !inSubnet(l, own) {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Addr().Is4() })
	}
	return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool {
		// DHCP clients add host routes and link-local routes, which lead to no other network.
		isSubnet := !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast()
		return p.Addr().Is4() && isSubnet && !slices.Contains(relay.Prefixes, p)
	})
}

// nodeMACs returns the source MACs of the nodes' interfaces, also if a node's announcer is down.
func nodeMACs(s plan.Snapshot) (out [][6]byte) {
	add := func(text string) {
		if mac, err := hex.DecodeString(strings.ReplaceAll(text, ":", "")); err == nil && len(mac) == 6 {
			out = append(out, [6]byte(mac))
		}
	}
	for _, members := range [][]plan.Member{s.Members, s.Awaited, s.Departed} {
		for i := range members {
			for _, l := range members[i].Links {
				add(l.MAC)
				for _, port := range l.PortMACs {
					add(port)
				}
			}
		}
	}
	return out
}
