package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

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
	config.Peer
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
	before, after := newRouterView(withEveryRoute(e.Cluster)), newRouterView(withEveryRoute(edited))
	elected := plan.Outcome{Snapshot: edited, Verdicts: plan.Decide(edited)} // for the IPs and their Services
	routersDiffer := slices.ContainsFunc(slices.Concat(e.Cluster.Config.Advertisements, e.Config.Advertisements), listsPeers)

	byClass := map[string][]gainingPeer{} // planning one IP visits every node
	byPeer := map[string]Gain{}
	unlisted := map[string][]netip.Addr{} // by peer
	for _, v := range elected.Verdicts {
		if len(before.holders[v.Address]) == 0 {
			continue // it replaces another IP, which the preview reports as a change
		}
		class := before.class(v.Address) + " becomes " + after.class(v.Address)
		if _, known := byClass[class]; !known {
			byClass[class] = gainingPeers(before, after, v.Address)
		}
		for _, p := range byClass[class] {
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

// withEveryRoute returns s with a healthy announcer and a pod of each Service on every Node. A router
// gets an IP whenever its session comes up, a drain ends or a pod moves, and no preview runs then.
func withEveryRoute(s plan.Snapshot) plan.Snapshot {
	best := plan.Snapshot{Node: s.Node, Config: s.Config, Services: slices.Clone(s.Services)}
	var everywhere plan.Endpoints
	for _, n := range s.Nodes {
		best.Nodes = append(best.Nodes, plan.Node{Name: n.Name, Labels: n.Labels, Addresses: n.Addresses, Ready: true})
		best.Members = append(best.Members, plan.Member{Name: n.Name})
		everywhere.Ready = append(everywhere.Ready, n.Name)
	}
	for i := range best.Services {
		best.Services[i].Local, best.Services[i].Endpoints = false, everywhere
	}
	return best
}

// gainingPeers returns one peer for each router that gets address only after the edit.
func gainingPeers(before, after routerView, address netip.Addr) (gaining []gainingPeer) {
	anySession := func(string, string) bool { return true }
	had := before.routers(address, anySession)
	gained := slices.DeleteFunc(after.routers(address, anySession), func(p config.Peer) bool {
		return slices.ContainsFunc(had, func(old config.Peer) bool {
			if old.Name == p.Name {
				old.ASN = p.ASN // a corrected AS number does not make it another router
			}
			return old.SameRouter(p)
		})
	})
	if len(gained) == 0 {
		return nil
	}
	listing := after
	listing.snapshot = withListedPeersOnly(after.snapshot)
	listed := listing.routers(address, anySession)
	for _, p := range gained {
		gaining = append(gaining, gainingPeer{p, !slices.ContainsFunc(listed, p.SameRouter)})
	}
	return gaining
}

// withListedPeersOnly returns s with only the advertisements that list their peers.
func withListedPeersOnly(s plan.Snapshot) plan.Snapshot {
	s.Config.Advertisements = slices.DeleteFunc(slices.Clone(s.Config.Advertisements), func(ad config.Advertisement) bool { return !listsPeers(ad) })
	return s
}
