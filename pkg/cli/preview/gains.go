package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/routegain"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A Gain lists the IPs in use that a router gets only after an edit. Changing a JSON key is an API
// change.
type Gain struct {
	Router    string       `json:"router"` // its address or interface
	Peer      string       `json:"peer"`
	Addresses []netip.Addr `json:"addresses"`
	Message   string       `json:"message"`
}

// A gainingPeer is a peer whose router gains an IP.
type gainingPeer struct {
	*config.Peer
	unlisted bool // only advertisements that list no peers send the IP there
}

// Gains returns the routers that would gain IPs, sorted by peer.
//
// It also returns a note for each gain that may be an oversight. An advertisement that lists no
// peers sends to all, which is intended for a second router of the same network. But a user who
// lists peers anywhere has routers that must not get every IP.
func (e Edit) Gains() (gains []Gain, unchecked []string) {
	if !e.replacesConfig() || len(e.Config.BGP.Peers) == 0 {
		return nil, nil
	}
	edited := e.applyTo(e.Cluster)
	edit := routegain.New(e.Cluster.Config, edited.Config, nodeLabels(e.Cluster), nodeLabels(edited))
	had, has := serviceLabels(e.Cluster), serviceLabels(edited)
	elected := plan.Outcome{Snapshot: edited, Verdicts: plan.Decide(edited)} // for the IPs and their Services
	routersDiffer := slices.ContainsFunc(slices.Concat(e.Cluster.Config.Advertisements, e.Config.Advertisements), listsPeers)

	byPeer := map[string]Gain{}
	unlisted := map[string][]netip.Addr{} // by peer
	for _, v := range elected.Verdicts {
		if len(had[v.Address]) == 0 {
			continue // it replaces another IP, which the preview reports as a change
		}
		if slices.Contains([]plan.Reason{plan.SpecialPurpose, plan.NodeAddress, plan.NextHop, plan.AnnouncedByOthers}, v.Reason) {
			continue // we never announce it
		}
		for _, p := range gainingPeers(edit.Gains(v.Address, had[v.Address], has[v.Address])) {
			byPeer[p.Name] = Gain{Router: p.Router(), Peer: p.Name, Addresses: append(byPeer[p.Name].Addresses, v.Address)}
			if p.unlisted && routersDiffer {
				unlisted[p.Name] = append(unlisted[p.Name], v.Address)
			}
		}
	}

	for _, peer := range slices.Sorted(maps.Keys(byPeer)) {
		g := byPeer[peer]
		router := fmt.Sprintf("the router %s (peer %s)", g.Router, g.Peer)
		g.Message = router + " would gain " + withServices(g.Addresses, elected, 10)
		gains = append(gains, g)
		if addresses := unlisted[peer]; len(addresses) > 0 {
			const note = "whether %s should get %s, because an advertisement that lists no peers sends to all"
			unchecked = append(unchecked, fmt.Sprintf(note, router, withServices(addresses, elected, 3)))
		}
	}
	return gains, unchecked
}

func listsPeers(ad config.Advertisement) bool { return ad.BGP != nil && len(ad.BGP.Peers) > 0 }

func nodeLabels(s plan.Snapshot) (labels []routegain.Labels) {
	for _, n := range s.Nodes {
		labels = append(labels, n.Labels)
	}
	return labels
}

// serviceLabels returns the labels of the Services that each IP is announced for.
func serviceLabels(s plan.Snapshot) map[netip.Addr][]routegain.Labels {
	labels := map[netip.Addr][]routegain.Labels{}
	for _, svc := range s.Services {
		for _, address := range svc.Addresses {
			if svc.Allocated && !svc.Deleting {
				labels[address] = append(labels[address], svc.Labels)
			}
		}
	}
	return labels
}

// gainingPeers returns one peer for each router of routes.
func gainingPeers(routes []routegain.Route) (gaining []*gainingPeer) {
	byRouter := map[string][]*gainingPeer{} // each node may have its own peers
	for _, r := range routes {
		router := r.Peer.Router()
		i := slices.IndexFunc(byRouter[router], func(p *gainingPeer) bool { return p.SameRouter(*r.Peer) })
		if i < 0 {
			i = len(byRouter[router])
			byRouter[router] = append(byRouter[router], &gainingPeer{Peer: r.Peer, unlisted: true})
			gaining = append(gaining, byRouter[router][i])
		}
		if listsPeers(*r.Advertisement) {
			byRouter[router][i].unlisted = false
		}
	}
	return gaining
}
