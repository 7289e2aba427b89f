package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// UncheckedPaths returns a note for each router and interface that would lose IPs which are still
// announced elsewhere, sorted. Only the user knows whether the clients there have another path, so
// the notes are not findings. It omits the losses that findings, the result of Predict, cover.
func (e Edit) UncheckedPaths(findings []Finding) (notes []string) {
	if !e.replacesConfig() {
		return nil
	}
	coversRouters := addressesWith(findings, Unannounced, NoInterface, Redirected, LosesBGP, SessionsAtRisk)
	coversInterfaces := addressesWith(findings, Unannounced, NoInterface, Redirected, LosesLayer2, LeavesSubnet)
	c, _ := e.compare()
	routers := e.newRouterComparison(c)
	lost := map[string][]netip.Addr{} // by the location of the clients
	for _, v := range c.After.Verdicts {
		add := func(prefix string, names []string) {
			for _, name := range names {
				lost[prefix+name] = append(lost[prefix+name], v.Address)
			}
		}
		if !coversRouters[v.Address] {
			add("behind the router ", routers.lost(v.Address))
		}
		if !coversInterfaces[v.Address] {
			add("on ", lostInterfaces(c, v.Address))
		}
	}
	for _, where := range slices.Sorted(maps.Keys(lost)) {
		notes = append(notes, fmt.Sprintf("whether clients %s have another path to %s", where, withServices(lost[where], c.After, 3)))
	}
	return notes
}

// addressesWith returns the IPs that have a finding of one of the given kinds.
func addressesWith(findings []Finding, kinds ...Kind) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, f := range findings {
		if slices.Contains(kinds, f.Kind) {
			for _, address := range f.Addresses {
				out[address] = true
			}
		}
	}
	return out
}

// lostInterfaces returns the interfaces on whose LAN address is announced only before the edit.
func lostInterfaces(c Comparison, address netip.Addr) (names []string) {
	before, after := c.Before.Verdict(address), c.After.Verdict(address)
	remaining := ownerLinks(c.After.Snapshot, after)
	if after.Owner != "" && after.OwnerLinks == nil { // the new owner has not reported its interfaces
		return nil
	}
	for _, link := range ownerLinks(c.Before.Snapshot, before) {
		// The new owner may have its own name for the LAN, and no address that would prove it.
		onlyMoves := after.Owner != "" && after.Owner != before.Owner && stillChosen(c, address, link)
		if !onlyMoves && !slices.ContainsFunc(remaining, func(other plan.Link) bool { return sameLAN(link, other) }) {
			names = append(names, link.Name)
		}
	}
	return names
}

// sameLAN reports whether two interfaces have the same name, or a subnet in common.
func sameLAN(a, b plan.Link) bool {
	return a.Name == b.Name || slices.ContainsFunc(a.Prefixes, func(p netip.Prefix) bool {
		return IsLAN(p) && slices.ContainsFunc(b.Prefixes, func(q netip.Prefix) bool { return p.Masked() == q.Masked() })
	})
}

// stillChosen reports whether the edit keeps the setting that chose link for address: either an
// advertisement names link, or one has left the choice to the announcer before, and one still does.
func stillChosen(c Comparison, address netip.Addr, link plan.Link) bool {
	has := func(s plan.Snapshot, chooses func(interfaces []string) bool) bool {
		return slices.ContainsFunc(s.Services, func(svc plan.Service) bool {
			return slices.Contains(svc.Addresses, address) && slices.ContainsFunc(layer2AdsOf(s.Config, svc, address),
				func(ad config.Advertisement) bool { return chooses(ad.Layer2.Interfaces) })
		})
	}
	automatic := func(interfaces []string) bool { return len(interfaces) == 0 }
	return has(c.After.Snapshot, link.Matches) || (has(c.Before.Snapshot, automatic) && has(c.After.Snapshot, automatic))
}

// A routerComparison finds the routers that lose an IP.
type routerComparison struct {
	before, after routerView

	// known caches the results by class of IPs, because planning one IP visits every node.
	known map[string][]string
}

// A routerView is the input for the routes before the edit, or after it.
type routerView struct {
	snapshot plan.Snapshot
	holders  map[netip.Addr][]plan.Service
	working  map[string]map[sessionKey]bool // by node: the sessions that work, or are known to keep working
}

func (e Edit) newRouterComparison(c Comparison) routerComparison {
	r := routerComparison{newRouterView(c.Before.Snapshot), newRouterView(c.After.Snapshot), map[string][]string{}}
	for _, m := range c.Before.Snapshot.Members {
		works, risks := e.compareSessions(m, c)
		r.before.working[m.Name], r.after.working[m.Name] = works, map[sessionKey]bool{}
		for key, risk := range risks {
			r.after.working[m.Name][key] = risk == ""
		}
	}
	return r
}

func newRouterView(s plan.Snapshot) routerView {
	v := routerView{s, map[netip.Addr][]plan.Service{}, map[string]map[sessionKey]bool{}}
	for _, svc := range s.Services {
		for _, address := range svc.Addresses {
			v.holders[address] = append(v.holders[address], svc)
		}
	}
	return v
}

// lost describes the routers that have a route to address before the edit, and may have none
// after it.
func (r routerComparison) lost(address netip.Addr) []string {
	class := r.before.class(address) + " becomes " + r.after.class(address)
	lost, found := r.known[class]
	if found {
		return lost
	}
	remaining := r.after.workingRouters(address)
	for _, p := range r.before.workingRouters(address) {
		if !slices.ContainsFunc(remaining, p.SameRouter) {
			lost = append(lost, fmt.Sprintf("%s (peer %s)", p.Router(), p.Name))
		}
	}
	r.known[class] = lost
	return lost
}

// class returns a key that is equal for IPs which the same nodes advertise to the same peers.
func (v routerView) class(address netip.Addr) string {
	pool, _ := v.snapshot.Config.PoolOf(address)
	key := fmt.Sprint(config.FamilyOf(address), " ", pool.Name)
	for _, svc := range v.holders[address] {
		for _, ad := range v.snapshot.Config.Advertisements {
			key += fmt.Sprint(" ", ad.Selects(pool.Name, svc.Labels))
		}
		key += fmt.Sprint(" ", svc.Allocated, svc.Local)
		if svc.Local {
			key += fmt.Sprint(svc.Endpoints.Ready, svc.Endpoints.Terminating)
		}
	}
	return key
}

// workingRouters returns one peer for each router that gets a route to address by a working session.
func (v routerView) workingRouters(address netip.Addr) (peers []config.Peer) {
	s := v.snapshot
	s.Services = v.holders[address]
	reached := map[string]bool{}
	for _, a := range plan.Advertisers(s, address) {
		for _, peer := range a.Peers {
			reached[peer] = reached[peer] || v.working[a.Node][sessionKey{peer, config.FamilyOf(address)}]
		}
	}
	for _, p := range s.Config.BGP.Peers {
		if reached[p.Name] && !slices.ContainsFunc(peers, p.SameRouter) {
			peers = append(peers, p)
		}
	}
	return peers
}
