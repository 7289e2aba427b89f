package checker

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// This file relates faults to the symptoms of BGP.

// cutsRouter reports whether no packet passes between the router and the nodes that the fault hits.
func (f Fault) cutsRouter() bool { return f.silences() || f.cutsOnlyRouter() }

// cutsOnlyRouter is like cutsRouter, but requires that the gossip still works.
func (f Fault) cutsOnlyRouter() bool { return f.is(ServiceLinkDown, ServiceLinkDeaf, RouterRestart) }

// stopsSession reports whether the nodes that the fault hits can send no BGP message.
func (f Fault) stopsSession() bool { return f.cutsRouter() || f.endsProcess() || f.is(Stall) }

// hidesAnnouncer reports whether other announcers lose contact with the announcers that the fault hits.
func (f Fault) hidesAnnouncer() bool { return f.silences() || f.endsAnnouncer() || f.cutsGossip() }

// isOnlyLeaving reports whether the node that the symptom is about is leaving, but lacks the drain
// annotation.
func (o outage) isOnlyLeaving() bool { return (o.now().Leaving &^ o.now().Drained).Meets(o.node) }

// hits reports whether f hits the node that the symptom is about.
func (o outage) hits(f Fault) bool { return f.Hits.Meets(o.node) }

// outrankedBy reports whether f hits a node with a better rank than the node that the symptom is about.
func (o outage) outrankedBy(f Fault) bool {
	better, _ := o.outranking()
	return f.Hits.Meets(better)
}

// justChanged reports whether f has just begun, or has ended.
func (o outage) justChanged(f Fault) bool {
	return !o.began(f, reactionTime) || o.at() >= f.Until-SampleInterval
}

// followsShutdown reports whether f is the second step of a clean reboot.
func (o outage) followsShutdown(f Fault) bool {
	return f.is(PowerOff) && slices.ContainsFunc(o.Faults, func(first Fault) bool { return first.is(Shutdown) && first.sameEvent(f) })
}

// mayDelayRoute reports whether f can keep the route of a node that it hits from the router: either the
// node had no route yet, or f has lasted long enough for the router to drop it.
func (o outage) mayDelayRoute(f Fault) bool {
	lasted := min(o.at(), f.Until) - f.From
	switch {
	case !o.before(f).route().NextHops.Meets(o.node):
		return f.stopsSession()
	case f.is(PowerOff, Shutdown, KubernetesDies, RouterRestart):
		return true
	case f.cutsRouter():
		// If this loses a KEEPALIVE and its first four retransmissions, the fifth is too late.
		return lasted >= keepaliveInterval
	case f.is(Stall):
		return lasted >= holdTime-keepaliveInterval
	case f.is(Crash):
		return lasted >= crashRestartTime-startupTime
	case f.is(Restart):
		return lasted >= restartTime
	}
	return false
}

// lacksPod reports whether the node that the symptom is about has no ready pod to send the traffic to.
func (o outage) lacksPod() bool {
	pods := o.route().ReadyPods
	return pods == 0 || o.state().Local && !pods.Meets(o.node)
}

// outdated returns the running workers that have missed a change to the address's endpoints, or to a
// worker's Node.
func (p place) outdated() Set {
	missed := p.state().MissedEndpoints
	for i := range p.Workers.all {
		missed |= p.now().MissedNode[i]
	}
	return missed & p.now().Running & p.Workers
}

// followsOldState reports whether the state that the node had read before f explains the symptom. Either
// the node advertises for a pod that is gone, or its route is as it was before f or before the symptom.
func (o outage) followsOldState(f Fault) bool {
	if o.symptom == DeadNextHop || o.symptom == RouteWithoutPods {
		missedPods := o.within(reactionTime, func(p place) bool { return p.state().MissedEndpoints.Meets(o.node) })
		reachesRouter := (o.side() & o.now().OnLAN).Meets(o.node) // or else the hold time applies
		return o.lacksPod() && missedPods && reachesRouter
	}
	isNextHop := o.symptom == ExtraNextHop
	same := func(p place) bool { return p.route().NextHops.Meets(o.node) == isNextHop }
	return same(o.before(f)) || same(o.first().ago(SampleInterval))
}

