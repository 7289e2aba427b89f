package plan

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
)

// A node is a bystander to a pod change if it cannot serve the Service's addresses, and the change
// only alters which other nodes could. Its announcements, routes and gossip then stay the same.

// ElectAsBystander runs a partial election for changed, which contains newer versions of Services in
// s. It reports whether s.Node is a bystander to the changes. If so, it returns the election of the
// changed Services and of the Services that share addresses with them.
//
// Nothing may be announced from that result, because a later rule might depend on other Services.
func ElectAsBystander(s Snapshot, changed []Service) (Outcome, bool) {
	if dependsOnAllPods(s) {
		return Outcome{}, false
	}
	var addresses []netip.Addr
	for i := range changed {
		addresses = append(addresses, changed[i].Addresses...)
	}
	before, after := s, s
	before.Services = relatedServices(s.Services, addresses...)
	after.Services = slices.Clone(before.Services)
	for i := range changed {
		if !replaceEndpoints(after.Services, &changed[i]) {
			return Outcome{}, false
		}
	}
	// A pod of several Services with egress gets only one of their addresses.
	if slices.ContainsFunc(after.Services, func(svc Service) bool { return svc.Egress }) {
		return Outcome{}, false
	}

	was, is := electPart(before), electPart(after)
	if was.couldServe || is.couldServe {
		return Outcome{}, false
	}
	if !slices.EqualFunc(was.verdicts, is.verdicts, sameForBystander) || !reflect.DeepEqual(was.peerings, is.peerings) {
		return Outcome{}, false
	}
	return Outcome{Snapshot: after, Verdicts: is.verdicts}, true
}

// dependsOnAllPods reports whether s.Node must react even to the pods of Services that it cannot
// serve:
//
//   - A leaving node keeps an aggregate route depending on who serves the other addresses in it.
//   - A settling node probes Services with ready pods, to end its hold-down early.
//   - While a member's announcer is down, the candidates for all its addresses determine which node
//     probes it.
func dependsOnAllPods(s Snapshot) bool {
	anyAnnouncerDown := len(s.Awaited) > 0 || slices.ContainsFunc(s.Members, func(m Member) bool { return m.Away })
	return Leaving(s) || s.Self.Settling || anyAnnouncerDown
}

// replaceEndpoints copies newer's endpoints to the same Service in services. It reports whether that
// Service exists, and then equals newer.
func replaceEndpoints(services []Service, newer *Service) bool {
	for i := range services {
		if svc := &services[i]; svc.Name == newer.Name && svc.Namespace == newer.Namespace {
			svc.Endpoints = newer.Endpoints
			return reflect.DeepEqual(svc, newer)
		}
	}
	return false
}

// partialElection is the result of an election among some of a cluster's Services.
type partialElection struct {
	verdicts []Verdict
	peerings []Peering

	// couldServe is true if this node could serve one of the addresses, whatever its rank. The other
	// candidates then affect that rank: see SysctlEffect and ReplacementHasProxy.
	couldServe bool
}

func electPart(s Snapshot) partialElection {
	v := newView(s, Ranked)
	e := partialElection{verdicts: v.verdicts(), peerings: v.peerings(s)}
	for range v.ingresses(e.verdicts, nil) {
		e.couldServe = true
	}
	return e
}

// sameForBystander reports whether two verdicts differ only in which nodes could serve the address.
// It compares all other fields, so that a new field cannot be forgotten.
func sameForBystander(a, b Verdict) bool {
	anyCount := func(int, int) bool { return true }
	if !maps.EqualFunc(a.Routed, b.Routed, anyCount) {
		return false
	}
	for _, v := range []*Verdict{&a, &b} {
		v.Candidates, v.Eligible, v.Weights = nil, 0, nil
		v.Excluded, v.LeftOut = nil, nil
		v.Routed, v.selection = nil, nil
	}
	return reflect.DeepEqual(&a, &b)
}
