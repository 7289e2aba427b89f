package checker

import (
	"slices"
	"time"
)

// This file relates faults to the symptoms of BGP.

// cutsRouter reports whether no packet passes between the router and the nodes that the fault hits.
func (f Fault) cutsRouter() bool {
	return f.silences() || f.is(ServiceLinkDown, ServiceLinkDeaf, RouterRestart)
}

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

// mayHaveEndedSession reports whether f has lasted long enough for the router to drop the routes of the
// nodes that it hits.
func (o outage) mayHaveEndedSession(f Fault) bool {
	lasted := min(o.at(), f.Until) - f.From
	switch {
	case f.is(PowerOff, Shutdown, KubernetesDies, RouterRestart):
		return true
	case f.cutsRouter():
		// If this loses a KEEPALIVE and its first four retransmissions, the fifth is too late.
		return lasted >= keepaliveInterval
	case f.is(Stall):
		return lasted >= holdTime-keepaliveInterval
	case f.is(Crash):
		return lasted >= crashRestartTime
	case f.is(Restart):
		return lasted >= restartTime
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

// makesUnhealthy reports whether f may have lowered the rank of the nodes that it hits by now.
func (o outage) makesUnhealthy(f Fault) bool {
	lasted := min(o.at(), f.Until) - f.From
	return f.is(ProxyUnhealthy) && lasted >= proxyFails-5*time.Second || f.is(NoNetwork) && o.at() <= f.Until+reactionTime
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
