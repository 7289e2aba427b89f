package promises

import "time"

const eventTable = "pkg/announcer/speaker/bgp TestWhatEachEventCostsBehindEachRouter"

// BGP with default settings.
var (
	HoldTime = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router drops the routes of a dead node within 10 s, without BFD.",
			Page: "docs/promises.md", Words: "within 10 s",
			Conditions: "The embedded backend with default settings. The router accepts a hold time of 9 s, and BIRD 2.0 has the manual's scan time. " +
				"Clients in the nodes' LAN get no ICMP redirects.",
			Tests: []string{
				"pkg/announcer/speaker/bgp TestSilentNodeLeavesTheRouterAndReturns", eventTable,
				"test/lab/installed TestBGPWithDefaults", "test/lab/compare TestBGPBesideMetalLB",
			},
		},
		Figure: 10 * time.Second, Multiple: 2,
		Without: 89 * time.Second, Evidence: "Measured once with FRR and a hold time of 90 s.",
	}
	HoldAndRestartTime = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router that adds the restart time to the hold time drops the routes of a dead node within 20 s.",
			Page: "docs/promises.md", Words: "take up to 20 s",
			Conditions: HoldTime.Conditions,
			Tests:      []string{"pkg/announcer/speaker/bgp TestSilentNodeLeavesTheRouterAndReturns", eventTable},
		},
		Figure: 20 * time.Second, Multiple: 1.5,
		Without: 39 * time.Second, Evidence: "Measured with GoBGP and a restart time of 30 s.",
	}
	KilledAnnouncer = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router drops the routes of an announcer that was killed and does not return within 10 s.",
			Page: "docs/promises.md", Words: "routers drop its routes within 10 s",
			Conditions: HoldTime.Conditions,
			Tests:      []string{eventTable},
		},
		Figure: 10 * time.Second, Multiple: 1,
	}
	KilledAnnouncerAfterRefusal = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router that has refused to reconnect drops the routes of a killed announcer within 32 s.",
			Page: "docs/promises.md", Words: "routes stay for up to 32 s",
			Conditions: HoldTime.Conditions + " The router refuses connections for over 8 s after a close, and the node has had a rollout behind it.",
			Tests:      []string{eventTable},
		},
		Figure: 32 * time.Second, Multiple: 1,
	}
	RoutesReturn = Promise[time.Duration]{
		Claim: Claim{
			Says: "With the embedded backend, routes are back within 6 s when a router can be reached again.",
			Page: "docs/promises.md", Words: "back within 6 s",
			Conditions: HoldTime.Conditions + " BFD can replace that hold time.",
			Tests: []string{
				"pkg/announcer/speaker/bgp TestSilentNodeLeavesTheRouterAndReturns", eventTable,
				"pkg/announcer/speaker/bgp TestBFDDoesNotDelayRoutesToARouterThatStartsLate",
				"pkg/announcer/speaker/bgp/frrhost TestRouteReturnsAfterEachRouterEvent",
			},
		},
		Figure: 6 * time.Second, Multiple: 2,
		Without: 14 * time.Second, Evidence: "Measured: 14 to 23 s after an outage of 36 s, with pauses that double up to 30 s.",
	}
)
