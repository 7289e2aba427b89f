package config

import (
	"fmt"
	"slices"
	"strings"

	"go4.org/netipx"
)

// Warnings returns what is allowed in a configuration and yet may not be what
// was meant, in the order of the document. The lines are not known any more.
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
		if aside := c.setAside(p); len(aside) > 0 {
			out = append(out, Error{Path: path, Message: "contains addresses of nodes.excludeAddresses, which no Service gets: " + strings.Join(aside, ", ")})
		}
		if list := routers[p.Name]; list != "" {
			out = append(out, Error{Path: path, Message: "contains addresses that the network needs, which no Service gets: " + list})
		}
		if !p.AnnouncedByOthers && !coverages[i].layer2 && !coverages[i].bgp {
			out = append(out, Error{
				Path:    path,
				Message: "no advertisement selects this pool: its addresses are allocated but not announced",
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

// warnings returns what is odd about the advertisement alone. Of other links
// only their nodes know what they are.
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

// warnings returns what is odd about the Nodes.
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

// setAside returns the ranges of nodes.excludeAddresses that the pool has
// addresses of.
func (c Config) setAside(p Pool) []string {
	var out []string
	for _, r := range c.Nodes.Exclude {
		if slices.ContainsFunc(p.Ranges, r.Overlaps) {
			out = append(out, show(r))
		}
	}
	return out
}

// warnings returns what is odd about the pool alone.
func (p Pool) warnings() []string {
	var out []string
	if len(p.Ranges) == 0 && len(p.HostParts) == 0 {
		out = append(out, "all addresses are excluded: none can be allocated")
	}
	if i := slices.IndexFunc(p.Ranges, func(r netipx.IPRange) bool { return IsHostPart(r.From()) }); i >= 0 {
		out = append(out, show(p.Ranges[i])+" has no network part, so no client can reach it: move it from addresses to hostParts")
	}
	switch p.State {
	case Draining:
		out = append(out, "is draining: it allocates no new addresses")
	case Disabled:
		out = append(out, "is disabled: it allocates nothing, even on request")
	}
	restricted := len(p.Namespaces) > 0 || len(p.NamespaceSelector) > 0
	if p.EnforceNamespaces && !restricted {
		out = append(out, "enforceNamespaces has no effect: the pool is for all namespaces")
	}
	if len(p.NamespaceSelector) > 0 || !restricted {
		return out
	}
	for _, r := range p.Reservations {
		if !slices.Contains(p.Namespaces, r.Namespace) {
			out = append(out, fmt.Sprintf("has a reservation for %s/%s, but is not for namespace %s", r.Namespace, r.Name, r.Namespace))
		}
	}
	return out
}
