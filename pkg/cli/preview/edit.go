package preview

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// An Edit is a new configuration, and the state of the cluster to which it would be applied.
type Edit struct {
	Cluster plan.Snapshot // with the active configuration, or a zero Config if there is none
	Config  config.Config

	// Reallocated contains the allocations that the controller would replace, each with its new IP.
	// The new IP is invalid if the allocation would end.
	Reallocated map[Allocation]netip.Addr

	Nodes      map[string]NodeEdit // by name; only the Nodes whose inventory entry changes
	EndsEgress map[string]bool     // the Services whose egress annotation would be ignored, by namespace/name

	Summaries map[string]debugapi.Summary // by node; only the announcers that have responded
	Subnets   []netip.Prefix              // the nodes' subnets
}

// An Allocation is one IP of one Service.
type Allocation struct {
	Service string // namespace/name
	Address netip.Addr
}

// Predict returns the findings about the edit, and the IPs that would move from one node to
// another.
func (e Edit) Predict() (findings []Finding, moves []plan.Change) {
	if !e.replacesConfig() {
		return e.prerequisites(), nil
	}
	c, idle := e.compare()
	routes, datapath := e.compareRoutes(c), e.datapathHarms(c, idle)

	harmed := map[harm][]netip.Addr{}
	for _, v := range c.After.Verdicts {
		for _, h := range e.harms(c, v.Address, routes[v.Address]) {
			// An IP without pods has no announcement or route to lose. But it would stay unreachable in
			// its subnet when the pods return, although its Announced condition would be True.
			if !idle[v.Address] || h.kind == LeavesSubnet {
				harmed[h] = append(harmed[h], v.Address)
			}
		}
		for _, h := range datapath[v.Address] {
			harmed[h] = append(harmed[h], v.Address)
		}
	}
	note := e.deselectionNote()
	for h, addresses := range harmed {
		f := h.finding(addresses, c.After)
		f.Message += note
		findings = append(findings, f)
	}
	slices.SortFunc(findings, func(a, b Finding) int { return strings.Compare(a.Message, b.Message) })
	moves = slices.DeleteFunc(c.Moves(), func(m plan.Change) bool { return m.From == "" || m.To == "" || idle[m.Address] })
	return append(findings, e.prerequisites()...), moves
}

// compare runs the election before and after the edit. It also returns the IPs that have no ready
// pod, for which it assumes one.
func (e Edit) compare() (c Comparison, idle map[netip.Addr]bool) {
	before, idle := withAssumedPods(e.Cluster)
	return Compare(before, e.applyTo(before)), idle
}

// applyTo returns the snapshot before as it would be after the edit.
func (e Edit) applyTo(before plan.Snapshot) plan.Snapshot {
	after := Reconfigure(before, e.Config)
	after.Services = e.editServices(before.Services)
	after.Nodes = e.relabel()
	return after
}

// replacesConfig reports whether the cluster has an active configuration.
func (e Edit) replacesConfig() bool { return e.Cluster.Config.Hash != "" }

// withAssumedPods returns the IPs in s that have no ready pod, and a copy of s in which every node
// can serve their Services.
func withAssumedPods(s plan.Snapshot) (_ plan.Snapshot, idle map[netip.Addr]bool) {
	idle = map[netip.Addr]bool{}
	for _, v := range plan.Decide(s) {
		idle[v.Address] = v.Reason == plan.NoEndpoints
	}
	s.Services = slices.Clone(s.Services)
	for i, svc := range s.Services {
		if !slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return !idle[a] }) {
			s.Services[i].Local = false
			s.Services[i].Endpoints.Nodeless = true
		}
	}
	return s, idle
}

// editServices returns a copy of services as they would be after the edit.
func (e Edit) editServices(services []plan.Service) []plan.Service {
	out := slices.Clone(services)
	for i, svc := range services {
		key := svc.Namespace + "/" + svc.Name
		out[i].Egress = svc.Egress && !e.EndsEgress[key]
		out[i].Addresses = nil
		for _, address := range svc.Addresses {
			if to, replaced := e.Reallocated[Allocation{key, address}]; replaced {
				address = to
			}
			if address.IsValid() {
				out[i].Addresses = append(out[i].Addresses, address)
			}
		}
	}
	return out
}

// harms returns the harmful effects on address, which is in use after the edit.
func (e Edit) harms(c Comparison, address netip.Addr, route *routeChange) (out []harm) {
	was, is := layer2Of(c.Before, address), layer2Of(c.After, address)
	before, after := c.Before.Verdict(address), c.After.Verdict(address)
	if !is.announced && !route.isRouted {
		replacesAnother := !before.Address.IsValid() && after.Reason != plan.AnnouncedByOthers
		if was.announced || route.worked || replacesAnother {
			return []harm{whyNoLayer2(after)}
		}
		return nil
	}

	inSubnet := slices.ContainsFunc(e.Subnets, func(p netip.Prefix) bool { return p.Contains(address) && !p.IsSingleIP() })
	switch {
	case inSubnet && was.reachesSubnet && !is.reachesSubnet:
		out = append(out, harm{LeavesSubnet, "keep these addresses in a pool, and give it an advertisement with layer2: {}"})
	case was.announced && !is.announced:
		out = append(out, harm{LosesLayer2, whyNoLayer2(after).detail})
	}
	switch {
	case route.worked && !route.isRouted:
		out = append(out, harm{LosesBGP, whyNoRoute})
	case route.worked && !route.survives:
		out = append(out, harm{SessionsAtRisk, strings.Join(slices.Sorted(maps.Keys(route.risks)), "; ")})
	}

	wasServed := was.announced || route.worked || before.Reason == plan.AnnouncedByOthers
	differs := !was.sameLANs(is) || !maps.Equal(route.before, route.after)
	if route.unpooled && wasServed && differs {
		out = append(out, harm{Redirected, destinations(is, route.after) + ", instead of " + destinations(was, route.before)})
	}
	return out
}

// destinations describes where an IP is announced, as in "on eth0 and to 192.0.2.1".
func destinations(l layer2, routers map[string]bool) string {
	all := slices.Sorted(maps.Keys(routers))
	if l.announced {
		all = slices.Insert(all, 0, "on "+output.ListOr(l.interfaces, "layer 2"))
	}
	if len(all) == 0 {
		return "by another program"
	}
	return output.ShortList(all)
}
