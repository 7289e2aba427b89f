package checker

import "github.com/ccm-baremetal/ccm-baremetal/test/promises"

const twoFaultsWithBGP = "two-faults-with-bgp"

// knownRouteFaults is knownFaults for BGP.
var knownRouteFaults = []exemption{
	{
		name: "drained-node-does-not-cover", known: true,
		allows: allowances{MissingNextHop: whileItLasts}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool {
			hasReadyPod := o.within(reactionTime, func(p place) bool { return (p.route().ReadyPods &^ p.now().Drained).Meets(f.Hits) })
			return o.now().Drained.Meets(o.node) && f.hidesAnnouncer() && hasReadyPod
		},
	},
	{
		name: "cordoned-node-advertises-again", known: true,
		allows: allowances{ExtraNextHop: whileItLasts}, after: regroupTimeout,
		covers: func(o outage, f Fault) bool {
			isAlone := o.within(regroupTimeout, func(p place) bool { return !p.seesBetterNode() })
			return o.isOnlyLeaving() && f.hidesAnnouncer() && isAlone
		},
	},
	{
		name: "cordoned-node-ignores-sessions", known: true,
		allows: allowances{MissingNextHop: whileItLasts, WrongRouteStatus: whileItLasts}, after: promises.RoutesReturn.Figure,
		covers: func(o outage, f Fault) bool {
			if o.symptom == WrongRouteStatus {
				return f.cutsOnlyRouter() && !o.state().Announced && o.route().NextHops&^(o.now().Leaving&o.route().Avoided) == 0
			}
			return o.isOnlyLeaving() && f.cutsOnlyRouter() && o.outrankedBy(f)
		},
	},
	{ // The other nodes have not gossiped yet that their sessions are back.
		name: "drained-node-connects-first", known: true,
		allows: allowances{ExtraNextHop: regroupTimeout}, after: promises.RoutesReturn.Figure + regroupTimeout,
		covers: func(o outage, f Fault) bool {
			return o.state().Local && f.cutsRouter() && o.outrankedBy(f) && o.over(f) && o.began(f, noSessionAfter)
		},
	},
	{
		name: "routes-miss-a-change", known: true,
		allows: allowances{DeadNextHop: whileItLasts, MissingNextHop: whileItLasts, ExtraNextHop: whileItLasts, RouteWithoutPods: whileItLasts},
		after:  watchReturns + reactionTime,
		covers: func(o outage, f Fault) bool {
			concerned := o.hits(f) || o.outrankedBy(f) || f.is(APIOutage)
			missed := o.within(reactionTime, func(p place) bool { return p.outdated().Meets(f.Hits | o.node) })
			return f.cutsAPI() && concerned && missed && o.followsOldState(f)
		},
	},
	{
		name: "route-of-missing-announcer", known: true,
		allows: allowances{WrongRouteStatus: whileItLasts}, after: restartTime,
		covers: func(o outage, f Fault) bool {
			unseen := f.cutsGossip() || f.endsProcess() && o.StandIn == 0
			return unseen && !o.state().Announced && (o.route().NextHops&^f.Hits == 0 || o.Announcers.Len() == 2)
		},
	},
	{
		name: "change-meets-condition-write", known: true,
		allows: allowances{WrongRouteStatus: resyncInterval + countDelay, WrongRouteCount: resyncInterval + countDelay},
		after:  proxyClears, eachOutage: true,
		covers: func(o outage, _ Fault) bool { return o.beganWithWrite() },
	},
	{
		name: "route-without-management-link", known: true,
		allows: allowances{DeadNextHop: whileItLasts},
		covers: func(o outage, f Fault) bool { return f.is(ManagementLinkDown) && !o.state().Local && o.hits(f) },
	},
	{ // The node ranks lower only if another node of the best rank forwards. Layer 2 has this fault too.
		name: "forwarding-off-beside-drained-nodes", known: true,
		allows: allowances{DeadNextHop: whileItLasts, MissingNextHop: whileItLasts, Unreachable: whileItLasts},
		covers: func(o outage, f Fault) bool {
			concerned := o.hits(f) || o.outrankedBy(f)
			if o.symptom == Unreachable {
				concerned = o.touches(f)
			}
			onlyDrained := func(p place) bool { return p.othersAreDrained(f.Hits) }
			return f.is(ForwardingOff) && concerned && o.within(promises.SysctlStopsForwarding.Figure, onlyDrained)
		},
	},
	{
		name: twoFaultsWithBGP, known: true,
		allows: allowances{
			DeadNextHop: atOnce, MissingNextHop: atOnce, ExtraNextHop: atOnce, RouteWithoutPods: atOnce, NotWithdrawn: atOnce,
			WrongRouteStatus: atOnce, WrongRouteCount: atOnce,
		},
		after:  restartTime,
		covers: func(o outage, f Fault) bool { return !f.is(Drain, Cordon, BlockEcho) && o.recentFaults() >= 2 },
	},
}
