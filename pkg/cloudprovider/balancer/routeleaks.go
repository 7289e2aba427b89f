package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A RouteLeak is an IP in use that would be in no pool after an edit, and be sent to a BGP router
// that does not get it now. That happens because every advertisement covers an IP without a pool,
// such as the advertisement of a public pool after a private pool has shrunk.
//
// An IP that an earlier edit took out of all pools may still follow its last pool to a new router.
type RouteLeak struct {
	Address netip.Addr
	Service ipam.Key // a Service that keeps the IP
	Peer    string   // the name of the first peer with a new router
}

// String formats l for a list in a message.
func (l RouteLeak) String() string {
	return fmt.Sprintf("%s (%s) to peer %q", l.Address, l.Service, l.Peer)
}

// RouteLeaks returns the leaks that replacing the configuration before with after would cause if
// every Service kept its IPs, as it does while no service controller runs.
func (s Snapshot) RouteLeaks(before, after config.Config) []RouteLeak {
	return s.routeLeaks(before, after, collect(s.Services, confirmedIPs), nil)
}

// routeLeaks returns the leaks among the IPs in use, sorted by address. It omits an IP that all of
// its Services would give up, according to released.
func (s Snapshot) routeLeaks(before, after config.Config, inUse serviceIPs, released map[holding]Fate) []RouteLeak {
	leftOver := s.holdersOf(inUse)
	maps.DeleteFunc(leftOver, func(address netip.Addr, _ []*v1.Service) bool {
		_, isInPool := after.PoolOf(address)
		return isInPool
	})
	if len(leftOver) == 0 {
		return nil
	}
	routingBefore, routingAfter := newRouting(before, s.Nodes), newRouting(after, s.Nodes)
	var leaks []RouteLeak
	for address, holders := range leftOver {
		family := config.FamilyOf(address)
		pool, wasInPool := before.PoolOf(address)
		allowed := routingBefore.peersOf(family, func(ad config.Advertisement) bool { return selectsAny(ad, pool.Name, holders) })
		keepers := slices.DeleteFunc(holders, func(svc *v1.Service) bool { return released[holding{KeyOf(svc), address}] != "" })
		if !wasInPool {
			allowed = append(allowed, routingAfter.peersOf(family, func(ad config.Advertisement) bool { return isMeantFor(ad, address, keepers) })...)
		}
		routers := routersOf(allowed)
		for _, svc := range keepers {
			peers := routingAfter.peersOf(family, func(ad config.Advertisement) bool { return ad.Selects("", svc.Labels) })
			if i := slices.IndexFunc(peers, func(p *config.Peer) bool { return !routers.include(p) }); i >= 0 {
				leaks = append(leaks, RouteLeak{Address: address, Service: KeyOf(svc), Peer: peers[i].Name})
				break
			}
		}
	}
	slices.SortFunc(leaks, func(a, b RouteLeak) int { return a.Address.Compare(b.Address) })
	return leaks
}

// isMeantFor reports whether ad would select address, which is in no pool, even if the IP were still
// in its last pool. If no Allocated condition names that pool, only an advertisement for all pools
// does.
func isMeantFor(ad config.Advertisement, address netip.Addr, holders []*v1.Service) bool {
	return slices.ContainsFunc(holders, func(svc *v1.Service) bool {
		coversPool := len(ad.Pools) == 0 || slices.Contains(ad.Pools, lastPool(svc, address))
		return coversPool && ad.ServiceSelector.Matches(svc.Labels)
	})
}

// lastPool returns the pool that address came from according to the Allocated condition of svc, or
// "".
func lastPool(svc *v1.Service, address netip.Addr) string {
	allocated := Allocated(svc)
	if allocated == nil {
		return ""
	}
	for _, c := range condition.Confirmed(allocated.Message) {
		if c.Address == address {
			return c.Pool
		}
	}
	return ""
}

// A routerSet contains the far ends of BGP sessions, indexed by config.Peer.Router.
type routerSet map[string][]*config.Peer

func routersOf(peers []*config.Peer) routerSet {
	set := routerSet{}
	for _, p := range peers {
		set[p.Router()] = append(set[p.Router()], p)
	}
	return set
}

func (set routerSet) include(p *config.Peer) bool {
	return slices.ContainsFunc(set[p.Router()], func(other *config.Peer) bool { return p.SameRouter(*other) })
}

// A routing determines which BGP peers get an IP's route. Like a coverage, it uses only the
// configuration and labels.
type routing struct {
	config config.Config
	peers  [][]*config.Peer // for each advertisement, its peers that have a session with one of its Nodes
}

func newRouting(c config.Config, nodes []*v1.Node) routing {
	r := routing{config: c, peers: make([][]*config.Peer, len(c.Advertisements))}
	for i := range c.BGP.Peers {
		p := &c.BGP.Peers[i]
		withSession := slices.DeleteFunc(slices.Clone(nodes), func(n *v1.Node) bool { return !p.NodeSelector.Matches(n.Labels) })
		for j, ad := range c.Advertisements {
			if ad.SendsTo(*p) && slices.ContainsFunc(withSession, func(n *v1.Node) bool { return announces(n, ad, c.ExcludeLabel) }) {
				r.peers[j] = append(r.peers[j], p)
			}
		}
	}
	return r
}

// peersOf returns the peers that get routes of family from the advertisements that satisfy selects.
// A peer is listed once for each such advertisement.
func (r routing) peersOf(family config.Family, selects func(config.Advertisement) bool) []*config.Peer {
	var out []*config.Peer
	for i, ad := range r.config.Advertisements {
		if !selects(ad) {
			continue
		}
		for _, p := range r.peers[i] {
			if slices.Contains(p.Families, family) {
				out = append(out, p)
			}
		}
	}
	return out
}
