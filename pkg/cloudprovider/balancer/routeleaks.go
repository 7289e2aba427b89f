package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A RouteLeak is an IP in use that an edit would take out of all pools, and send to a BGP router
// that does not get it now. That happens because every advertisement covers an IP without a pool,
// such as the advertisement of a public pool after a private pool has shrunk.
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
	for address := range leftOver {
		_, wasInPool := before.PoolOf(address)
		_, isInPool := after.PoolOf(address)
		if !wasInPool || isInPool {
			delete(leftOver, address)
		}
	}
	if len(leftOver) == 0 {
		return nil
	}
	routingBefore, routingAfter := newRouting(before, s.Nodes), newRouting(after, s.Nodes)
	var leaks []RouteLeak
	for address, holders := range leftOver {
		known := map[router]bool{}
		for _, p := range routingBefore.peersOf(address, holders...) {
			known[routerOf(p)] = true
		}
		for _, svc := range holders {
			if released[holding{KeyOf(svc), address}] != "" {
				continue
			}
			peers := routingAfter.peersOf(address, svc)
			if i := slices.IndexFunc(peers, func(p *config.Peer) bool { return !known[routerOf(p)] }); i >= 0 {
				leaks = append(leaks, RouteLeak{Address: address, Service: KeyOf(svc), Peer: peers[i].Name})
				break
			}
		}
	}
	slices.SortFunc(leaks, func(a, b RouteLeak) int { return a.Address.Compare(b.Address) })
	return leaks
}

// A router identifies the far end of a BGP session. A renamed peer has the same router.
type router struct {
	address       netip.Addr
	interfaceName string
	vrf           string
	asn           uint32
}

func routerOf(p *config.Peer) router { return router{p.Address, p.Interface, p.VRF, p.ASN} }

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

// peersOf returns the peers that get the route to address for any of the given Services. A peer is
// listed once for each advertisement that sends the route to it.
func (r routing) peersOf(address netip.Addr, holders ...*v1.Service) []*config.Peer {
	pool, _ := r.config.PoolOf(address)
	var out []*config.Peer
	for i, ad := range r.config.Advertisements {
		if !selectsAny(ad, pool.Name, holders) {
			continue
		}
		for _, p := range r.peers[i] {
			if slices.Contains(p.Families, config.FamilyOf(address)) {
				out = append(out, p)
			}
		}
	}
	return out
}
