package plan

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Peering is what this node is to do about one router: have a session with it,
// and advertise routes on it. Peerings share memory: whoever gets one must not
// change it.
type Peering struct {
	Backend config.Backend // that has the session
	ASN     uint32         // the configuration's bgp.localASN, which may not be the session's; 0: it has none
	Peer    config.Peer
	Routes  []Route // sorted by prefix

	// Leaving is why this node is about to stop advertising. The router is then asked to avoid the
	// Routes. After Pause they are withdrawn, and the session is closed. Leaving is empty if the
	// node stays, or has a route that no other node can advertise.
	Leaving Reason
	Pause   time.Duration
}

// Route is one prefix with the attributes that a router gets.
type Route struct {
	Prefix      netip.Prefix
	Communities []config.Community // sorted, each once
	LocalPref   uint32             // for internal peers

	// ASPathPrepend is how many extra copies of our AS number the path has. It is 0 for an internal peer.
	ASPathPrepend int

	// Services hold an address in the prefix that this node advertises;
	// Advertisements select one of them for this peer. Both are sorted.
	Services       []string
	Advertisements []string

	// Conflict names the advertisements whose local preference lost against
	// that of an earlier advertisement in the configuration.
	Conflict []string
}

// Same tells whether both routes have the same prefix and attributes.
func (r Route) Same(other Route) bool {
	return r.Prefix == other.Prefix && r.LocalPref == other.LocalPref && r.ASPathPrepend == other.ASPathPrepend &&
		slices.Equal(r.Communities, other.Communities)
}

// Avoided returns the route marked for graceful shutdown, so that routers use it last (RFC 8326).
func (r Route) Avoided() Route {
	communities := append(slices.Clone(r.Communities), config.GracefulShutdown)
	slices.SortFunc(communities, config.Community.Compare)
	r.Communities, r.LocalPref = slices.Compact(communities), 0
	return r
}

// defaultLocalPref is the local preference of a route for which nobody asks
// for another.
const defaultLocalPref = 100

// Peerings returns the BGP sessions and routes of s.Node, in the order of the configuration. There
// is no election: a node advertises every address for which it passes the filters. Being passive
// or settling holds no route back. Otherwise a restarted announcer would withdraw the routes that
// its routers have kept.
func Peerings(s Snapshot) []Peering {
	if len(s.Config.BGP.Peers) == 0 {
		return nil // without a look at the Services
	}
	return newView(s, 0).peerings(s)
}

// WithoutHostRoutes returns peerings that lack the host routes to some addresses. An
// aggregate stays, because other addresses may need it.
func WithoutHostRoutes(peerings []Peering, to map[netip.Addr]bool) []Peering {
	if len(to) == 0 {
		return peerings
	}
	out := slices.Clone(peerings)
	for i := range out {
		out[i].Routes = slices.DeleteFunc(slices.Clone(out[i].Routes), func(r Route) bool { return r.Prefix.IsSingleIP() && to[r.Prefix.Addr()] })
	}
	return out
}

// peerings is Peerings of the snapshot that the view was made of.
func (v *view) peerings(s Snapshot) []Peering {
	hasNodeObject := v.self >= 0 && v.nodes[v.self].object != nil
	if len(s.Config.BGP.Peers) == 0 || !hasNodeObject {
		return nil
	}
	reason, leaving, lastResort := v.advertisingState()
	own := bgpUnfitTier(s.Self.Unfit)
	var local []advertisedAddress // what this node serves
	if reason == "" || leaving {
		local = v.advertisedAddresses(own)
	}
	var onlyHere []advertisedAddress // what no better node can serve while this one leaves
	if lastResort {
		onlyHere = v.advertisedAddresses(max(draining, own))
	}
	var out []Peering
	var routes, needed []Route
	for _, p := range s.Config.BGP.Peers {
		if !p.NodeSelector.Matches(v.nodes[v.self].labels()) {
			continue
		}
		// Building routes is costly, so reuse those of the peer before if they are the same.
		if len(out) == 0 || !v.getSameRoutes(out[len(out)-1].Peer, p) {
			routes = v.routes(p, local)
			needed = v.routes(p, onlyHere)
		}
		peering := Peering{Backend: s.Config.BGP.Backend, ASN: s.Config.BGP.LocalASN, Peer: p, Pause: s.Config.BGP.LeavePause, Routes: routes}
		if len(needed) > 0 {
			peering.Routes = avoidOthers(peering.Routes, needed)
		} else if leaving {
			peering.Leaving = reason
		}
		out = append(out, peering)
	}
	return out
}

// getSameRoutes tells whether two peers get the same routes, as a node's routers mostly do.
func (v *view) getSameRoutes(p, q config.Peer) bool {
	return slices.Equal(p.Families, q.Families) && p.Internal() == q.Internal() &&
		!slices.ContainsFunc(v.config.Advertisements, func(a config.Advertisement) bool { return isFor(a, p) != isFor(a, q) })
}

