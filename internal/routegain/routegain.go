// Package routegain decides which BGP routers gain an IP by an edit of the configuration. The
// controller refuses some of these edits, and the preview reports all of them.
//
// It uses only the configuration and labels. A router gets an IP whenever a session comes up, a drain
// ends, a pod moves or a Node returns, and nothing checks the edit again at that moment. So a new route
// counts even if no Node could send it now, whereas a router has an IP only if some Node can.
package routegain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Labels are the labels of a Node or a Service.
type Labels = map[string]string

// A Route is an advertisement with one of the peers that it sends to.
type Route struct {
	Advertisement *config.Advertisement
	Peer          *config.Peer
	HasNode       bool // an eligible Node matches the selectors of both

	nodes        string   // is equal for routes that select the same Nodes, whichever Nodes exist
	predecessors []*Route // the routes before the edit whose IPs are not new on this route
}

// carriesSameIPs reports whether two routes of one configuration carry the same IPs.
func (r *Route) carriesSameIPs(other *Route) bool {
	return r.Advertisement == other.Advertisement && slices.Equal(r.Peer.Families, other.Peer.Families)
}

// An Edit compares the routes of two configurations.
type Edit struct {
	before, after config.Config
	routes        []*Route // after the edit, in the order of the peers
}

// New returns the Edit that replaces before with after. The two lists contain the labels of the
// Nodes, which differ only if the edit also relabels Nodes.
func New(before, after config.Config, nodesBefore, nodesAfter []Labels) Edit {
	byRouter := map[string][]*Route{}
	for _, old := range routesOf(before, nodesBefore) {
		byRouter[old.Peer.Router()] = append(byRouter[old.Peer.Router()], old)
	}
	e := Edit{before: before, after: after, routes: routesOf(after, nodesAfter)}
	for _, r := range e.routes {
		for _, old := range byRouter[r.Peer.Router()] {
			if slices.ContainsFunc(r.predecessors, old.carriesSameIPs) {
				continue // each node may have its own peer for the router
			}
			isUnchangedAndIdle := old.nodes == r.nodes && !r.HasNode
			if isSameRouter(*old.Peer, *r.Peer) && (old.HasNode || isUnchangedAndIdle) {
				r.predecessors = append(r.predecessors, old)
			}
		}
	}
	return e
}

// Gains returns the routes that newly send address to a router, in the order of the peers. had and has
// contain the labels of the IP's Services before and after the edit.
func (e Edit) Gains(address netip.Addr, had, has []Labels) (gains []Route) {
	sentBefore, sendsAfter := sends(e.before, address, had), sends(e.after, address, has)
	for _, r := range e.routes {
		if sendsAfter(r) && !slices.ContainsFunc(r.predecessors, sentBefore) {
			gains = append(gains, *r)
		}
	}
	return gains
}

// sends returns a function that reports whether a route of c carries address for one of services.
func sends(c config.Config, address netip.Addr, services []Labels) func(*Route) bool {
	pool, _ := c.PoolOf(address)
	return func(r *Route) bool {
		selects := func(service Labels) bool { return r.Advertisement.Selects(pool.Name, service) }
		return slices.Contains(r.Peer.Families, config.FamilyOf(address)) && slices.ContainsFunc(services, selects)
	}
}

func routesOf(c config.Config, nodes []Labels) (routes []*Route) {
	for i := range c.BGP.Peers {
		p := &c.BGP.Peers[i]
		withSession := slices.DeleteFunc(slices.Clone(nodes), func(n Labels) bool { return !p.NodeSelector.Matches(n) })
		for j := range c.Advertisements {
			if ad := &c.Advertisements[j]; ad.SendsTo(*p) {
				hasNode := slices.ContainsFunc(withSession, func(n Labels) bool { return ad.SelectsNode(n, c.ExcludeLabel) })
				routes = append(routes, &Route{
					Advertisement: ad, Peer: p, HasNode: hasNode,
					nodes: fmt.Sprintf("%q %q %v", ad.NodeSelector, p.NodeSelector, c.ExcludeLabel),
				})
			}
		}
	}
	return routes
}

// isSameRouter reports whether the peer p after an edit has the router of the peer old before it. A
// corrected AS number makes no new router.
func isSameRouter(old, p config.Peer) bool {
	if old.Name == p.Name {
		old.ASN = p.ASN
	}
	return old.SameRouter(p)
}
