package checker

import (
	"fmt"
	"slices"
)

// This file defines the symptoms of BGP. The next hops that an address should have follow from the
// state of the cluster alone. So any change of the next hops without a cause shows as a symptom.

// The symptoms of BGP. The first five are about one node.
const (
	DeadNextHop    Symptom = "dead next hop"    // the node is a next hop and does not serve, but another node could
	MissingNextHop Symptom = "missing next hop" // the node should be a next hop, and is not
	ExtraNextHop   Symptom = "extra next hop"   // the node is drained or leaving, and attracts traffic without need

	RouteWithoutPods Symptom = "route without pods"  // the node is a next hop, and the Service has no ready pod
	NotWithdrawn     Symptom = "route not withdrawn" // the node is a next hop, although it is unhealthy or may be shutting down

	WrongRouteStatus Symptom = "wrong status for the route" // Announced is True without a route, or False with a working one
	WrongRouteCount  Symptom = "wrong number of nodes"      // Announced does not count the next hops
)

var (
	nextHopSymptoms     = []Symptom{DeadNextHop, MissingNextHop, ExtraNextHop, RouteWithoutPods, NotWithdrawn}
	routeReportSymptoms = []Symptom{WrongRouteStatus, WrongRouteCount}
)

// routeChecks returns the checks of the route to p's address.
func (p place) routeChecks() (all []check) {
	if !p.BGP {
		return nil
	}
	for _, s := range routeReportSymptoms {
		all = append(all, check{p, s})
	}
	for i := range p.Announcers.all {
		p.node = Node(i)
		for _, s := range nextHopSymptoms {
			all = append(all, check{p, s})
		}
	}
	return all
}

func (p place) route() *Route { return &p.state().Route }

func (p place) hasRouteSymptom(s Symptom) bool {
	r := p.route()
	switch s {
	case DeadNextHop:
		return (r.NextHops &^ p.serving()).Meets(p.node) && p.routable() != 0
	case MissingNextHop:
		return !(r.NextHops &^ r.Changed).Meets(p.node) && p.wantedNextHops().Meets(p.node)
	case ExtraNextHop:
		// An avoided route comes and goes only because a better next hop does, which is checked separately.
		return (r.NextHops | r.Changed&^r.Avoided).Meets(p.node) && p.isRedundant()
	case RouteWithoutPods:
		return r.NextHops.Meets(p.node) && r.ReadyPods == 0
	case NotWithdrawn:
		return r.NextHops.Meets(p.node) && p.mustWithdraw()
	case WrongRouteStatus:
		return p.routeStatusIsWrong()
	case WrongRouteCount:
		return p.routeCountIsWrong()
	}
	return false
}

// routable returns the nodes that would serve the address if the router sent its traffic there, and
// that Kubernetes considers able to.
func (p place) routable() Set {
	switch {
	case p.now().RouterOff:
		return 0
	case p.state().Local:
		return p.serving() & p.route().ReadyPods
	}
	return p.serving()
}

// ranks returns the nodes that may advertise the address, in groups from best to worst.
func (p place) ranks() []Set {
	s := p.now()
	undrained := p.Workers &^ s.Drained
	ranks := []Set{undrained &^ s.Leaving, undrained & s.Leaving}
	if p.state().Local {
		ranks = append(ranks, p.Workers&s.Drained)
	}
	return ranks
}

// wantedNextHops returns the routable nodes of the best rank. If none of them has a route or a running
// announcer, it adds the next rank.
func (p place) wantedNextHops() (wanted Set) {
	for _, rank := range p.ranks() {
		wanted |= rank & p.routable()
		if wanted.Meets(p.now().Running | p.route().NextHops) {
			break
		}
	}
	return wanted
}

// outranking returns the nodes with a better rank than p.node, and whether p.node has a rank at all.
func (p place) outranking() (better Set, ranked bool) {
	for _, rank := range p.ranks() {
		if rank.Meets(p.node) {
			return better, true
		}
		better |= rank
	}
	return better, false
}

// isRedundant reports whether p.node must not advertise the address at all, or a node with a better
// rank is a working next hop.
func (p place) isRedundant() bool {
	better, ranked := p.outranking()
	return !ranked || better.Meets(p.routable()&p.route().NextHops)
}

// allCanWrite reports whether announcers are running, and all of them have a current view of the API
// server. Any of them may be the writer of the condition.
func (p place) allCanWrite() bool {
	s := p.now()
	return s.Running != 0 && s.Running&^(s.API&^s.Behind) == 0
}

// mayWriteFalse reports whether the running announcers are a majority, or all others are on Nodes that
// are not Ready. One of two nodes must wait for that.
func (p place) mayWriteFalse() bool {
	s := p.now()
	return p.inMajority(s.Running) || p.Announcers&^s.NotReady == s.Running && !p.apart(s.Running)
}

// routeStatusIsWrong reports whether the status of Announced contradicts the router. The route of a dead
// node does not count, although the router keeps it for the hold time.
func (p place) routeStatusIsWrong() bool {
	a := p.state()
	if !p.allCanWrite() {
		return false
	}
	if a.Announced {
		alive := p.now().OnLAN | p.now().Running
		return a.Route.NextHops&alive|a.Views[0].Answers|a.Views[1].Answers == 0 && p.mayWriteFalse()
	}
	return p.NoLayer2 && a.Route.NextHops.Meets(p.routable())
}

// routeCountIsWrong reports whether Announced is True, but counts another number of nodes than the
// router has next hops. A minority may write its own count, or none.
func (p place) routeCountIsWrong() bool {
	r := p.route()
	if p.at() < startupPeriod+countDelay || !p.allCanWrite() || !p.inMajority(p.now().Running) {
		return false
	}
	return p.state().Announced && r.NextHops != 0 && !r.Reported.matches(r.NextHops.Len())
}

func (o outage) describeRoute() string {
	text := fmt.Sprintf("%s, %s", o.Addresses[o.address], o.symptom)
	if slices.Contains(nextHopSymptoms, o.symptom) {
		text += " " + o.names(o.node)
	} else {
		text += fmt.Sprintf(" (Announced is %t, and counts %s)", o.state().Announced, o.route().Reported)
	}
	return text + fmt.Sprintf(": the next hops are %s, and should be %s", o.names(o.route().NextHops), o.names(o.wantedNextHops()))
}
