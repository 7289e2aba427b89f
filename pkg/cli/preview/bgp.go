package preview

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// established is the state of a working BGP session.
const established = "Established"

// whyNoRoute explains why no node advertises an IP.
const whyNoRoute = "no node that can serve it has both a BGP advertisement for it and a peer for its IP family"

// A routeChange describes how an edit affects the BGP routes to one IP.
type routeChange struct {
	wasRouted, isRouted bool // a node should advertise the IP before the edit, and after it

	worked   bool            // a working session has a route before the edit
	survives bool            // a session that keeps working has a route after the edit
	risks    map[string]bool // why other sessions with a route may not work

	// before and after contain the routers with their communities, if the IP ends up in no pool.
	before, after map[string]bool
	unpooled      bool
}

// undecided reports whether the routes of one more node could change the findings for the IP.
// risks has the result of Edit.risk for each session of that node in the IP's family.
func (r *routeChange) undecided(risks []string) bool {
	switch {
	case r.unpooled:
		return r.wasRouted || r.isRouted
	case r.survives, !r.wasRouted:
		return false
	case !r.worked:
		return true
	}
	safeOrNew := func(risk string) bool { return !r.risks[risk] }
	return r.isRouted && slices.ContainsFunc(risks, safeOrNew)
}

// compareRoutes plans each node's routes before and after the edit. The result has an entry for
// every IP.
func (e Edit) compareRoutes(c Comparison) map[netip.Addr]*routeChange {
	changes := map[netip.Addr]*routeChange{}
	for _, v := range slices.Concat(c.Before.Verdicts, c.After.Verdicts) {
		_, pooled := e.Config.PoolOf(v.Address)
		changes[v.Address] = &routeChange{
			wasRouted: c.Before.Verdict(v.Address).Routed != nil, isRouted: c.After.Verdict(v.Address).Routed != nil,
			unpooled: !pooled, risks: map[string]bool{}, before: map[string]bool{}, after: map[string]bool{},
		}
	}
	for _, m := range c.Before.Snapshot.Members {
		if !m.Away && !m.Passive {
			e.addRoutesOf(m, c, changes)
		}
	}
	return changes
}

// addRoutesOf records the routes of m in changes. Planning a route is expensive, so it skips the IPs
// that earlier nodes have decided.
func (e Edit) addRoutesOf(m plan.Member, c Comparison, changes map[netip.Addr]*routeChange) {
	before, after := seenFrom(c.Before.Snapshot, m), seenFrom(c.After.Snapshot, m)
	works, risks := e.compareSessions(m, c)
	byFamily := map[config.Family][]string{}
	for key, risk := range risks {
		byFamily[key.family] = append(byFamily[key.family], risk)
	}
	undecided := func(address netip.Addr) bool { return changes[address].undecided(byFamily[config.FamilyOf(address)]) }
	wantedBefore, wantedAfter := servable(before, undecided), servable(after, undecided)

	forEachRoute(before, wantedBefore, func(address netip.Addr, p config.Peer, r plan.Route) {
		change := changes[address]
		change.worked = change.worked || works[sessionKey{p.Name, config.FamilyOf(address)}]
		if change.unpooled {
			change.before[destination(p, r)] = true
		}
	})
	forEachRoute(after, wantedAfter, func(address netip.Addr, p config.Peer, r plan.Route) {
		change := changes[address]
		if risk := risks[sessionKey{p.Name, config.FamilyOf(address)}]; risk == "" {
			change.survives = true
		} else {
			change.risks[risk] = true
		}
		if change.unpooled {
			change.after[destination(p, r)] = true
		}
	})
}

// A sessionKey identifies one IP family of a node's BGP session.
type sessionKey struct {
	peer   string
	family config.Family
}

// compareSessions returns whether each session of m works before the edit, and the result of
// Edit.risk for each session after it.
func (e Edit) compareSessions(m plan.Member, c Comparison) (works map[sessionKey]bool, risks map[sessionKey]string) {
	works, risks = map[sessionKey]bool{}, map[sessionKey]string{}
	current := sessionsOf(seenFrom(c.Before.Snapshot, m))
	for _, p := range current {
		for _, family := range p.Peer.Families {
			works[sessionKey{p.Peer.Name, family}] = carries(e.session(m, p.Peer), family)
		}
	}
	for _, p := range sessionsOf(seenFrom(c.After.Snapshot, m)) {
		for _, family := range p.Peer.Families {
			risks[sessionKey{p.Peer.Name, family}] = e.risk(m, current, p, family)
		}
	}
	return works, risks
}

// sessionsOf returns the peerings of s.Node without their routes.
func sessionsOf(s plan.Snapshot) []plan.Peering {
	s.Services = nil
	return plan.Peerings(s)
}

// servable returns the IPs that satisfy keep, except for IPs that need a local pod which s.Node lacks.
func servable(s plan.Snapshot, keep func(netip.Addr) bool) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, svc := range s.Services {
		canServe := !svc.Local || slices.Contains(svc.Endpoints.Ready, s.Node) || slices.Contains(svc.Endpoints.Terminating, s.Node)
		for _, address := range svc.Addresses {
			if canServe && keep(address) {
				out[address] = true
			}
		}
	}
	return out
}

