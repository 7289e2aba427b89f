package diagnose

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sideLinks returns the interfaces without a default route on which a node responds to ARP or NDP
// for at least one IP that satisfies counts.
func sideLinks(s debugapi.Summary, counts func(netip.Addr, debugapi.Answer, plan.Link) bool) (links []plan.Link) {
	for _, l := range s.Member.Links {
		for address, answer := range s.Answers {
			if !l.Default && slices.Contains(answer.Links, l.Name) && counts(address, answer, l) {
				links = append(links, l)
				break
			}
		}
	}
	return links
}

// linksWithoutDefaultRoute returns the interfaces without a default route on which ARP or BGP
// attracts IPv4 traffic. IPv6 has no reverse path filter.
func linksWithoutDefaultRoute(s debugapi.Summary) []plan.Link {
	links := sideLinks(s, func(address netip.Addr, _ debugapi.Answer, _ plan.Link) bool { return address.Is4() })
	for _, l := range bgpSideLinks(s, func(_ plan.Link, family config.Family) bool { return family == config.IPv4 }) {
		if !slices.ContainsFunc(links, func(other plan.Link) bool { return other.Name == l.Name }) {
			l.DropsIPv4 = false // a routing daemon may have added routes to the clients, so this is no proof
			links = append(links, l)
		}
	}
	return links
}

// reversePath checks whether rp_filter drops requests. Strict mode drops a request whose reply
// would leave by another interface, which can happen only on an interface without the default
// route. On an interface without an IPv4 address, loose mode acts like strict mode.
func reversePath(obs observed.State) finding.Finding {
	const name = "rp_filter"
	const do = "on each node in that network: sysctl net.ipv4.conf.all.rp_filter net.ipv4.conf.INTERFACE.rp_filter; neither may be 1, nor 2 if the interface has no IPv4 address"
	var closed, strict, unknownLinks, loose, observers []string
	for _, s := range obs.Summaries {
		if s.ObserveOnly {
			observers = append(observers, s.Node)
		}
		for _, link := range linksWithoutDefaultRoute(s) {
			where := finding.OnLink(s.Node, link.Name)
			switch host := observed.HostLink(s, link.Name); {
			case link.DropsIPv4:
				closed = append(closed, where)
			case host.ReversePath < 0:
				unknownLinks = append(unknownLinks, where)
			case host.ReversePath == 1, host.ReversePath == 2 && host.NoIPv4:
				strict = append(strict, where)
			default:
				loose = append(loose, where)
			}
		}
	}
	const without = "addresses are announced on interfaces without the default route, "
	switch {
	case len(closed) > 0:
		return finding.Failure(name, "all IPv4 is dropped on interfaces without an IPv4 address, by "+finding.List(closed), advice.RPFilter("INTERFACE"))
	case len(strict) > 0:
		return finding.Warning(name, without+"where strict filtering drops requests from clients that are not routed via that interface, by "+finding.List(strict), do)
	case len(observers) > 0:
		return finding.Inconclusive(name, "these announcers only observe, so they use no interface: "+finding.List(observers), do)
	case len(unknownLinks) > 0:
		return finding.Inconclusive(name, without+"where strict filtering would drop requests, by "+finding.List(unknownLinks), do)
	case len(obs.Summaries) == 0:
		return finding.Inconclusive(name, finding.NoAnnouncer, do)
	case len(obs.Unread) > 0:
		return finding.Inconclusive(name, fmt.Sprintf("only %d of %d announcers could be queried", len(obs.Summaries), len(obs.Summaries)+len(obs.Unread)), do)
	case len(loose) > 0:
		return finding.Pass(name, without+"and their filter is not strict: "+finding.List(loose))
	}
	return finding.Pass(name, "every address is announced on an interface with a default route, where strict filtering drops nothing")
}

// replies returns at most one finding, about nodes whose replies may leave by another interface
// than the requests arrived on. Nodes cannot test such asymmetric routing, because that needs a
// client behind a router.
func replies(obs observed.State) []finding.Finding {
	byBGP, byLayer2 := bgpReplies(obs), layer2Replies(obs)
	if byBGP == nil {
		return byLayer2
	}
	if byLayer2 != nil {
		byBGP[0].Seen += "\n" + byLayer2[0].Seen
	}
	return byBGP
}

