package observed

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// HostLink returns the settings that a node reports for the named interface. If it reports none,
// only Name is set, and ReversePath is -1 (unknown).
func HostLink(s debugapi.Summary, name string) debugapi.HostLink {
	if i := slices.IndexFunc(s.Host, func(l debugapi.HostLink) bool { return l.Name == name }); i >= 0 {
		return s.Host[i]
	}
	return debugapi.HostLink{Name: name, ReversePath: -1}
}

// linkNamed returns the interface with the given name, or a Link with only Name set if there is
// none.
func linkNamed(links []plan.Link, name string) plan.Link {
	if i := slices.IndexFunc(links, func(l plan.Link) bool { return l.Name == name }); i >= 0 {
		return links[i]
	}
	return plan.Link{Name: name}
}

// MainLink returns the interface that has the Node's IP, or else one with a default route, or else
// the zero Link.
func MainLink(s debugapi.Summary) (main plan.Link) {
	for _, l := range s.Member.Links {
		if l.NodeIP || l.Default && main.Name == "" {
			main = l
		}
	}
	return main
}

// OwnerLink returns the first interface on which an address is announced, or a placeholder.
func OwnerLink(v *plan.Verdict) string {
	if len(v.OwnerLinks) == 0 {
		return "INTERFACE"
	}
	return v.OwnerLinks[0]
}

// GatewaysByLink returns the layer2.gateways of all advertisements, keyed by the name of the
// interface in links that reaches each gateway.
func GatewaysByLink(c config.Config, links []plan.Link) map[string][]netip.Addr {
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

// HasFamily reports whether one of addresses belongs to family.
func HasFamily(addresses []netip.Addr, family config.Family) bool {
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool { return config.FamilyOf(a) == family })
}

// settings returns the settings of a node's interface that should be equal on all nodes, such as
// the MTU and sysctls, by name. It omits settings that the announcer does not report.
func settings(s debugapi.Summary, link string) map[string]string {
	l := HostLink(s, link)
	out := map[string]string{}
	if l.MTU > 0 {
		out["MTU"] = strconv.Itoa(l.MTU)
	}
	if l.ReversePath >= 0 {
		out["rp_filter"] = strconv.Itoa(l.ReversePath)
	}
	for name, value := range l.Sysctls {
		out[string(name)] = strconv.Itoa(value)
	}
	if !l.Detailed() {
		return out
	}
	out["kind"] = l.Kind
	off, state := linkNamed(s.Member.Links, link).ForwardingOff, map[bool]string{true: "enabled", false: "disabled"}
	out["IPv4 forwarding"] = state[off.IPv4 == ""]
	out["IPv6 forwarding"] = state[off.IPv6 == ""]
	presence := map[bool]string{true: "present", false: "missing"}
	for _, family := range []config.Family{config.IPv4, config.IPv6} {
		out[string(family)+" address"] = presence[HasFamily(l.Addresses, family)]
		out[string(family)+" default route"] = presence[slices.Contains(l.DefaultRoutes, family)]
	}
	return out
}

// NodeSettings maps each setting's name to the nodes, grouped by their value for it.
type NodeSettings map[string]finding.NodesByText

// Add records the settings of the named interface of the node that s describes.
func (c NodeSettings) Add(s debugapi.Summary, link string) {
	for name, value := range settings(s, link) {
		if c[name] == nil {
			c[name] = finding.NodesByText{}
		}
		c[name].Add(value, s.Node)
	}
}

// Differences describes the settings in which a node's interface differs from all other healthy
// nodes on the same LAN. It returns "" if there are none.
func (obs State) Differences(node, link string) string {
	own := obs.Reports.Summaries[node]
	ownSettings := settings(own, link)
	if len(ownSettings) == 0 {
		return ""
	}
	hasProblem := map[string]bool{node: true}
	for _, t := range obs.Problems.All {
		hasProblem[t.Node] = true
	}
	lan := linkNamed(own.Member.Links, link)
	others := NodeSettings{}
	for _, s := range obs.Summaries {
		if facing := lan.Facing(s.Member.Links); !hasProblem[s.Node] && len(facing) > 0 {
			others.Add(s, facing[0].Name)
		}
	}
	var found []string
	for name, value := range ownSettings {
		if values := others[name]; len(values) > 0 && values[value] == nil {
			found = append(found, fmt.Sprintf("%s is %s (%s)", name, value, DescribeValues(values)))
		}
	}
	if len(found) == 0 {
		return ""
	}
	slices.Sort(found)
	return finding.OnLink(node, link) + " differs from other nodes: " + strings.Join(found, "; ")
}

// DescribeValues formats the values of one setting, for example "1500 on n1 and n2, 9000 on n3".
func DescribeValues(values finding.NodesByText) string {
	return strings.Join(values.Sentences("%[2]s on %[1]s"), ", ")
}

// SameMAC returns a sentence that lists the nodes on one LAN that share the MAC of the given
// interface, or "" if the MAC is unique.
func (obs State) SameMAC(node, link string) string {
	members := obs.Reports.Plan.World.Members
	i := slices.IndexFunc(members, func(m plan.Member) bool { return m.Name == node })
	if i < 0 {
		return ""
	}
	own := linkNamed(members[i].Links, link)
	same := func(l plan.Link) bool { return l.MAC == own.MAC && l.MAC != "" && l.Up }
	var twins []string
	for i := range members {
		if !slices.ContainsFunc(members[i].Links, same) {
			continue
		}
		facing := own.Facing(members[i].Links)
		if at := slices.IndexFunc(facing, same); at >= 0 {
			twins = append(twins, finding.OnLink(members[i].Name, facing[at].Name))
		}
	}
	if len(twins) < 2 {
		return ""
	}
	return output.ShortList(twins) + " have the same MAC, " + own.MAC
}

// LacksDefaultRoute reports whether the node with interface l is known to have no default route for
// family.
func LacksDefaultRoute(l debugapi.HostLink, family config.Family) bool {
	return l.Detailed() && !slices.Contains(l.DefaultRoutes, family)
}

// IgnoresRouters reports whether the kernel ignores IPv6 router advertisements on an interface
// because accept_ra is 1, which has no effect on a host that forwards. It is false for IPv4.
func IgnoresRouters(l debugapi.HostLink, family config.Family) bool {
	return family == config.IPv6 && l.Sysctls[debugapi.AcceptRA] == 1
}

// WithDefaultRoute returns the nodes that report a default route for family.
func (obs State) WithDefaultRoute(family config.Family) (nodes []string) {
	for i := range obs.Summaries {
		if s := &obs.Summaries[i]; len(s.Host) > 0 && slices.Contains(s.Host[0].DefaultRoutes, family) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}
