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

// relayLinks returns the interface that receives packets relayed by other nodes, which is the one
// in the subnet of own, this node's IPv4 address. It also returns another interface that leads to
// IPv4 clients of an IP with connection draining. Either name is empty if there is none. An unplugged
// interface keeps its subnets and routes, so it is the last choice as relay, and leads to no clients.
func relayLinks(p Plan, own netip.Addr) (relay, client string) {
	s := p.snapshot
	working := slices.DeleteFunc(slices.Clone(s.Links), func(l plan.Link) bool { return !l.HasCarrier() })
	unplugged := slices.DeleteFunc(slices.Clone(s.Links), plan.Link.HasCarrier)
	links := slices.Concat(working, unplugged)
	at := slices.IndexFunc(links, func(l plan.Link) bool { return inSubnet(l, own) })
	if at < 0 {
		return "", ""
	}
	for i, l := range working {
		hasClients := func(a address) bool { return a.Linger > 0 && a.Address.Is4() && leadsToClients(l, a.Verdict, s.Config) }
		hasIPv4 := slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Addr().Is4() })
		if i != at && hasIPv4 && slices.ContainsFunc(p.addresses, hasClients) {
			return links[at].Name, l.Name
		}
	}
	return links[at].Name, ""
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