// mayRetainRoutes reports whether f has interrupted an announcer, and the router's timer for its routes
// may still be running.
func (o outage) mayRetainRoutes(f Fault) bool {
	const handOverTakes = 3 * time.Second // from SIGTERM to the end of the last session
	switch {
	case f.is(Stall):
		return !o.began(f, promises.HoldTime.Figure)
	case f.is(Crash):
		return !o.began(f, crashRestartTime+reactionTime)
	case f.is(Restart):
		return !o.began(f, handOverTakes+restartTime)
	}
	return false
}

// mayBeShuttingDown reports whether the announcer that f stopped had reason to expect a shutdown of its
// node.
func (o outage) mayBeShuttingDown(f Fault) bool {
	const signsAppear = 1100 * time.Millisecond // after SIGTERM
	return slices.ContainsFunc(o.Faults, func(other Fault) bool {
		sign := other.is(APIOutage) || (other.is(Drain, Cordon, Taint) || other.cutsAPI()) && other.Hits.Meets(f.Hits)
		return sign && other.From <= f.From+signsAppear && f.From <= other.Until+reactionTime
	})
}

// makesUnhealthy reports whether f may have lowered the rank of the nodes that it hits by now. For a
// node that is still unhealthy, a short failure of kube-proxy restarts the healthy minute.
func (o outage) makesUnhealthy(f Fault) bool {
	lasted := min(o.at(), f.Until) - f.From
	hadNoRoute := o.before(f).route().NextHops&o.node == 0
	if f.is(NoNetwork) {
		return (lasted >= networkFails || hadNoRoute) && o.at() <= f.Until+reactionTime
	}
	wasUnhealthy := o.lately(o.at()-f.From+proxyClears, func(other Fault) bool { return other != f && other.is(ProxyUnhealthy) && o.hits(other) })
	return f.is(ProxyUnhealthy) && (lasted >= proxyFails || hadNoRoute && wasUnhealthy)
}

// coveredForOthers reports whether the extra next hop was needed just before the symptom began: it had
// the route, and no better node was a working next hop.
func (o outage) coveredForOthers() bool {
	before := o.first().ago(SampleInterval)
	return before.route().NextHops.Meets(o.node) && !before.isRedundant()
}

// beganWithWrite reports whether the next hops and the condition both changed when the symptom began.
func (o outage) beganWithWrite() bool {
	first := o.first()
	before := first.ago(SampleInterval)
	written := first.state().Announced != before.state().Announced || first.route().Reported != before.route().Reported
	return written && first.route().Changed|before.route().Changed != 0
}

// followsChange reports whether anything that the condition depends on changed just before the symptom
// began: the next hops, the ready pods and Nodes, the drains, or which announcers can reach each other
// and the API server.
func (o outage) followsChange() bool {
	now, route := o.first().now(), o.first().route()
	return o.first().within(countDelay+regroupTimeout, func(p place) bool {
		s := p.now()
		announcersDiffer := s.Running != now.Running || s.Drained|s.Leaving != now.Drained|now.Leaving || s.Gossip != now.Gossip || s.API&^s.Behind != now.API&^now.Behind
		readinessDiffers := p.route().ReadyPods != route.ReadyPods || s.NotReady != now.NotReady
		return p.route().Changes > 0 || readinessDiffers || announcersDiffer
	})
}

// seesBetterNode reports whether the node that the symptom is about can gossip with a node that has a
// better rank and could serve the address.
func (p place) seesBetterNode() bool {
	better, _ := p.outranking()
	return better.Meets(p.routable() & p.now().Running & p.gossipPartners())
}

// othersAreDrained reports whether workers other than the given nodes run an announcer, and all of them
// are drained or leaving.
func (p place) othersAreDrained(nodes Set) bool {
	s := p.now()
	others := p.Workers & s.Running &^ nodes
	return others != 0 && others&^(s.Drained|s.Leaving) == 0
}

// recentFaults counts the faults that are active, or ended at most restartTime ago. Drains and cordons
// are no faults, and the restarts of a rollout count as one.
func (o outage) recentFaults() int {
	isRecent := func(f Fault) bool { return f.From <= o.at() && o.at() <= f.Until+restartTime }
	restarts := o.countEvents(func(f Fault) bool { return isRecent(f) && f.is(Restart) })
	others := o.countEvents(func(f Fault) bool { return isRecent(f) && !f.is(Restart, Drain, Cordon) })
	return min(restarts, 1) + others
}