// avoidOthers returns routes, of which routers are to avoid all but those needed.
func avoidOthers(routes, needed []Route) []Route {
	routes = slices.Clone(routes)
	for i, r := range routes {
		at, found := slices.BinarySearchFunc(needed, r, byPrefix)
		routes[i] = r.Avoided()
		if found {
			routes[i] = needed[at]
		}
	}
	return routes
}

// advertisingState returns why this node must stop advertising, or nothing. With leaving, it withdraws
// its routes gracefully. With lastResortTier, it also keeps the routes that no other node can
// advertise. Being unfit is no such reason: what an unfit node advertises depends on the address.
func (v *view) advertisingState() (reason Reason, leaving, lastResort bool) {
	self := v.nodes[v.self] // a copy
	announcerDrains := self.member != nil && self.member.Draining && self.leaveReason() == ""
	drains := self.object.Drain || announcerDrains

	// Filter by the Node object alone, so that a passive announcer keeps its routes.
	self.member = &Member{}
	reason = self.filter(v.config.ExcludeLabel, v.rules)
	switch {
	case reason == ExcludeLabel, reason == Tainted:
		return reason, true, false
	case reason != "":
		return reason, false, false
	case drains:
		return Draining, true, false
	}
	reason = self.leaveReason()
	return reason, reason != "", reason != ""
}

// advertisedAddress is an address that this node advertises by BGP, with the Services for which it does.
type advertisedAddress struct {
	address  netip.Addr
	pooled   bool // it is in a pool
	services []routedService
}

// routedService is a Service on an address, with the BGP advertisements that apply to it on this node.
type routedService struct {
	holder
	advertisements []int // those that select it and this node, by index in the configuration
}

// advertisedAddresses returns the addresses that this node advertises if it is in the tier own, sorted.
func (v *view) advertisedAddresses(own tier) []advertisedAddress {
	here := v.selectedHere()
	var out []advertisedAddress
	for _, address := range v.addresses {
		if services := v.servedServices(address, v.routedServices(address, here), own); len(services) > 0 {
			_, pooled := v.config.PoolOf(address)
			out = append(out, advertisedAddress{address, pooled, services})
		}
	}
	return out
}

// selectedHere says which advertisements by BGP select this node, by index.
func (v *view) selectedHere() []bool {
	here := make([]bool, len(v.config.Advertisements))
	for i, a := range v.config.Advertisements {
		here[i] = a.BGP != nil && a.NodeSelector.Matches(v.nodes[v.self].labels())
	}
	return here
}

// routedServices returns the Services on an address that may be advertised by one of the advertisements
// marked in here. Mismatched Services come last, and otherwise the oldest comes first.
func (v *view) routedServices(address netip.Addr, here []bool) []routedService {
	if v.forbiddenReason(address) != "" {
		return nil
	}
	pool, _ := v.config.PoolOf(address)
	var services []routedService
	for _, h := range v.held[address].by {
		if !h.active() || !h.usable {
			continue
		}
		if selected := v.selecting(h, pool.Name, here); len(selected) > 0 {
			services = append(services, routedService{h, selected})
		}
	}
	slices.SortStableFunc(services, func(a, b routedService) int {
		return boolToInt(v.mismatched(a.holder)) - boolToInt(v.mismatched(b.holder))
	})
	return services
}

// servedServices returns the Services on an address for which this node, in the tier own, may attract
// packets. That is all of them if it can serve them all. If no node can, the first of the
// decidingGroups that any node can serve decides. A node that is unfit or about to be removed
// serves only what no node of a better tier does.
func (v *view) servedServices(address netip.Addr, services []routedService, own tier) []routedService {
	if own == normal && v.serves(services) {
		return services // the common case
	}
	for _, groups := range decidingGroups(services, func(c routedService) bool { return v.mismatched(c.holder) }) {
		for _, t := range v.bgpTiers() {
			for _, g := range groups {
				deciding := services[g.from:g.to]
				if own == t && v.serves(deciding) {
					return deciding
				}
				if v.othersServe(address, deciding, t) {
					return nil
				}
			}
		}
	}
	return nil
}

// serves tells whether this node has an endpoint of each of the Services that has policy Local.
func (v *view) serves(services []routedService) bool {
	return !slices.ContainsFunc(services, func(c routedService) bool { return c.Local && !contains(c.endpointNodes, v.self) })
}

// othersServe tells whether another node in tier t could advertise the address for all of the
// Services. If so, the address is advertised: by that node, or by one to which it defers by the
// same rule.
func (v *view) othersServe(address netip.Addr, services []routedService, t tier) bool {
	pool, _ := v.config.PoolOf(address)
	var each [][]int
	for _, c := range services {
		could, _ := v.possibleAdvertisers(c.holder, pool.Name, config.FamilyOf(address))
		each = append(each, could.tiers[t])
	}
	if len(each) == 0 {
		return false
	}
	fewest := slices.MinFunc(each, func(a, b []int) int { return len(a) - len(b) })
	return slices.ContainsFunc(fewest, func(index int) bool {
		return index != v.self && !slices.ContainsFunc(each, func(indices []int) bool { return !contains(indices, index) })
	})
}

