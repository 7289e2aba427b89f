package checker

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// Durations of BGP from the manual.
const (
	holdTime          = 9 * time.Second
	keepaliveInterval = 3 * time.Second
	crashRestartTime  = 8 * time.Second  // how long the router keeps the routes of a crashed announcer
	restartTime       = 30 * time.Second // the same for an announcer that was stopped
	leavePause        = 3 * time.Second  // between the graceful shutdown community and the withdrawal
	proxyFails        = 15 * time.Second // until a node with an unhealthy kube-proxy ranks lower
	networkFails      = time.Minute      // the same for NetworkUnavailable
	proxyPoll         = 5 * time.Second  // between two checks of kube-proxy
	bootWait          = 30 * time.Second // the default of membership.settle
	noSessionAfter    = 10 * time.Second // until a node that has lost its sessions gossips that

	// sessionLossReported is how long a node takes to notice a silent router, and to gossip that it has
	// no session. It polls its sessions once a second.
	sessionLossReported = keepaliveInterval + holdTime + noSessionAfter + time.Second

	// reactionTime is how long announcers take to act on a change that they have received.
	reactionTime = 500 * time.Millisecond

	// startupTime is how long an announcer takes from reading the cluster to its first BGP session.
	startupTime = time.Second

	// A change must last before Announced shows it.
	failureDelay = 3 * time.Second
	countDelay   = 10 * time.Second

	// resyncInterval is the longest time until an announcer notices that a condition is wrong.
	resyncInterval = 30 * time.Second
)