// forEachRoute calls visit for each wanted IP, with each route by which s.Node advertises it.
func forEachRoute(s plan.Snapshot, wanted map[netip.Addr]bool, visit func(netip.Addr, config.Peer, plan.Route)) {
	if len(wanted) == 0 {
		return
	}
	all := s.Services
	s.Services = nil
	addresses := map[string][]netip.Addr{} // by Service
	for _, svc := range all {
		if slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return wanted[a] }) {
			s.Services = append(s.Services, svc)
			addresses[svc.Namespace+"/"+svc.Name] = svc.Addresses
		}
	}
	for _, p := range slices.DeleteFunc(plan.Peerings(s), func(p plan.Peering) bool { return p.Leaving != "" }) {
		for _, r := range p.Routes {
			for _, service := range r.Services {
				for _, address := range addresses[service] {
					if wanted[address] && r.Prefix.Contains(address) {
						visit(address, p.Peer, r)
					}
				}
			}
		}
	}
}

// destination describes the router and the communities of a route.
func destination(p config.Peer, r plan.Route) string {
	if len(r.Communities) == 0 {
		return "to " + p.Router()
	}
	return fmt.Sprintf("to %s with communities %v", p.Router(), r.Communities)
}

// session returns the state of m's session with p. If no announcer has reported it, the session is
// assumed to work as configured, unless m gossips that it has none, or all reports about p show it
// down.
func (e Edit) session(m plan.Member, p config.Peer) debugapi.BGPSession {
	isKnown := func(s debugapi.BGPSession) bool { return s.Peer == p.Name && !s.Unknown }
	own := e.Summaries[m.Name].BGP
	if i := slices.IndexFunc(own, isKnown); i >= 0 {
		return own[i]
	}
	states := map[string]bool{}
	for _, other := range e.Summaries {
		if i := slices.IndexFunc(other.BGP, isKnown); i >= 0 {
			states[other.BGP[i].State] = true
		}
	}
	downElsewhere := len(states) > 0 && !states[established]
	if m.NoSession || downElsewhere {
		return debugapi.BGPSession{}
	}
	return debugapi.BGPSession{State: established, ASN: p.ASN, Restarting: p.RestartTime() > 0, BFD: "up"}
}

// carries reports whether a session works for family, which must be configured on it.
func carries(s debugapi.BGPSession, family config.Family) bool {
	return s.State == established && s.Mute[family] == ""
}

// risk returns why m's session for next may not carry family after the edit, or "" if it does now
// and the router keeps its routes. current lists m's peerings before the edit.
func (e Edit) risk(m plan.Member, current []plan.Peering, next plan.Peering, family config.Family) string {
	i := slices.IndexFunc(current, func(p plan.Peering) bool {
		return p.Peer.Router() == next.Peer.Router() && p.Peer.Port == next.Peer.Port && p.Peer.VRF == next.Peer.VRF
	})
	if i < 0 {
		i = slices.IndexFunc(current, func(p plan.Peering) bool { return p.Peer.Name == next.Peer.Name })
	}
	peer := "peer " + next.Peer.Name
	if i < 0 {
		return peer + " needs a new session, which the router must accept"
	}
	last := current[i]
	session := e.session(m, last.Peer)
	restartsGracefully := session.Restarting && next.Backend == config.Embedded
	switch keys := keysToAgreeOn(last, next, session); {
	case len(keys) > 0:
		return peer + " changes its " + output.List(keys) + ", which the router must accept"
	case session.State != established:
		return peer + " has a session that is down"
	case !slices.Contains(last.Peer.Families, family), !carries(session, family):
		return peer + " does not carry " + string(family) + " yet"
	case !peerset.SameSession(last.Peer, next.Peer) && !restartsGracefully:
		return peer + " reconnects without graceful restart"
	}
	return ""
}

// keysToAgreeOn returns the keys whose change from last to next works only if the router's
// configuration or location fits. session is the current state of last.
func keysToAgreeOn(last, next plan.Peering, session debugapi.BGPSession) (keys []string) {
	p, q := last.Peer, next.Peer
	add := func(key string, changed bool) {
		if changed {
			keys = append(keys, key)
		}
	}
	fitsRouterAS := q.Internal() == p.Internal() && (q.Kind != config.ByNumber || q.ASN == session.ASN)
	add("backend", next.Backend != last.Backend)
	add("address", q.Address != p.Address)
	add("interface", q.Interface != p.Interface)
	add("vrf", q.VRF != p.VRF)
	add("port", q.Port != p.Port)
	add("asn", (q.ASN != p.ASN || q.Kind != p.Kind) && !fitsRouterAS)
	add("localASN", q.LocalASN != p.LocalASN)
	add("sourceAddress", q.SourceAddress != p.SourceAddress && q.SourceAddress.String() != session.Local)
	add("passwordSecret", q.PasswordSecret != p.PasswordSecret)
	add("multihop", q.Multihop < p.Multihop && !q.Internal())
	add("ttlSecurity", q.TTLSecurity < p.TTLSecurity || (p.TTLSecurity == 0 && q.TTLSecurity > 0))
	add("passive", q.Passive && !p.Passive)
	add("bfdProfile", q.BFD == nil && p.BFD != nil && session.BFD == "up")
	return keys
}