// selecting returns the indices of those advertisements marked in here that select a Service and a
// pool. An empty pool stands for an address in no pool.
func (v *view) selecting(h holder, pool string, here []bool) []int {
	var out []int
	for i, a := range v.config.Advertisements {
		if here[i] && a.Selects(pool, h.Labels) {
			out = append(out, i)
		}
	}
	return out
}

// routes returns the routes that a peer gets for the local addresses, sorted by prefix.
func (v *view) routes(p config.Peer, local []advertisedAddress) []Route {
	told := make([]bool, len(v.config.Advertisements))
	for i, a := range v.config.Advertisements {
		told[i] = isFor(a, p)
	}
	builders := make(map[netip.Prefix]*routeBuilder, len(local))
	for _, a := range local {
		if slices.Contains(p.Families, config.FamilyOf(a.address)) {
			v.addRoutes(builders, a, told)
		}
	}
	out := make([]Route, 0, len(builders))
	for prefix, d := range builders {
		out = append(out, d.route(prefix, p, v.config.Advertisements))
	}
	slices.SortFunc(out, byPrefix)
	return out
}

// addRoutes adds the routes to an address by the advertisements that are for a
// peer. With policy Local an aggregate is not enough, because nodes without an
// endpoint advertise it too. So the address gets a host route with the
// aggregate's attributes, unless an advertisement makes one.
func (v *view) addRoutes(builders map[netip.Prefix]*routeBuilder, a advertisedAddress, forPeer []bool) {
	add := func(prefixBy func(advertisement int) netip.Prefix) {
		for _, c := range a.services {
			for _, i := range c.advertisements {
				if !forPeer[i] {
					continue
				}
				prefix := prefixBy(i)
				if builders[prefix] == nil {
					builders[prefix] = &routeBuilder{}
				}
				builders[prefix].add(i, c.key)
			}
		}
	}
	add(func(i int) netip.Prefix { return prefixOf(a, *v.config.Advertisements[i].BGP) })
	host := netip.PrefixFrom(a.address, a.address.BitLen())
	if builders[host] == nil && slices.ContainsFunc(a.services, func(c routedService) bool { return c.Local }) {
		add(func(int) netip.Prefix { return host })
	}
}

func byPrefix(a, b Route) int { return ComparePrefixes(a.Prefix, b.Prefix) }

// ComparePrefixes orders prefixes by address, and shorter ones first.
func ComparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

// prefixOf returns the prefix by which an advertisement announces an address. An address that is no
// longer in a pool gets a host route, because the addresses around it may not be ours.
func prefixOf(a advertisedAddress, how config.BGPAdvertisement) netip.Prefix {
	length := how.Length(config.FamilyOf(a.address))
	if !a.pooled {
		length = a.address.BitLen()
	}
	return netip.PrefixFrom(a.address, length).Masked()
}

// routeBuilder collects the advertisements and Services of a Route.
type routeBuilder struct {
	advertisements []int // by index, may repeat
	services       []string
}

func (b *routeBuilder) add(advertisement int, service string) {
	b.advertisements = append(b.advertisements, advertisement)
	if len(b.services) == 0 || b.services[len(b.services)-1] != service {
		b.services = append(b.services, service)
	}
}

// route unites what the advertisements say to a peer. Of several local preferences the
// first in the configuration counts, and of several AS paths the longest.
func (b *routeBuilder) route(prefix netip.Prefix, to config.Peer, all []config.Advertisement) Route {
	r := Route{Prefix: prefix, LocalPref: defaultLocalPref, Services: sortedUnique(b.services)}
	chosen := false
	for _, i := range sortedUniqueInts(b.advertisements) {
		a := all[i]
		r.Advertisements = append(r.Advertisements, a.Name)
		r.Communities = append(r.Communities, a.BGP.Communities...)
		if !to.Internal() {
			r.ASPathPrepend = max(r.ASPathPrepend, a.BGP.ASPathPrepend)
		}
		switch pref := a.BGP.LocalPref; {
		case pref == nil:
		case !chosen:
			r.LocalPref = *pref
			chosen = true
		case r.LocalPref != *pref:
			r.Conflict = append(r.Conflict, a.Name)
		}
	}
	slices.Sort(r.Advertisements)
	slices.SortFunc(r.Communities, config.Community.Compare)
	r.Communities = slices.Compact(r.Communities)
	return r
}

func sortedUnique(words []string) []string {
	slices.Sort(words)
	return slices.Compact(words)
}