// admittedRoutes lists the symptoms of BGP that the manual allows.
var admittedRoutes = []exemption{
	{ // The router keeps the routes of a dead node until a timer expires.
		name: "hold-time", page: "docs/promises.md#when-a-node-dies",
		allows: allowances{DeadNextHop: promises.HoldTime.Figure, RouteWithoutPods: promises.HoldTime.Figure},
		covers: func(o outage, f Fault) bool {
			return o.hits(f) && (f.cutsRouter() || f.is(KubernetesDies)) && !o.followsShutdown(f)
		},
	},
	{ // The router stops using a route with the graceful shutdown community, unless it has no other.
		name: "graceful-leave", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{DeadNextHop: leavePause + reactionTime, ExtraNextHop: leavePause + reactionTime},
		covers: func(o outage, f Fault) bool {
			return o.hits(f) && f.is(Shutdown, Drain) && (!o.began(f, reactionTime) || o.route().NextHops&^o.route().Avoided == 0)
		},
	},
	{ // An announcer that is stopped on a cordoned node makes a graceful leave too.
		name: "leave-at-stop", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{NotWithdrawn: leavePause + reactionTime},
		covers: func(o outage, f Fault) bool { return o.hits(f) && f.is(Restart) },
	},
	{ // An announcer that is stopped while it is cut off from the router cannot withdraw its routes.
		name: "stop-without-session", page: "docs/bgp.md#timers",
		allows: allowances{NotWithdrawn: promises.HoldTime.Figure}, after: promises.HoldTime.Figure,
		covers: func(o outage, f Fault) bool { return o.hits(f) && f.cutsRouter() && o.stopsWhileCordoned() },
	},
	{ // A node keeps its routes until kube-proxy has failed its checks for a while. The first check
		// and the deciding check can each come one interval late.
		name: "proxy-grace", page: "docs/reference/timings.md#a-node-is-up-but-unhealthy",
		allows: allowances{NotWithdrawn: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return o.hits(f) && f.is(ProxyUnhealthy) && !o.began(f, proxyFails+2*proxyPoll+reactionTime)
		},
	},
	{ // A node that is drained while it has no working session cannot withdraw its routes.
		name: "drain-without-session", page: "docs/bgp.md#timers",
		allows: allowances{ExtraNextHop: restartTime + leavePause}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool {
			atStart := o.before(f)
			wasNeeded := atStart.route().NextHops.Meets(o.node) && !atStart.isRedundant()
			return o.hits(f) && f.stopsSession() && wasNeeded
		},
	},
	{ // The router keeps the routes of a restarting announcer, even if their pods are gone.
		name: "retained-route", page: "docs/bgp.md#timers",
		allows: allowances{DeadNextHop: whileItLasts, RouteWithoutPods: whileItLasts}, after: startupTime + reactionTime,
		covers: func(o outage, f Fault) bool { return o.hits(f) && o.lacksPod() && o.mayRetainRoutes(f) },
	},
	{ // Announcers react to a change of a Node or of the endpoints a moment later.
		name: "api-change", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{DeadNextHop: 2 * reactionTime, MissingNextHop: 2 * reactionTime, ExtraNextHop: 2 * reactionTime, RouteWithoutPods: 2 * reactionTime},
		after:  reactionTime,
		covers: func(o outage, f Fault) bool { return f.is(Drain, Taint, MoveEndpoints) && o.justChanged(f) },
	},
	{ // The same applies when pods are marked not ready, or ready again.
		name: "pods-marked", page: "docs/reference/failover.md#dead-nodes",
		allows: allowances{MissingNextHop: reactionTime, ExtraNextHop: reactionTime, RouteWithoutPods: reactionTime}, after: regroupTimeout, eachOutage: true,
		covers: func(o outage, _ Fault) bool {
			return o.within(reactionTime, func(p place) bool { return p.route().ReadyPods != o.route().ReadyPods })
		},
	},
	{ // A session that has ended returns soon after the fault.
		name: "routes-return", page: "docs/promises.md#when-something-is-wrong",
		allows: allowances{MissingNextHop: whileItLasts}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool { return o.hits(f) && o.mayDelayRoute(f) },
	},
	{ // A node that has booted leaves its routes to healthy nodes.
		name: "wait-after-boot", page: "docs/reference/failover.md#after-a-boot",
		allows: allowances{MissingNextHop: whileItLasts}, after: bootWait + promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool {
			othersAdvertise := func(p place) bool { return p.route().NextHops.Meets(p.ranks()[0] &^ o.node) }
			return o.hits(f) && f.is(PowerOff) && o.Settle > 0 && o.within(reactionTime, othersAdvertise)
		},
	},
	{ // An announcer that is stopped withdraws its routes if its node may be shutting down.
		name: "no-graceful-restart", page: "docs/promises.md#during-maintenance",
		allows: allowances{MissingNextHop: whileItLasts}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool { return o.hits(f) && f.is(Restart) && o.mayBeShuttingDown(f) },
	},
	{ // The node withdraws its routes once it has seen the sysctls, and a last resort takes over.
		name: "routes-follow-sysctls", page: "docs/promises.md#when-a-node-is-up-but-does-not-forward",
		allows: allowances{DeadNextHop: promises.SysctlStopsForwarding.Figure, MissingNextHop: promises.SysctlStopsForwarding.Figure},
		after:  promises.SysctlStopsForwarding.Figure, eachOutage: true,
		covers: func(o outage, f Fault) bool {
			offEverywhere := f.is(Decoy) && f.Hits == 0 && o.over(f) // the nodes notice the repair one after the other
			return offEverywhere || f.is(ForwardingOff) && (o.hits(f) || o.outrankedBy(f))
		},
	},
	{ // Probes by other nodes do not affect BGP.
		name: "routes-stay", page: "docs/reference/failover.md#a-node-that-does-not-forward",
		allows: allowances{DeadNextHop: whileItLasts, MissingNextHop: whileItLasts},
		covers: func(o outage, f Fault) bool {
			return f.is(DropForwarded) && (o.symptom == DeadNextHop && o.hits(f) || o.symptom == MissingNextHop && o.outrankedBy(f))
		},
	},
	{ // An unhealthy node leaves its routes to any healthy node, even to a drained one.
		name: "unhealthy-node", page: "docs/reference/failover.md#unhealthy-nodes",
		allows: allowances{MissingNextHop: whileItLasts}, after: proxyClears,
		covers: func(o outage, f Fault) bool {
			othersCan := o.within(regroupTimeout, func(p place) bool { return (p.route().NextHops|p.routable())&^o.node != 0 })
			return o.hits(f) && o.makesUnhealthy(f) && othersCan
		},
	},
	{ // A leaving node takes over once it has detected that no better node is left.
		name: "last-resort-takes-over", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{MissingNextHop: byGossip},
		covers: func(o outage, f Fault) bool { return o.isOnlyLeaving() && f.hidesAnnouncer() && o.outrankedBy(f) },
	},
	{ // A drained node takes over once the better nodes have reported that they have no session.
		name: "drained-node-takes-over", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{MissingNextHop: sessionLossReported + reactionTime}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool {
			return o.now().Drained.Meets(o.node) && f.cutsOnlyRouter() && o.outrankedBy(f)
		},
	},
	{ // A last resort withdraws once it has learnt that a better node is back.
		name: "better-node-returns", page: "docs/bgp.md#when-a-node-leaves",
		allows: allowances{ExtraNextHop: regroupTimeout}, after: proxyClears,
		covers: func(o outage, f Fault) bool { return o.outrankedBy(f) && o.coveredForOthers() },
	},
	{ // The condition follows the next hops once they have lasted.
		name: "route-condition-delay", page: "docs/reference/timings.md#the-announced-condition",
		allows: allowances{WrongRouteStatus: failureDelay + regroupTimeout, WrongRouteCount: countDelay + regroupTimeout},
		after:  proxyClears + countDelay, eachOutage: true,
		covers: func(o outage, _ Fault) bool { return o.followsChange() },
	},
	{ // A node needs time to notice that its session has ended. The others detect a dead node sooner.
		name: "session-loss", page: "docs/reference/timings.md#the-announced-condition",
		allows: allowances{WrongRouteStatus: sessionLossReported + failureDelay + reactionTime, WrongRouteCount: sessionLossReported + countDelay + reactionTime},
		after:  promises.RoutesReturn.Figure + countDelay,
		covers: func(o outage, f Fault) bool { return f.cutsOnlyRouter() && o.state().Announced },
	},
	{ // A drained node tries to connect only after the others have reported their loss.
		name: "session-loss-twice", page: "docs/reference/timings.md#the-announced-condition",
		allows: allowances{WrongRouteStatus: sessionLossReported + noSessionAfter + failureDelay + 2*time.Second},
		covers: func(o outage, f Fault) bool {
			return f.cutsOnlyRouter() && o.state().Announced && o.route().ReadyPods.Meets(o.now().Drained)
		},
	},
	{ // The router may be retaining the route of a missing announcer.
		name: "awaiting-restart", page: "docs/reference/timings.md#the-announced-condition",
		allows: allowances{WrongRouteStatus: restartTime + failureDelay + regroupTimeout}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool { return f.endsAnnouncer() && o.state().Announced },
	},
	{ // The condition counts only the announcers that its writer can reach.
		name: "count-by-gossip", page: "docs/bgp.md#service-status",
		allows: allowances{WrongRouteCount: whileItLasts}, after: restartTime,
		covers: func(o outage, f Fault) bool {
			return f.hidesAnnouncer() && !o.route().Reported.MoreThan && o.route().Reported.Nodes < o.route().NextHops.Len()
		},
	},
}
