package promises

import "time"

// Failover.
var (
	Failover = Promise[time.Duration]{
		Claim: Claim{
			Says: "An address moves in 0.3 s at the median when its node dies.",
			Page: "docs/performance.md", Words: "0.3 s, 0.5 s at p99",
			Conditions: "Layer 2, default settings, at least three nodes that can ping each other. The API server may be down.",
			Tests:      []string{"test/lab/e2e TestOwnerCutFromTheSwitchIsReplaced"},
		},
		Figure: 300 * time.Millisecond, Multiple: 2,
		Without: time.Second, Evidence: "Gossip alone needs a second (docs/membership.md).",
	}
	SlowestFailover = Promise[time.Duration]{
		Claim: Claim{
			Says: "An address moves within 0.5 s in 99 of 100 failovers.",
			Page: "docs/performance.md", Words: "0.5 s at p99",
			Conditions: Failover.Conditions,
			Tests:      []string{"test/lab/e2e TestOwnerCutFromTheSwitchIsReplaced", "test/lab/e2e TestAPIServerDownChangesNothing"},
		},
		Figure: 500 * time.Millisecond, Multiple: 6,
		Without: 5800 * time.Millisecond, Evidence: "MetalLB's median, measured in the same lab (docs/performance.md).",
	}
	FailoverByGossip = Promise[time.Duration]{
		Claim: Claim{
			Says: "Gossip finds a dead node or announcer in a second or two.",
			Page: "docs/control-plane.md", Words: "a second or two",
			Conditions: "Default settings. Echo cannot decide: two nodes, no ping, or only the process died.",
			Tests:      []string{"test/lab/e2e TestHardFailureOfTheOwner"},
		},
		Figure: 2 * time.Second, Multiple: 1.5,
		Without: 6 * time.Second, Evidence: "The preset lan has memberlist's own timers (docs/membership.md).",
	}
	BFD = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router drops the routes of a dead node within 1.2 s.",
			Page: "docs/performance.md", Words: "1.2 s",
			Conditions: "BGP with BFD at 3 × 300 ms.",
			Tests:      []string{"pkg/announcer/bgp TestBFDWithdrawsTheRoutesOfADeadNode"},
		},
		Figure: 1200 * time.Millisecond, Multiple: 4,
		Without: 60 * time.Second, Evidence: "The default hold time of 90 s, less one keepalive interval (docs/bgp.md).",
	}
)

// A dead node's pods.
var (
	DeadNodeOutage = Promise[time.Duration]{
		Claim: Claim{
			Says: "A dead node costs its clients three seconds at most.",
			Page: "README.md", Words: "three seconds",
			Conditions: "At least three Nodes that can ping each other, a pod on another node, and a working control plane.",
			Tests:      []string{"test/lab/installed TestDeadNodeCostsFewRequests"},
		},
		Figure: 3 * time.Second, Multiple: 5,
		Without: 40 * time.Second, Evidence: "Kubernetes alone needs about 50 s; beside MetalLB 51 s were measured (docs/performance.md).",
	}
	DeadNodeRequests = Promise[int]{
		Claim: Claim{
			Says: "A dead node costs 60 failed requests at most.",
			Page: "docs/performance.md", Words: "60 failed requests",
			Conditions: DeadNodeOutage.Conditions + " One of four nodes dies, and a client makes 50 requests a second.",
			Tests:      []string{"test/lab/installed TestDeadNodeCostsFewRequests"},
		},
		Figure: 60, Multiple: 4,
		Without: 867, Evidence: "Measured beside MetalLB, which marks no pods (docs/performance.md).",
	}
	PodsMarked = Promise[time.Duration]{
		Claim: Claim{
			Says: "The pods of a dead node are marked as not ready within 3 s.",
			Page: "docs/performance.md", Words: "3 s",
			Conditions: DeadNodeOutage.Conditions,
			Tests:      []string{"test/lab/scale TestDeadNodeAmongManyServices"},
		},
		Figure: 3 * time.Second, Multiple: 5,
		Without: 40 * time.Second, Evidence: DeadNodeOutage.Evidence,
	}
)

// Reports.
var (
	PluginAnswers = Promise[time.Duration]{
		Claim: Claim{
			Says: "The plugin's commands answer within 5 s while nodes are dead.",
			Page: "docs/kubectl-baremetal.md", Words: "within 5 s",
			Conditions: "The API server works.",
			Tests:      []string{"test/lab/installed TestOnCall"},
		},
		Figure: 5 * time.Second, Multiple: 3,
		Without: 30 * time.Second, Evidence: "A request to a dead node waits for the API server's timeout of 30 s.",
	}
)
