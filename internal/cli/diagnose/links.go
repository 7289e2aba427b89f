package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// hostLink returns the settings that a node reports for the named interface. If it reports none,
// only Name is set, and ReversePath is -1 (unknown).
func hostLink(s debugapi.Summary, name string) debugapi.HostLink {
	if i := slices.IndexFunc(s.Host, func(l debugapi.HostLink) bool { return l.Name == name }); i >= 0 {
		return s.Host[i]
	}
	return debugapi.HostLink{Name: name, ReversePath: -1}
}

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
func reversePath(f facts) Check {
	const name = "rp_filter"
	const do = "on such a node: sysctl net.ipv4.conf.all.rp_filter net.ipv4.conf.INTERFACE.rp_filter; neither may be 1, nor 2 if the interface has no IPv4 address"
	var closed, strict, unknownLinks, loose, observers []string
	for _, s := range f.summaries {
		if s.ObserveOnly {
			observers = append(observers, s.Node)
		}
		for _, link := range linksWithoutDefaultRoute(s) {
			where := onLink(s.Node, link.Name)
			switch host := hostLink(s, link.Name); {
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
		return Check{name, Fail, "all IPv4 is dropped on interfaces without an IPv4 address, by " + list(closed), rpFilterRemedy("INTERFACE")}
	case len(strict) > 0:
		return Check{name, Warn, without + "where strict filtering drops requests from beyond the routes of that interface, by " + list(strict), do}
	case len(observers) > 0:
		return unknown(name, "these announcers only observe, so they use no interface: "+list(observers), do)
	case len(unknownLinks) > 0:
		return unknown(name, without+"where strict filtering would drop requests, by "+list(unknownLinks), do)
	case len(f.summaries) == 0:
		return unknown(name, noAnnouncer, do)
	case len(f.unread) > 0:
		return unknown(name, fmt.Sprintf("only %d of %d announcers could be asked", len(f.summaries), len(f.summaries)+len(f.unread)), do)
	case len(loose) > 0:
		return Check{name, OK, without + "and their filter is not strict: " + list(loose), ""}
	}
	return Check{name, OK, "every address is announced on an interface with a default route, where strict filtering drops nothing", ""}
}

// mtu warns if nodes in one subnet have different MTUs on their main interfaces. It cannot check
// the path MTU between them.
func mtu(f facts) Check {
	const name = "mtu"
	const do = "from a client: ping -M do -s 1472 NODE (1500 bytes); if that fails and smaller ones pass, the path has a smaller MTU"
	sizes := map[int][]string{}
	bySubnet := map[netip.Prefix]int{}
	mixedLAN := false // between subnets, a router reports packets that are too big
	unknownNodes := slices.Clone(f.unread)
	for _, s := range f.summaries {
		link := mainLink(s)
		size := hostLink(s, link.Name).MTU
		if size == 0 {
			unknownNodes = append(unknownNodes, s.Node)
			continue
		}
		sizes[size] = append(sizes[size], s.Node)
		for _, subnet := range link.Prefixes {
			mixedLAN = mixedLAN || cmp.Or(bySubnet[subnet], size) != size
			bySubnet[subnet] = size
		}
	}
	var groups []string
	for _, size := range slices.Sorted(maps.Keys(sizes)) {
		groups = append(groups, fmt.Sprintf("%d on %s", size, list(sizes[size])))
	}
	switch {
	case mixedLAN:
		return Check{name, Warn, "the interfaces with the Nodes' addresses differ: " + strings.Join(groups, "; "), "give all of them the MTU of the network; " + do}
	case len(f.summaries) == 0:
		return unknown(name, noAnnouncer, do)
	case len(unknownNodes) > 0:
		return unknown(name, strings.Join(append([]string{"the MTU is unknown: " + list(unknownNodes)}, groups...), "; "), do)
	case len(sizes) > 1:
		return Check{name, OK, "the nodes of each subnet have the same MTU: " + strings.Join(groups, "; "), ""}
	}
	return Check{name, OK, "all interfaces with a Node's address have the same MTU: " + groups[0] + "; the path between them is not checked", ""}
}

// replies returns at most one finding, about nodes whose replies may leave by another interface
// than the requests arrived on. Nodes cannot test such asymmetric routing, because that needs a
// client behind a router.
func replies(f facts) []Check {
	byBGP, byLayer2 := bgpReplies(f), layer2Replies(f)
	if byBGP == nil {
		return byLayer2
	}
	if byLayer2 != nil {
		byBGP[0].Seen += "\n" + byLayer2[0].Seen
	}
	return byBGP
}

func layer2Replies(f facts) []Check {
	var aside []string
	for _, s := range f.summaries {
		if !slices.ContainsFunc(s.Member.Links, func(l plan.Link) bool { return l.Default }) {
			continue
		}
		gateways := gatewaysByLink(f.Reports.Snapshot.Config, s.Member.Links)
		detour := func(address netip.Addr, answer debugapi.Answer, l plan.Link) bool {
			sameFamily := func(g netip.Addr) bool { return g.Is4() == address.Is4() }
			return answer.Owns && !slices.ContainsFunc(gateways[l.Name], sameFamily)
		}
		for _, l := range sideLinks(s, detour) {
			aside = append(aside, onLink(s.Node, l.Name))
		}
	}
	if len(aside) == 0 {
		return nil
	}
	return []Check{unknown("replies", "replies to clients behind a router leave by the default route, and not by the interface of the address, on "+list(aside),
		"try it from such a client: a router or firewall that checks sources drops them; then name the router of that interface in layer2.gateways (docs/datapath.md)")}
}

// gatewaysByLink returns the layer2.gateways of all advertisements, keyed by the name of the
// interface in links that reaches each gateway.
func gatewaysByLink(c config.Config, links []plan.Link) map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
	for _, ad := range c.Advertisements {
		if ad.Layer2 == nil {
			continue
		}
		for _, g := range ad.Layer2.Gateways {
			if l, ok := plan.GatewayLink(links, *ad.Layer2, g.Address); ok {
				out[l.Name] = append(out[l.Name], g.Address)
			}
		}
	}
	return out
}

// declineCommand returns the kubectl command that gets a Service a new IP because another host
// already uses the allocated one, or "" if there is no such IP. announced is the message of the
// Service's Announced condition.
func declineCommand(svc *v1.Service, announced string) string {
	marked := condition.UnannouncedIn(conditionOf(balancer.Allocated(svc)).Message)
	return unannounced.DeclineCommand(svc.Namespace, svc.Name, marked, announced)
}

// kernelRemedy returns the advice for a conflict in which a node's kernel responds to ARP or NDP
// for a Service IP. It suspects IPVS only if no other use of the IP is known.
func kernelRemedy(f facts, c debugapi.Conflict) string {
	if use := f.Uses.Describe(c.Address); use != "" {
		return c.Address.String() + " " + use + ": give the Service another address, unless that use is a leftover"
	}
	return "look for the address on " + c.Node + "; kube-proxy in IPVS mode puts it on kube-ipvs0, and then needs strictARP: true"
}

// conflicts fails if another host responds to ARP or NDP for a Service IP. It uses both the
// announcers' reports, which show a conflict first, and the Services' conditions, which still show
// it until a new owner has probed.
func conflicts(f facts) Check {
	const name = "conflicts"
	all := map[string]string{} // by address
	remedy := foreignRemedy
	for i := range f.Services.Value {
		if announced := balancer.Announced(&f.Services.Value[i]); announced != nil {
			for address, c := range condition.ConflictsIn(announced.Message) {
				all[address.String()] = c.Text
				if c.ProgramNode != "" {
					remedy = otherProgramRemedy(f, address, c.ProgramNode)
				}
			}
			if command := declineCommand(&f.Services.Value[i], announced.Message); command != "" {
				remedy = "no pool may overlap a DHCP range; for another address: " + command
			}
		}
	}
	for _, s := range f.summaries {
		for _, c := range s.Conflicts {
			all[c.Address.String()] = c.Describe(s.Node)
			switch c.Cause {
			case debugapi.KernelAnswers:
				remedy = kernelRemedy(f, c)
			case debugapi.OtherProgram:
				remedy = otherProgramRemedy(f, c.Address, c.Node)
			default:
			}
		}
	}
	switch {
	case len(all) > 0:
		return Check{name, Fail, condition.ForPeople(strings.Join(slices.Sorted(maps.Values(all)), "\n")), remedy}
	case f.Services.Why != "":
		return unknown(name, f.Services.Why, "")
	}
	return Check{name, OK, "no address conflict is reported", ""}
}
