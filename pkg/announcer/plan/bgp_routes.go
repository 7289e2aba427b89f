package plan

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Peering is the desired state of this node's BGP session with one router, including the routes to
// advertise. Peerings share memory and must not be modified.
type Peering struct {
	Backend config.Backend // the BGP implementation that runs the session
	ASN     uint32         // bgp.localASN, which the session may override; 0 if unset
	Peer    config.Peer
	Routes  []Route // sorted by prefix

	// Leaving is the reason why this node is about to stop advertising. The Routes are then marked
	// for graceful shutdown. After Pause they are withdrawn, and the session is closed. Leaving is
	// empty if the node stays, or has a route that no other node can advertise. A leaving session
	// must skip the Routes that it has not advertised, because a drain may have withdrawn them.
	Leaving Reason
	Pause   time.Duration
}

// Route is a prefix and the BGP attributes with which it is advertised.
type Route struct {
	Prefix      netip.Prefix
	Communities []config.Community // sorted and unique
	LocalPref   uint32             // for iBGP peers

	// ASPathPrepend is the number of extra copies of the local ASN in the AS path. It is 0 for an
	// iBGP peer.
	ASPathPrepend int

	// Services lists the Services whose addresses this node advertises with the prefix.
	// Advertisements lists the advertisements that select any of them for this peer. Both are
	// sorted.
	Services       []string
	Advertisements []string

	// Conflict lists the advertisements whose local preference was overridden by an earlier
	// advertisement in the configuration.
	Conflict []string
}

// Same reports whether r and other have the same prefix and BGP attributes.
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

// defaultLocalPref is a route's local preference unless an advertisement sets it.
const defaultLocalPref = 100

// Peerings returns the desired BGP sessions and routes of s.Node, in configuration order. There is
// no election: a node advertises every address for which it is eligible. A node that is still
// starting (passive) or in hold-down (settling) advertises its routes too. Otherwise a restarted
// announcer would withdraw the routes that its routers have retained. Only a boot delays routes: see
// bgp_boot.go.
func Peerings(s Snapshot) []Peering {
	if len(s.Config.BGP.Peers) == 0 {
		return nil // avoid indexing the Services
	}
	return newView(s, 0).peerings(s)
}

// WithoutHostRoutes returns peerings without the /32 and /128 routes for the addresses in to.
// Aggregates are kept, because other addresses may need them. The input is not modified.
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

// peerings returns this node's desired BGP sessions and routes, as Peerings does. s must be the
// snapshot from which v was built.
func (v *view) peerings(s Snapshot) []Peering {
	hasNodeObject := v.self >= 0 && v.nodes[v.self].object != nil
	if len(s.Config.BGP.Peers) == 0 || !hasNodeObject {
		return nil
	}
	reason, leaving, lastResort := v.advertisingState(s.Self.Unfit)
	var local []advertisedAddress // the addresses that this node serves
	if reason == "" || leaving {
		local = v.advertisedAddresses(bgpUnfitTier(s.Self.Unfit))
	}
	var onlyHere []advertisedAddress // the addresses that no better node can take from a leaving node
	if lastResort != normal {
		onlyHere = v.advertisedAddresses(lastResort)
	}
	var out []Peering
	var routes, needed []Route
	for _, peer := range v.nodes[v.self].peers {
		p := *peer
		// Building routes is expensive, so reuse the previous peer's routes if they are the same.
		if len(out) == 0 || !v.haveSameRoutes(out[len(out)-1].Peer, p) {
			routes = v.routes(p, local)
			needed = v.routes(p, onlyHere)
			if lastResort.isDrained() {
				needed = slices.DeleteFunc(needed, v.isRedundantAggregate)
			}
		}
		peering := Peering{Backend: s.Config.BGP.Backend, ASN: s.Config.BGP.LocalASN, Peer: p, Pause: s.Config.BGP.LeavePause, Routes: routes}
		switch {
		case len(needed) > 0 && lastResort.isDrained():
			// Pause applies only to a whole session, so the other routes are withdrawn at once.
			peering.Routes = needed
		case len(needed) > 0:
			peering.Routes = avoidOthers(peering.Routes, needed)
		case leaving:
			peering.Leaving = reason
		}
		out = append(out, peering)
	}
	return out
}

// haveSameRoutes reports whether BGP peers p and q receive identical routes, which is the usual
// case.
func (v *view) haveSameRoutes(p, q config.Peer) bool {
	return slices.Equal(p.Families, q.Families) && p.Internal() == q.Internal() &&
		!slices.ContainsFunc(v.config.Advertisements, func(a config.Advertisement) bool { return a.SendsTo(p) != a.SendsTo(q) })
}