func layer2Replies(obs observed.State) []finding.Finding {
	var aside []string
	for _, s := range obs.Summaries {
		if !slices.ContainsFunc(s.Member.Links, func(l plan.Link) bool { return l.Default }) {
			continue
		}
		gateways := observed.GatewaysByLink(obs.Reports.Snapshot.Config, s.Member.Links)
		detour := func(address netip.Addr, answer debugapi.Answer, l plan.Link) bool {
			return answer.Owns && !observed.HasFamily(gateways[l.Name], config.FamilyOf(address))
		}
		for _, l := range sideLinks(s, detour) {
			aside = append(aside, finding.OnLink(s.Node, l.Name))
		}
	}
	if len(aside) == 0 {
		return nil
	}
	return []finding.Finding{finding.Inconclusive("replies", "replies to clients behind a router leave by the default route, and not by the interface of the address, on "+finding.List(aside),
		"try it from such a client: a router or firewall that checks sources drops them; then name the router of that interface in layer2.gateways (docs/datapath.md)")}
}

const asymmetricRouting = "docs/bgp.md#a-peer-on-a-second-interface"

// bgpSideLinks returns the interfaces of a node that have no default route, but receive Service
// traffic from a BGP peer. An interface is included only if counts returns true for it and one of
// the session's IP families.
func bgpSideLinks(s debugapi.Summary, counts func(plan.Link, config.Family) bool) (links []plan.Link) {
	for _, l := range s.Member.Links {
		attractsTraffic := func(b debugapi.BGPSession) bool {
			hasFamily := slices.ContainsFunc(b.Families, func(f config.Family) bool { return counts(l, f) })
			return b.Wanted > 0 && hasFamily && sessionLink(s, b) == l.Name
		}
		if !l.Default && slices.ContainsFunc(s.BGP, attractsTraffic) {
			links = append(links, l)
		}
	}
	return links
}

// sessionLink returns the name of the interface on which traffic from the peer of session b
// arrives. It returns "" if that is unknown, for example if the peer is a daemon on the node
// itself.
func sessionLink(s debugapi.Summary, b debugapi.BGPSession) string {
	// The local address is the routes' next hop. Several interfaces may be in its subnet.
	local, _ := netip.ParseAddr(b.Local) // no interface has an invalid address
	for _, l := range s.Host {
		if slices.Contains(l.Addresses, local) {
			return l.Name
		}
	}
	// If the local address is on a loopback interface, fall back to the peer's address. An unnumbered
	// session has the interface name as its address.
	for _, end := range []string{b.Local, b.Address} {
		address, _ := netip.ParseAddr(end) // an invalid address is in no subnet
		for _, l := range s.Member.Links {
			inSubnet := slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(address) })
			if inSubnet || l.Name == address.Zone() || l.Name == end {
				return l.Name
			}
		}
	}
	return ""
}

// bgpReplies warns about asymmetric routing: requests arrive from a BGP peer on one interface, and
// replies leave by the default route on another. Unlike with layer 2, this affects every client,
// because all are behind that router.
func bgpReplies(obs observed.State) []finding.Finding {
	var affected []string
	for _, s := range obs.Summaries {
		if !slices.ContainsFunc(s.Member.Links, func(l plan.Link) bool { return l.Default }) {
			continue
		}
		gateways := observed.GatewaysByLink(obs.Reports.Snapshot.Config, s.Member.Links)
		lacksGateway := func(l plan.Link, family config.Family) bool {
			return s.Datapath == nil || !observed.HasFamily(gateways[l.Name], family)
		}
		for _, l := range bgpSideLinks(s, lacksGateway) {
			// Replies that leave by another port in the same LAN reach the same router.
			if !slices.ContainsFunc(l.Facing(s.Member.Links), func(other plan.Link) bool { return other.Default }) {
				affected = append(affected, finding.OnLink(s.Node, l.Name))
			}
		}
	}
	if len(affected) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(
		"replies",
		"asymmetric routing: requests arrive from a BGP peer, and replies leave by the default route on another interface, on "+finding.List(affected),
		"a router or firewall that checks source addresses drops these replies: unless the nodes have routes to the clients via the peer, name it in layer2.gateways ("+asymmetricRouting+")",
	)}
}
