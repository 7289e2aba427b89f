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
	worked   bool            // a working session has a route before the edit
	survives bool            // a session that keeps working has a route after the edit
	risks    map[string]bool // why each of the other sessions with a route may not work

	// before and after contain the routers with their communities, if the IP ends up in no pool.
	before, after map[string]bool
	unpooled      bool
}

// compareRoutes plans each node's routes before and after the edit. The result has an entry for
// every IP.
func (e Edit) compareRoutes(c Comparison) map[netip.Addr]*routeChange {
	changes := map[netip.Addr]*routeChange{}
	for _, v := range slices.Concat(c.Before.Verdicts, c.After.Verdicts) {
		_, pooled := e.Config.PoolOf(v.Address)
		changes[v.Address] = &routeChange{unpooled: !pooled, risks: map[string]bool{}, before: map[string]bool{}, after: map[string]bool{}}
	}
	// One surviving route usually decides the result, so later nodes skip most Services.
	decided := func(svc plan.Service) bool {
		return !slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return !changes[a].survives || changes[a].unpooled })
	}
	before, after := c.Before.Snapshot, c.After.Snapshot
	for _, m := range before.Members {
		if m.Away || m.Passive {
			continue
		}
		current := plan.Peerings(seenFrom(before, m))
		for _, p := range current {
			session := e.session(m, p.Peer)
			forEachRoute(before, p, func(address netip.Addr, r plan.Route) {
				change := changes[address]
				change.worked = change.worked || carries(session, config.FamilyOf(address))
				if change.unpooled {
					change.before[destination(p.Peer, r)] = true
				}
			})
		}
		for _, p := range plan.Peerings(seenFrom(after, m)) {
			risks := map[config.Family]string{}
			for _, family := range p.Peer.Families {
				risks[family] = e.risk(m, current, p, family)
			}
			forEachRoute(after, p, func(address netip.Addr, r plan.Route) {
				change := changes[address]
				if risk := risks[config.FamilyOf(address)]; risk == "" {
					change.survives = true
				} else {
					change.risks[risk] = true
				}
				if change.unpooled {
					change.after[destination(p.Peer, r)] = true
				}
			})
		}
		before.Services = slices.DeleteFunc(slices.Clone(before.Services), decided)
		after.Services = slices.DeleteFunc(slices.Clone(after.Services), decided)
	}
	return changes
}

// forEachRoute calls visit for each Service IP in s that p advertises, with the route to it.
func forEachRoute(s plan.Snapshot, p plan.Peering, visit func(netip.Addr, plan.Route)) {
	if p.Leaving != "" {
		return
	}
	for _, r := range p.Routes {
		if r.Prefix.IsSingleIP() {
			visit(r.Prefix.Addr(), r)
			continue
		}
		for _, svc := range s.Services {
			for _, address := range svc.Addresses {
				if !r.Prefix.Contains(address) {
					continue
				}
				if _, found := slices.BinarySearch(r.Services, svc.Namespace+"/"+svc.Name); found {
					visit(address, r)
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