// avoidOthers returns a copy of routes in which every route is marked for graceful shutdown, except
// that a prefix in needed gets its route from needed. needed must be sorted by prefix.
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

// advertisingState returns the reason why this node must stop advertising by BGP, or "" if there is
// none. If leaving is true, the node withdraws its routes gracefully. Unless lastResort is normal,
// the node keeps the routes that it wins in that tier. Being unfit is not a reason to stop, because
// it is evaluated per address.
func (v *view) advertisingState(unfit Reason) (reason Reason, leaving bool, lastResort tier) {
	self := &v.nodes[v.self]

	// Filter by the Node object alone, so that a passive announcer keeps its routes.
	reason = self.filterByObject(v.config.ExcludeLabel)
	switch {
	case reason == ExcludeLabel, reason == Tainted:
		return reason, true, normal
	case reason != "":
		return reason, false, normal
	case self.drainsRoutes() && self.keepsLocalRoutes:
		return Draining, true, drainedTier(unfit)
	case self.drainsRoutes():
		return Draining, true, normal
	case self.leaveReason() != "":
		return self.leaveReason(), true, max(draining, bgpUnfitTier(unfit))
	}
	return "", false, normal
}

// advertisedAddress is an address that this node advertises by BGP, and the Services on whose
// behalf it does so.
type advertisedAddress struct {
	address  netip.Addr
	pooled   bool // the address is in a pool
	services []routedService
}

// routedService is a Service on an address, with the BGP advertisements that apply to it on this
// node.
type routedService struct {
	holder
	advertisements []int // indices in the configuration
}

// advertisedAddresses returns the sorted addresses that this node advertises by BGP, assuming that
// its health tier is own.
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

// selectedHere reports, for each configured advertisement by index, whether it uses BGP and selects
// this node.
func (v *view) selectedHere() []bool {
	here := make([]bool, len(v.config.Advertisements))
	for i, a := range v.config.Advertisements {
		here[i] = a.BGP != nil && a.NodeSelector.Matches(v.nodes[v.self].labels())
	}
	return here
}

// routedServices returns the Services on address that are eligible for BGP under an advertisement
// whose index is true in here. They are sorted oldest first, except that Services that are no
// longer compatible with the others come last.
func (v *view) routedServices(address netip.Addr, here []bool) []routedService {
	if v.forbiddenReason(address) != "" {
		return nil
	}
	pool, _ := v.config.PoolOf(address)
	var services []routedService
	for _, h := range v.byAddress[address].holders {
		if !h.active() || !h.usable {
			continue
		}
		if selected := v.selecting(h, pool.Name, here); len(selected) > 0 {
			services = append(services, routedService{h, selected})
		}
	}
	slices.SortStableFunc(services, func(a, b routedService) int {
		return boolToInt(a.Parting) - boolToInt(b.Parting)
	})
	return services
}

// servedServices returns the subset of services for which this node advertises address by BGP,
// assuming that its health tier is own. It is the result of wonServices, unless the node has just booted
// and leaves the address to another node.
func (v *view) servedServices(address netip.Addr, services []routedService, own tier) []routedService {
	won := v.wonServices(address, services, own)
	if own == normal && v.nodes[v.self].waitsAfterBoot() && v.isCovered(address, won) {
		return nil
	}
	return won
}

// wonServices returns the subset of services for which this node's health tier, own, lets it
// advertise address. That is all of them if it can serve them all. If no node can, the first
// subset from decidingGroups that any node can serve is used. A node that is unfit or leaving
// advertises only if no node in a better tier does. A node without a session counts only if neither
// it nor this node is drained.
func (v *view) wonServices(address netip.Addr, services []routedService, own tier) []routedService {
	if own == normal && v.serves(services) {
		return services // the common case
	}
	taken := false   // by undrained nodes without a session, to which the remaining undrained nodes defer
	unknown := false // a node with unknown routes may be advertising, and drained nodes defer to it
	for _, groups := range decidingGroups(services, func(c routedService) bool { return c.Parting }) {
		unknown = unknown || v.anyUnknownRoute(address, services, groups)
		for _, t := range v.bgpTiers() {
			for _, g := range groups {
				deciding := services[g.from:g.to]
				if !t.mayAdvertise(anyLocal(deciding) && !unknown, taken) {
					continue
				}
				if own == t && v.serves(deciding) {
					return deciding
				}
				found, withSession := v.othersServe(address, deciding, t)
				taken = taken || (found && !t.isDrained())
				if withSession || (taken && !own.isDrained()) {
					return nil
				}
			}
		}
	}
	return nil
}

