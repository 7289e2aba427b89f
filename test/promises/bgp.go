package promises

import "time"

// BGP with default settings.
var (
	HoldTime = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router drops the routes of a dead node within 10 s, without BFD.",
			Page: "docs/promises.md", Words: "within 10 s",
			Conditions: "The embedded backend with default settings. The router accepts a hold time of 9 s, and BIRD has the manual's settings.",
			Tests: []string{
				"pkg/announcer/speaker/bgp TestSilentNodeLeavesTheRouterAndReturns",
				"test/lab/installed TestBGPWithDefaults", "test/lab/compare TestBGPBesideMetalLB",
			},
		},
		Figure: 10 * time.Second, Multiple: 2,
		Without: 89 * time.Second, Evidence: "Measured once with FRR and a hold time of 90 s.",
	}
	RoutesReturn = Promise[time.Duration]{
		Claim: Claim{
			Says: "Routes are back within 6 s when a router can be reached again.",
			Page: "docs/promises.md", Words: "back within 6 s",
			Conditions: HoldTime.Conditions + " The peer has no BFD.",
			Tests:      []string{"pkg/announcer/speaker/bgp TestSilentNodeLeavesTheRouterAndReturns", "pkg/announcer/speaker/bgp TestReturnToBIRD"},
		},
		Figure: 6 * time.Second, Multiple: 2,
		Without: 14 * time.Second, Evidence: "Measured: 14 to 23 s after an outage of 36 s, with pauses that double up to 30 s.",
	}
)
