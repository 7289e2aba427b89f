package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// toRouters adds that some nodes advertise an address.
func (s addressState) toRouters(address netip.Addr, nodes int) addressState {
	told := condition.Advertised(address, nodes)
	s.layer2 = s.announced
	s.announced = true
	s.routers = true
	if s.layer2 {
		told = condition.Join(s.text, told)
	}
	s.text = told
	return s
}

// withoutSession adds that none of the nodes that should advertise an address can. If layer 2
// is meant to announce it too, that decides the status and the reason.
func (s addressState) withoutSession(address netip.Addr) addressState {
	text := fmt.Sprintf("not advertising %s to routers: no node that should advertise it has a BGP session (kubectl baremetal bgp says why)", address)
	if s.reason == string(plan.OnlyBGP) {
		return notAnnounced(plan.NoBGPSession, text)
	}
	s.text = condition.Join(s.text, text)
	return s
}

// awaitingRestart delays a report that no node advertises an address, if an announcer that would
// advertise it is restarting. The plan does not count such a node, but its routers keep the route.
func (s addressState) awaitingRestart(snapshot plan.Snapshot, svc *plan.Service, address netip.Addr) addressState {
	if s.reason == string(plan.NoEligibleNode) || s.reason == string(plan.NoBGPSession) {
		s.delay += routeKeptFor(snapshot, svc, address)
	}
	return s
}

// routeKeptFor returns the longest restart time of the peers to which restarting announcers would
// advertise an address of a Service, or 0 if there is none.
func routeKeptFor(s plan.Snapshot, svc *plan.Service, address netip.Addr) time.Duration {
	restarts := func(m plan.Member) bool { return m.Ending || m.Away || m.Passive }
	if len(s.Config.BGP.Peers) == 0 || !slices.ContainsFunc(s.Members, restarts) {
		return 0
	}
	s.Services = []plan.Service{*svc} // a pass may ask for each Service, so this must not read them all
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
