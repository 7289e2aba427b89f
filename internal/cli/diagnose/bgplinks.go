package diagnose

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const asymmetricRouting = "docs/bgp.md#a-peer-on-a-second-interface"

// bgpSideLinks returns the interfaces of a node that have no default route, but receive Service
// traffic from a BGP peer. An interface is included only if counts returns true for it and one of
// the session's IP families.
func bgpSideLinks(s debugapi.Summary, counts func(plan.Link, config.Family) bool) (links []plan.Link) {
	for _, l := range s.Member.Links {
		attractsTraffic := func(b debugapi.BGPSession) bool {
			hasFamily := slices.ContainsFunc(b.Families, func(f config.Family) bool { return counts(l, f) })
			return b.Wanted > 0 && hasFamily && sessionLink(s.Member.Links, b) == l.Name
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
func sessionLink(links []plan.Link, b debugapi.BGPSession) string {
	// The local address is the routes' next hop. If it is on a loopback interface, fall back to the
	// peer's address. An unnumbered session has the interface name as its address.
	for _, end := range []string{b.Local, b.Address} {
		address, _ := netip.ParseAddr(end) // an invalid address is in no subnet
		for _, l := range links {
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
func bgpReplies(f facts) []Check {
	var affected []string
	for _, s := range f.summaries {
		if !slices.ContainsFunc(s.Member.Links, func(l plan.Link) bool { return l.Default }) {
			continue
		}
		gateways := gatewaysByLink(f.Reports.Snapshot.Config, s.Member.Links)
		lacksGateway := func(l plan.Link, family config.Family) bool {
			ofFamily := func(g netip.Addr) bool { return config.FamilyOf(g) == family }
			return s.Datapath == nil || !slices.ContainsFunc(gateways[l.Name], ofFamily)
		}
		for _, l := range bgpSideLinks(s, lacksGateway) {
			affected = append(affected, onLink(s.Node, l.Name))
		}
	}
	if len(affected) == 0 {
		return nil
	}
	return []Check{{
		"replies", Warn,
		"asymmetric routing: requests arrive from a BGP peer, and replies leave by the default route on another interface, on " + list(affected),
		"a router or firewall that checks source addresses drops these replies: unless the nodes have routes to the clients via the peer, name it in layer2.gateways (" + asymmetricRouting + ")",
	}}
}
