package diagnose

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file compares the nodes' network settings. A difference is only informational, unless it is
// known to break clients.

const hostsCheck = "hosts"

// settings returns the settings of a node's interface that should be equal on all nodes, such as
// the MTU and sysctls, by name. It omits settings that the announcer does not report.
func settings(s debugapi.Summary, link string) map[string]string {
	l := hostLink(s, link)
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
		ofFamily := func(a netip.Addr) bool { return config.FamilyOf(a) == family }
		out[string(family)+" address"] = presence[slices.ContainsFunc(l.Addresses, ofFamily)]
		out[string(family)+" default route"] = presence[slices.Contains(l.DefaultRoutes, family)]
	}
	return out
}

// comparison maps each setting's name to the nodes, grouped by their value for it.
type comparison map[string]byText

func (c comparison) add(s debugapi.Summary, link string) {
	for name, value := range settings(s, link) {
		if c[name] == nil {
			c[name] = byText{}
		}
		c[name].add(value, s.Node)
	}
}

// differences describes the settings in which a node's interface differs from all other healthy
// nodes on the same LAN. It returns "" if there are none.
func (f facts) differences(node, link string) string {
	own := f.Reports.Summaries[node]
	ownSettings := settings(own, link)
	if len(ownSettings) == 0 {
		return ""
	}
	hasProblem := map[string]bool{node: true}
	for _, t := range f.problems.all {
		hasProblem[t.Node] = true
	}
	lan := linkNamed(own.Member.Links, link)
	others := comparison{}
	for _, s := range f.summaries {
		if facing := lan.Facing(s.Member.Links); !hasProblem[s.Node] && len(facing) > 0 {
			others.add(s, facing[0].Name)
		}
	}
	var found []string
	for name, value := range ownSettings {
		if values := others[name]; len(values) > 0 && values[value] == nil {
			found = append(found, fmt.Sprintf("%s is %s (%s)", name, value, valuesOn(values)))
		}
	}
	if len(found) == 0 {
		return ""
	}
	slices.Sort(found)
	return onLink(node, link) + " differs from other nodes: " + strings.Join(found, "; ")
}

func valuesOn(values byText) string { return strings.Join(values.sentences("%[2]s on %[1]s"), ", ") }

// linkNamed returns the interface with the given name, or a Link with only Name set if there is
// none.
func linkNamed(links []plan.Link, name string) plan.Link {
	if i := slices.IndexFunc(links, func(l plan.Link) bool { return l.Name == name }); i >= 0 {
		return links[i]
	}
	return plan.Link{Name: name}
}

// mainLink returns the interface that has the Node's IP, or else one with a default route, or else
// the zero Link.
func mainLink(s debugapi.Summary) (main plan.Link) {
	for _, l := range s.Member.Links {
		if l.NodeIP || l.Default && main.Name == "" {
			main = l
		}
	}
	return main
}

// hosts reports node settings that break clients. If there are none, it shows how the nodes'
// network settings differ.
func hosts(f facts) Check {
	const name = hostsCheck
	if harmful := harmfulSettings(f); harmful != nil {
		return harmful[0]
	}
	all := comparison{}
	var unreported, differing []string
	for _, s := range f.summaries {
		all.add(s, mainLink(s).Name)
		if !slices.ContainsFunc(s.Host, debugapi.HostLink.Detailed) {
			unreported = append(unreported, s.Node)
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(all)) {
		if len(all[setting]) > 1 {
			differing = append(differing, setting+" is "+valuesOn(all[setting]))
		}
	}
	switch {
	case len(unreported) > 0:
		return unknown(name, "forwarding and routes are not reported by "+list(unreported), "that needs v0.5.0 or later there")
	case len(differing) > 0:
		return Check{name, OK, "the nodes differ, which may be intended: " + strings.Join(differing, "; "), ""}
	}
	return Check{name, OK, "the nodes agree in forwarding, default routes, and the settings of their main interface", ""}
}

// harmfulSettings returns one finding for all node settings that are known to break clients:
// duplicate MACs, and BGP nodes without a default route. It returns nil if there are none.
func harmfulSettings(f facts) []Check {
	found := slices.Concat(sharedMACs(f), speakersWithoutDefaultRoute(f))
	if len(found) == 0 {
		return nil
	}
	return []Check{merged(found)}
}

const sameMACRemedy = "give each interface its own MAC; clones derive that of a bond or bridge from /etc/machine-id"

// sameMAC returns a sentence that lists the nodes on one LAN that share the MAC of the given
// interface, or "" if the MAC is unique.
func (f facts) sameMAC(node, link string) string {
	members := f.Reports.Plan.World.Members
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
			twins = append(twins, onLink(members[i].Name, facing[at].Name))
		}
	}
	if len(twins) < 2 {
		return ""
	}
	return output.ShortList(twins) + " have the same MAC, " + own.MAC
}

// sharedMACs fails if nodes share a MAC on a LAN where Service IPs are announced. Other interfaces,
// such as a bridge for local guests, may share a MAC on purpose.
func sharedMACs(f facts) []Check {
	used := map[string][]string{} // the names of interfaces, by owner
	for i := range f.Reports.Plan.Verdicts {
		v := &f.Reports.Plan.Verdicts[i]
		used[v.Owner] = append(used[v.Owner], v.OwnerLinks...)
	}
	lans := map[string]plan.Link{}
	for _, m := range f.Reports.Plan.World.Members {
		for _, l := range m.Links {
			if slices.Contains(used[m.Name], l.Name) {
				lans[fmt.Sprint(l.Name, l.Prefixes)] = l
			}
		}
	}
	var seen []string
	for _, lan := range lans {
		taken := map[string]bool{}
		for _, m := range f.Reports.Plan.World.Members {
			for _, l := range lan.Facing(m.Links) {
				if taken[l.MAC] {
					seen = append(seen, f.sameMAC(m.Name, l.Name))
				}
				taken[l.MAC] = true
			}
		}
	}
	seen = slices.DeleteFunc(distinct(seen), func(text string) bool { return text == "" })
	if len(seen) == 0 {
		return nil
	}
	return []Check{{hostsCheck, Fail, lines(seen), sameMACRemedy}}
}
