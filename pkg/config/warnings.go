package config

import (
	"fmt"
	"slices"
	"strings"

	"go4.org/netipx"
)

// Warnings returns the settings in c that are valid but probably unintended, grouped by section.
// The warnings have paths but no line numbers.
func Warnings(c Config) []Error {
	var out []Error
	if !slices.ContainsFunc(c.Pools, func(p Pool) bool { return p.AutoAssign && p.State == Active }) {
		out = append(out, Error{
			Path:    "pools",
			Message: "no active pool has autoAssign: Services that ask for no pool or address get none",
		})
	}
	routers, coverages := c.routersByPool(), c.coverages()
	for i, p := range c.Pools {
		path := poolPath(i, p)
		for _, message := range p.warnings() {
			out = append(out, Error{Path: path, Message: message})
		}
		if aside := c.excludedNodeRanges(p); len(aside) > 0 {
			out = append(out, Error{Path: path, Message: "contains addresses of nodes.excludeAddresses, which no Service gets: " + strings.Join(aside, ", ")})
		}
		if list := routers[p.Name]; list != "" {
			out = append(out, Error{Path: path, Message: "contains addresses that the network needs, which no Service gets: " + list})
		}
		if !p.AnnouncedByOthers && !coverages[i].layer2 && !coverages[i].bgp {
			out = append(out, Error{
				Path:    path,
				Message: "no advertisement selects this pool: its addresses are allocated but not announced; if another program announces them, set announcedByOthers",
			})
		}
	}
	for _, u := range UnroutedFamilies(c) {
		if !u.Layer2 {
			out = append(out, u.Warning)
		}
	}
	for i, a := range c.Advertisements {
		for _, message := range a.warnings() {
			out = append(out, Error{Path: fmt.Sprintf("advertisements[%d] (%s)", i, a.Name), Message: message})
		}
	}
	return append(append(out, bgpWarnings(c)...), c.Nodes.warnings()...)
}

// warnings returns a warning for each layer 2 interface of a that can never carry announcements: lo
// and kube-ipvs0. Other interfaces can be checked only on the node.
func (a Advertisement) warnings() []string {
	var out []string
	if a.Layer2 == nil {
		return nil
	}
	for _, name := range []string{"lo", "kube-ipvs0"} {
		if slices.Contains(a.Layer2.Interfaces, name) {
			out = append(out, fmt.Sprintf("names the interface %s, which never carries announcements", name))
		}
	}
	return out
}

// warnings returns warnings about settings in the nodes section that have no effect.
func (n Nodes) warnings() []Error {
	var out []Error
	for i, m := range n.Inventory {
		if m.Decommissioned && !n.DeleteGone {
			out = append(out, Error{
				Path:    fmt.Sprintf("nodes.inventory[%d].decommissioned", i),
				Message: "no Node is deleted without nodes.deleteGone: it only gets an event",
			})
		}
	}
	if n.Source == SourceStatic && n.Metal3.Namespace != "" {
		out = append(out, Error{Path: "nodes.metal3", Message: "has no effect without nodes.source: metal3"})
	}
	return out
}

// excludedNodeRanges returns the ranges of nodes.excludeAddresses that overlap p, formatted for a
// message.
func (c Config) excludedNodeRanges(p Pool) []string {
	var out []string
	for _, r := range c.Nodes.Exclude {
		if slices.ContainsFunc(p.Ranges, r.Overlaps) {
			out = append(out, formatRange(r))
		}
	}
	return out
}

// warnings returns the warnings about p that do not depend on the rest of the configuration.
func (p Pool) warnings() []string {
	var out []string
	if len(p.Ranges) == 0 && len(p.HostParts) == 0 {
		out = append(out, "all addresses are excluded: none can be allocated")
	}
	if i := slices.IndexFunc(p.Ranges, func(r netipx.IPRange) bool { return IsHostPart(r.From()) }); i >= 0 {
		out = append(out, formatRange(p.Ranges[i])+" has no network part, so no client can reach it: move it from addresses to hostParts")
	}
	switch p.State {
	case Draining:
		out = append(out, "is draining: it allocates no new addresses")
	case Disabled:
		out = append(out, "is disabled: it allocates nothing, even on request")
	}
	restricted := len(p.Namespaces) > 0 || len(p.NamespaceSelector) > 0
	enforced := p.EnforceNamespaces != nil && *p.EnforceNamespaces
	if enforced && !restricted {
		out = append(out, "enforceNamespaces has no effect: the pool is for all namespaces")
	}
	return out
}