// anyLocal reports whether any of services has externalTrafficPolicy Local.
func anyLocal(services []routedService) bool {
	return slices.ContainsFunc(services, func(c routedService) bool { return c.Local })
}

// serves reports whether this node has a local endpoint for every Service in services whose
// externalTrafficPolicy is Local.
func (v *view) serves(services []routedService) bool {
	return !slices.ContainsFunc(services, func(c routedService) bool { return c.Local && !contains(c.endpointNodes, v.self) })
}

// othersServe reports whether another node in health tier t could advertise address for all of
// services. If so, the address is advertised, either by that node or by a node to which it defers
// under the same rule. withSession is true if such a node has a BGP session.
func (v *view) othersServe(address netip.Addr, services []routedService, t tier) (found, withSession bool) {
	pool, _ := v.config.PoolOf(address)
	var each [][]int
	for _, c := range services {
		could, _ := v.possibleAdvertisers(c.holder, pool.Name, config.FamilyOf(address))
		each = append(each, could.inTier(t))
	}
	if len(each) == 0 {
		return false, false
	}
	fewest := slices.MinFunc(each, func(a, b []int) int { return len(a) - len(b) })
	for _, index := range fewest {
		if index == v.self || slices.ContainsFunc(each, func(indices []int) bool { return !contains(indices, index) }) {
			continue
		}
		if !v.nodes[index].member.NoSession {
			return true, true
		}
		found = true
	}
	return found, false
}

// selecting returns the indices of the advertisements that are true in here and that select Service
// h and pool. pool is empty for an address outside all pools.
func (v *view) selecting(h holder, pool string, here []bool) []int {
	var out []int
	for i, a := range v.config.Advertisements {
		if here[i] && a.Selects(pool, h.Labels) {
			out = append(out, i)
		}
	}
	return out
}

// routes returns the routes to advertise to peer p for the addresses in local, sorted by prefix.
func (v *view) routes(p config.Peer, local []advertisedAddress) []Route {
	forPeer := make([]bool, len(v.config.Advertisements))
	for i, a := range v.config.Advertisements {
		forPeer[i] = a.SendsTo(p)
	}
	builders := make(map[netip.Prefix]*routeBuilder, len(local))
	for _, a := range local {
		if slices.Contains(p.Families, config.FamilyOf(a.address)) {
			v.addRoutes(builders, a, forPeer)
		}
	}
	out := make([]Route, 0, len(builders))
	for prefix, d := range builders {
		out = append(out, d.route(prefix, p, v.config.Advertisements))
	}
	slices.SortFunc(out, byPrefix)
	return out
}

// addRoutes adds the prefixes for a to builders, using the advertisements whose index is true in
// forPeer. With externalTrafficPolicy Local an aggregate is not enough, because nodes without an
// endpoint advertise it too. The address then also gets a host route with the aggregate's
// attributes, unless an advertisement already produces a host route.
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
	if builders[host] == nil && anyLocal(a.services) {
		add(func(int) netip.Prefix { return host })
	}
}

func byPrefix(a, b Route) int { return ComparePrefixes(a.Prefix, b.Prefix) }

// ComparePrefixes orders prefixes by address and then by length, shortest first.
func ComparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

// prefixOf returns the prefix that covers a at the advertisement's aggregation length. An address
// that is no longer in a pool gets a host route, because the surrounding addresses may belong to
// someone else.
func prefixOf(a advertisedAddress, how config.BGPAdvertisement) netip.Prefix {
	length := how.Length(config.FamilyOf(a.address))
	if !a.pooled {
		length = a.address.BitLen()
	}
	return netip.PrefixFrom(a.address, length).Masked()
}

// routeBuilder collects the advertisements and Services of a Route.
type routeBuilder struct {
	advertisements []int // indices, possibly with duplicates
	services       []string
}

func (b *routeBuilder) add(advertisement int, service string) {
	b.advertisements = append(b.advertisements, advertisement)
	if len(b.services) == 0 || b.services[len(b.services)-1] != service {
		b.services = append(b.services, service)
	}
}

// route merges the attributes of the collected advertisements into the route for prefix that is
// sent to peer to. all is the configuration's list of advertisements. Communities are combined, the
// first local preference in the configuration wins, and so does the longest AS path.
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
