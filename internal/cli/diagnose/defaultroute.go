package diagnose

import (
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ownerWithoutDefaultRoute warns if the node that announces address has no default route, and so
// cannot reply to clients behind a router. If no node has one, that counts as intended, unless the
// IP is public and the kernel ignores router advertisements.
func ownerWithoutDefaultRoute(f facts, _ *v1.Service, address netip.Addr) []Check {
	v, family := f.Reports.Verdict(address), config.FamilyOf(address)
	owner := f.Reports.Summaries[v.Owner]
	link := hostLink(owner, ownerLink(v))
	if !lacksDefaultRoute(link, family) {
		return nil
	}
	gateways := gatewaysByLink(f.Reports.Snapshot.Config, owner.Member.Links)[link.Name]
	hasGateway := slices.ContainsFunc(gateways, func(g netip.Addr) bool { return config.FamilyOf(g) == family })
	publicAndLost := !address.IsPrivate() && ignoresRouters(link, family)
	if hasGateway || len(f.withDefaultRoute(family)) == 0 && !publicAndLost {
		return nil
	}
	return []Check{f.noDefaultRoute(AddressFinding, v.Owner, link, family)}
}

// speakersWithoutDefaultRoute warns about each node that advertises an IP family by BGP but, unlike
// other nodes, has no default route for that family.
func speakersWithoutDefaultRoute(f facts) (found []Check) {
	for _, family := range []config.Family{config.IPv4, config.IPv6} {
		if len(f.withDefaultRoute(family)) == 0 {
			continue
		}
		for _, s := range f.summaries {
			link := hostLink(s, mainLink(s).Name)
			sends := slices.ContainsFunc(s.BGP, func(b debugapi.BGPSession) bool { return slices.Contains(b.Families, family) })
			if s.Advertises && sends && lacksDefaultRoute(link, family) {
				found = append(found, f.noDefaultRoute(hostsCheck, s.Node, link, family))
			}
		}
	}
	return found
}

func lacksDefaultRoute(l debugapi.HostLink, family config.Family) bool {
	return l.Detailed() && !slices.Contains(l.DefaultRoutes, family)
}

// ignoresRouters reports whether the kernel ignores IPv6 router advertisements on an interface
// because accept_ra is 1, which has no effect on a host that forwards. It is false for IPv4.
func ignoresRouters(l debugapi.HostLink, family config.Family) bool {
	return family == config.IPv6 && l.Sysctls[debugapi.AcceptRA] == 1
}

// withDefaultRoute returns the nodes that report a default route for family.
func (f facts) withDefaultRoute(family config.Family) (nodes []string) {
	for i := range f.summaries {
		if s := &f.summaries[i]; len(s.Host) > 0 && slices.Contains(s.Host[0].DefaultRoutes, family) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

func (f facts) noDefaultRoute(name, node string, l debugapi.HostLink, family config.Family) Check {
	c := Check{name, Warn, fmt.Sprintf("%s has no %s default route", node, family), "add the route on " + node}
	if others := f.withDefaultRoute(family); len(others) > 0 {
		c.Seen += ", unlike " + output.ShortList(others)
	}
	c.Seen += ", so clients behind a router get no reply from it unless another route covers them"
	if ignoresRouters(l, family) {
		c.Do += "; with forwarding and accept_ra=1 its kernel ignores router advertisements, so to use those: sysctl net/ipv6/conf/" + shell.Quote(l.Name) + "/accept_ra=2"
	}
	return c
}
