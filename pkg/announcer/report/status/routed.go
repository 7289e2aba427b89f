package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// withAdvertisers returns s updated to show that the given number of nodes advertise address by
// BGP.
func (s addressState) withAdvertisers(address netip.Addr, nodes int) addressState {
	text := condition.Advertised(address, nodes)
	s.layer2 = s.announced
	s.announced = true
	s.routers = true
	if s.layer2 {
		text = condition.Join(s.text, text)
	}
	s.text = text
	return s
}

// withoutSession returns s updated to show that none of the nodes that should advertise address has
// a BGP session. If the address also uses layer 2, only the message changes, and layer 2 determines
// the status and reason.
func (s addressState) withoutSession(address netip.Addr) addressState {
	text := fmt.Sprintf("not advertising %s to routers: no node that should advertise it has a BGP session (kubectl baremetal bgp says why)", address)
	if s.reason == string(plan.OnlyBGP) {
		return notAnnounced(plan.NoBGPSession, text)
	}
	s.text = condition.Join(s.text, text)
	return s
}

// awaitingRestart returns s with a longer delay if it reports that no node advertises address while
// an announcer that would advertise it is restarting. The plan does not count such a node, but its
// routers retain the route during a graceful restart.
func (s addressState) awaitingRestart(snapshot plan.Snapshot, svc *plan.Service, address netip.Addr) addressState {
	if lacksAdvertisers(s.reason) {
		s.delay += routeKeptFor(snapshot, svc, address)
	}
	return s
}

// lacksAdvertisers reports whether a condition's reason can mean that no member advertises an address.
func lacksAdvertisers(reason string) bool {
	return reason == string(plan.NoEligibleNode) || reason == string(plan.NoBGPSession)
}

// routeKeptFor returns how long routers may retain the route to an address of svc while announcers
// restart. That is the longest graceful restart time of the peers that would otherwise receive the
// route, or 0 if no announcer is restarting.
func routeKeptFor(s plan.Snapshot, svc *plan.Service, address netip.Addr) time.Duration {
	restarts := func(m plan.Member) bool { return m.Ending || m.Away || m.Passive }
	if len(s.Config.BGP.Peers) == 0 || !slices.ContainsFunc(s.Members, restarts) {
		return 0
	}
	s.Services = []plan.Service{*svc} // this may run for every Service, so it must not scan them all
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		m := &s.Members[i]
		m.Draining = m.Draining && !m.Ending
		m.Away = false
		m.Passive = false
	}
	var longest time.Duration
	for _, a := range plan.Advertisers(s, address) {
		for _, p := range s.Config.BGP.Peers {
			if slices.Contains(a.Peers, p.Name) {
				longest = max(longest, p.RestartTime())
			}
		}
	}
	return longest
}
