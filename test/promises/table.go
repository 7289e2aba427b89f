package promises

import "time"

// figures lists all promises that have a figure.
var figures = []row{
	Failover, SlowestFailover, FailoverByGossip, SwitchReboot, BFD, HoldTime, HoldAndRestartTime, KilledAnnouncer, RoutesReturn,
	KilledAnnouncerAfterRefusal,
	OwnerStopsForwarding, NewOwnerDoesNotForward, ProbesAreBlocked, SysctlStopsForwarding, KubeProxyEnds,
	DeadNodeOutage, DeadNodeRequests, DeadNodeStragglers, PodsMarked, CleanReboot, DeadManagementLink, MarksOfTwo,
	DeadNodeBehindIngress, RepeatedSYNs,
	DeadNodeWithTable, DeadNodeOfTwoWithTable, DeadNodeReset, DeadPodDelays, ClusterBeyondLocal, ClusterBeyondLocalWithoutAPI,
	ColdStart,
	ControlPlaneFailover, ControlPlaneHandOver,
	BondedFailover, BondedControlPlaneFailover,
	PluginAnswers,
	Allocation, Memory, MemoryWithManyServices,
}

// Failover.
var (
	Failover = Promise[time.Duration]{
		Claim: Claim{
			Says: "An address moves in 0.3 s at the median when its node dies.",
			Page: "docs/promises.md", Words: "in about 0.3 s",
			Conditions: "Layer 2, default settings, at least three nodes that can ping each other. The API server may be down. " +
				"The node has no bond, and no other node takes more than 250 of its addresses.",
			Tests: []string{"test/simulator TestFailoverTime", "test/lab/e2e TestOwnerCutFromTheSwitchIsReplaced"},
		},
		Figure: 300 * time.Millisecond, Multiple: 2,
		Without: 930 * time.Millisecond, Evidence: "Measured: the median after a kill without stand-ins, which only gossip finds (TestOwnership).",
	}
	SlowestFailover = Promise[time.Duration]{
		Claim: Claim{
			Says: "An address moves within 0.5 s in 99 of 100 failovers.",
			Page: "docs/promises.md", Words: "0.5 s in 99 of 100",
			Conditions: Failover.Conditions,
			Tests:      []string{"test/lab/e2e TestOwnerCutFromTheSwitchIsReplaced", "test/lab/e2e TestAPIServerDownChangesNothing"},
		},
		Figure: 500 * time.Millisecond, Multiple: 6,
		Without: 5900 * time.Millisecond, Evidence: "Measured in the same lab: MetalLB's median (docs/performance.md).",
	}
	BondedFailover = Promise[time.Duration]{
		Claim: Claim{
			Says: "An address moves within 1.4 s when a node with a bond dies.",
			Page: "docs/promises.md", Words: "within 1.4 s",
			Conditions: "Layer 2, default settings, at least three nodes that can ping each other. The bond has copper ports and miimon=100.",
			Tests:      []string{"test/simulator TestFailoverTimeWithBonds", "test/ipvs TestRealKernelRequestsByEachKindOfLink"},
		},
		Figure: 1400 * time.Millisecond, Multiple: 1,
	}
	FailoverByGossip = Promise[time.Duration]{
		Claim: Claim{
			Says: "Gossip finds a dead node or announcer in a second or two.",
			Page: "docs/reference/timings.md", Words: "a second or two",
			Conditions: "Default settings and up to 32 Nodes. Ping cannot detect it: two nodes, no ping, or only the process died.",
			Tests:      []string{"test/lab/e2e TestOwnership", "test/lab/e2e TestHardFailureOfTheOwner"},
		},
		Figure: 2 * time.Second, Multiple: 1.5,
		Without: 6200 * time.Millisecond, Evidence: "Measured seven times in the simulator: two nodes with the preset lan, which has memberlist's own timers.",
	}
	SwitchReboot = Promise[time.Duration]{
		Claim: Claim{
			Says: "After a switch was off, every address is reachable within a second of its port's return. None moves, and no connection is reset.",
			Page: "docs/reference/failover.md", Words: "responds within 1 s",
			Conditions: "Layer 2, default settings. The ports return within 10 s of each other, and forward at once. The nodes have their addresses by then, " +
				"and no Node has become NotReady. Masqueraded connections survive only if the host keeps its addresses without a carrier.",
			Tests: []string{
				"test/lab/installed TestEverydayEvents", "test/simulator TestSwitchRebootMovesNothing",
				"test/simulator TestPortsThatReturnSecondsApartMoveNothing", "pkg/controlplane TestAddressIsServedSoonAfterTheSwitchWasOff",
				"test/lab/installed TestNetworkdWithTwoLinks", "test/lab/installed TestNetworkdWithOneLink",
			},
		},
		Figure: time.Second, Multiple: 3,
		Without: 5 * time.Second, Evidence: "Measured: a link that has lost its carrier otherwise counts as down for 5 s.",
	}
	BFD = Promise[time.Duration]{
		Claim: Claim{
			Says: "A router drops the routes of a dead node within 1.2 s.",
			Page: "docs/promises.md", Words: "within 1.2 s",
			Conditions: "BGP with BFD at 3 × 300 ms. Clients in the nodes' LAN get no ICMP redirects.",
			Tests:      []string{"pkg/announcer/speaker/bgp TestBFDWithdrawsTheRoutesOfADeadNode", "pkg/announcer/speaker/bgp/frrhost TestRouterLeavesADeadNodeByBFD"},
		},
		Figure: 1200 * time.Millisecond, Multiple: 3,
		Without: 89 * time.Second, Evidence: "Measured once with FRR, without BFD and with a hold time of 90 s.",
	}
)

const forwardingEvidence = "One Service responds through another candidate, and has a pod on another node. " +
	"With the policy Cluster, it has neither session affinity nor topology hints. " +
	"With source ranges, the node runs kube-proxy, the cluster IP fails through it too, and the node port responds through the other candidate. " +
	"No other node has become NotForwarding in the last ten minutes, and probes have not failed through every node for 15 minutes."

// A node that is up but does not forward.
var (
	OwnerStopsForwarding = Promise[time.Duration]{
		Claim: Claim{
			Says: "The addresses of an owner that stops forwarding move within 20 s.",
			Page: "docs/promises.md", Words: "within 20 s",
			Conditions: "Layer 2, and three announcers in its network. A TCP Service responded through the owner before, and none does now. " + forwardingEvidence,
			Tests: []string{
				"test/simulator TestOwnerThatDropsPacketsLosesItsAddresses", "test/lab/e2e TestOwnerThatDoesNotForward",
				"test/simulator TestOwnerOfRestrictedServicesLosesItsAddresses", "test/lab/installed TestRestrictedServicesInLayer2Mode",
			},
		},
		Figure: 20 * time.Second, Multiple: 1,
	}
	NewOwnerDoesNotForward = Promise[time.Duration]{
		Claim: Claim{
			Says: "A node that gets an address and does not serve it loses it within 30 s.",
			Page: "docs/promises.md", Words: "takes up to 30 s",
			Conditions: "Layer 2, and three announcers in its network. The node is not settling, and no TCP Service responds through it. " + forwardingEvidence,
			Tests:      []string{"test/simulator TestNodeThatNeverForwardedLosesItsFirstAddress", "test/lab/e2e TestNewOwnerThatDoesNotForward"},
		},
		Figure: 30 * time.Second, Multiple: 1,
	}
	ProbesAreBlocked = Promise[time.Duration]{
		Claim: Claim{
			Says: "Once probes have failed through every node for 15 minutes, a node that begins to answer them gets no address.",
			Page: "docs/promises.md", Words: "for 15 minutes",
			Conditions: "Layer 2. Meanwhile the owner has answered no probe and has got no new IP, and no announcer has restarted.",
			Tests:      []string{"test/simulator TestNodeThatLosesItsPolicyGetsNoAddress"},
		},
		Figure: 15 * time.Minute, Multiple: 1,
	}
	SysctlStopsForwarding = Promise[time.Duration]{
		Claim: Claim{
			Says: "A node whose sysctls turn forwarding off gives up its addresses and routes within 10 s.",
			Page: "docs/promises.md", Words: "routes move within 10 s",
			Conditions: "Forwarding is off for every family and interface on which it would serve, a Service needs it, and another candidate, which is not drained, has it on.",
			Tests:      []string{"test/simulator TestOwnerWithForwardingOffNeedsNoPeerCheck", "test/lab/e2e TestOwnerThatDoesNotForward"},
		},
		Figure: 10 * time.Second, Multiple: 1,
	}
	KubeProxyEnds = Promise[time.Duration]{
		Claim: Claim{
			Says: "A node whose kube-proxy has exited gives up its addresses and routes within 130 s.",
			Page: "docs/reference/timings.md", Words: "within 130 s",
			Conditions: "Its health port responded before, and now refuses connections. Another candidate's kube-proxy is healthy.",
			Tests:      []string{"test/simulator TestOwnerWhoseKubeProxyEndsHandsItsAddressesOver", "test/lab/e2e TestOwnerWhoseKubeProxyEnds"},
		},
		Figure: 130 * time.Second, Multiple: 1,
	}
)

// A dead node's pods.
var (
	DeadNodeOutage = Promise[time.Duration]{
		Claim: Claim{
			Says: "Requests stop going to a dead node's pods within three seconds, except for a few.",
			Page: "docs/promises.md", Words: "three seconds",
			Conditions: "At least three Nodes that can ping each other, a pod on another node, and a working control plane.",
			Tests:      []string{"test/lab/installed TestMainPath", "test/lab/installed TestDeadNodeCostsFewRequests"},
		},
		Figure: 3 * time.Second, Multiple: 5,
		Without: 51 * time.Second, Evidence: "Measured once with nodes.deadAfter: 0s.",
	}
	DeadNodeRequests = Promise[int]{
		Claim: Claim{
			Says: "A dead node costs 60 failed requests at most.",
			Page: "docs/promises.md", Words: "60 failed requests",
			Conditions: DeadNodeOutage.Conditions + " Layer 2. One of four nodes with a pod each and no bond dies. " +
				"A client makes 50 requests a second, with a timeout of 1 s.",
			Tests: []string{"test/lab/installed TestMainPath", "test/lab/installed TestDeadNodeCostsFewRequests"},
		},
		Figure: 60, Multiple: 4,
		Without: 278, Evidence: "Measured once with nodes.deadAfter: 0s, in the time that CI observes. It was 610 in all.",
	}
	DeadNodeStragglers = Promise[int]{
		Claim: Claim{
			Says: "After the outage that a dead node causes, 10 more requests fail at most.",
			Page: "docs/promises.md", Words: "10 of them",
			Conditions: DeadNodeRequests.Conditions,
			Tests:      []string{"test/lab/installed TestMainPath", "test/lab/installed TestDeadNodeCostsFewRequests"},
		},
		Figure: 10, Multiple: 5,
		Without: 111, Evidence: "Measured once with nodes.deadAfter: 0s, in the time that CI observes.",
	}
	PodsMarked = Promise[time.Duration]{
		Claim: Claim{
			Says: "The pods of a dead node are marked as not ready within 3 s.",
			Page: "docs/promises.md", Words: "marked not ready within three seconds",
			Conditions: DeadNodeOutage.Conditions + " The API server can update all of the pods within a second.",
			Tests:      []string{"test/lab/installed TestMainPath", "test/lab/installed TestDeadNodeCostsFewRequests", "test/lab/scale TestDeadNodeAmongManyServices"},
		},
		Figure: 3 * time.Second, Multiple: 5,
		Without: DeadNodeOutage.Without, Evidence: DeadNodeOutage.Evidence,
	}
	DeadNodeBehindIngress = Promise[time.Duration]{
		Claim: Claim{
			Says: "Behind Traefik, requests that begin more than 6 s after a node's death succeed.",
			Page: "docs/recipes.md", Words: "for up to 6 s",
			Conditions: DeadNodeOutage.Conditions + " The manual's recipe. The figure is 3 s for the marks, " +
				"1 s for the EndpointSlice, and the 2 s for which Traefik delays a reload. CI does not measure it.",
			Tests: []string{"test/lab/installed TestIngressRecipeWithTraefik"},
		},
		Figure: 6 * time.Second, Multiple: 1,
	}
	CleanReboot = Promise[time.Duration]{
		Claim: Claim{
			Says: "The pods of a node that shuts down are marked as not ready within 3 s after they stop.",
			Page: "docs/reference/timings.md", Words: "within 3 s after Kubernetes and the pods stop",
			Conditions: "At least three Nodes, a pod on another node, and a working control plane. Nodes reach each other's kubelets.",
			Tests: []string{
				"test/lab/installed TestEverydayEvents", "test/lab/installed TestRebootWithoutADrainWithTheFRRSidecar",
				"test/simulator TestNodeIsGoneWhenNothingOfKubernetesAnswers", "test/simulator TestPodsCanBeMarkedWhileTheAnnouncerIsStillLeaving",
			},
		},
		Figure: 3 * time.Second, Multiple: 3,
		Without: 30 * time.Second, Evidence: "Measured seven times while only unreachable hosts were marked: 30 to 47 s.",
	}
	DeadManagementLink = Promise[time.Duration]{
		Claim: Claim{
			Says: "A node that loses only its management interface costs its clients 5 s at most.",
			Page: "docs/reference/timings.md", Words: "5 s after the interface",
			Conditions: CleanReboot.Conditions + " Up to 32 Nodes. CI does not measure requests.",
			Tests:      []string{"test/lab/installed TestDeadManagementLink", "test/simulator TestManagementLinkDies"},
		},
		Figure: 5 * time.Second, Multiple: 1,
	}
	MarksOfTwo = Promise[time.Duration]{
		Claim: Claim{
			Says: "With two Nodes, the pods of the dead one are marked as not ready within 15 s.",
			Page: "docs/reference/timings.md", Words: "half of the Nodes are down | About 15 s",
			Conditions: "The API server and a controller survive. CI does not measure it.",
			Tests:      []string{"test/lab/installed TestOneOfTwoNodesIsAvoidedAndMarked"},
		},
		Figure: 15 * time.Second, Multiple: 1,
	}
	DeadNodeWithTable = Promise[int]{
		Claim: Claim{
			Says: "With the nftables rules, a dead node with one pod of three costs few new connections, also without a control plane.",
			Page: "docs/promises.md", Words: "at most 9 of 1,000 connections fail",
			Conditions: "kube-proxy in nftables or iptables mode, three Nodes with a pod each, and no sessionAffinity. " +
				"A client with Linux 6.5's SYN timers makes 50 requests a second for 20 s, and waits 10 s for each.",
			Tests: []string{
				"test/lab/installed TestTableAvoidsADeadNode", "test/lab/installed TestDatapath",
				"test/lab/bootstrap TestDeadMachineOfTheControlPlane",
			},
		},
		Figure: mostFailures(1.0 / 3), Multiple: 5,
		Without: 314, Evidence: "Measured in the same run: an address of MetalLB, which the nftables rules ignore.",
	}
	DeadNodeOfTwoWithTable = Promise[int]{
		Claim: Claim{
			Says: "With the nftables rules, a dead node with one pod of two costs few new connections.",
			Page: "docs/promises.md", Words: "at most 21 if one of two",
			Conditions: "The same, but with two Nodes. CI does not measure it.",
			Tests:      DeadNodeWithTable.Tests[:1],
		},
		Figure: mostFailures(1.0 / 2), Multiple: 1,
	}
	DeadPodDelays = Promise[int]{
		Claim: Claim{
			Says: "Once a dead node is detected, at most 10 of 1,000 new connections wait for a retransmission.",
			Page: "docs/promises.md", Words: "at most 10 of 1,000 connections",
			Conditions: "The nftables rules retry SYNs, and the dead node has at most half of the pods. No pod is marked not ready.",
			Tests:      []string{"test/lab/installed TestTableAvoidsADeadNode", "test/lab/installed TestDatapath"},
		},
		Figure: 10, Multiple: 10,
		Without: 283, Evidence: "Computed: a third of the 850 connections that the tests count. Without the retries, 365 of 1,000 in all were delayed.",
	}
	ClusterBeyondLocal = Promise[int]{
		Claim: Claim{
			Says: "A power cut of the owner costs a Cluster Service at most 5 requests more than a Local one.",
			Page: "docs/promises.md", Words: "at most 5 requests more",
			Conditions: "The nftables rules retry SYNs. One of four nodes with a pod each dies. " +
				"A client makes 50 requests a second, with a timeout of 1 s. Only make soak measures it.",
			Tests: []string{"test/lab/compare TestFailedRequestsBesideMetalLB"},
		},
		Figure: 5, Multiple: 1,
	}
	ClusterBeyondLocalWithoutAPI = Promise[int]{
		Claim: Claim{
			Says: "If the only API server dies with the owner, a Cluster Service loses at most 10 requests more than a Local one.",
			Page: "docs/promises.md", Words: "10 more if the only API server dies too",
			Conditions: ClusterBeyondLocal.Conditions,
			Tests:      ClusterBeyondLocal.Tests,
		},
		Figure: 10, Multiple: 1,
	}
	DeadNodeReset = Promise[time.Duration]{
		Claim: Claim{
			Says: "With the nftables rules, connections to a dead node's pods are reset after 10 to 15 s.",
			Page: "docs/reference/failover.md", Words: "reset after 10 to 15 s",
			Conditions: "The address's owner is up, and can reach a third announcer or its gateway. nf_conntrack_tcp_loose is 1.",
			Tests:      []string{"test/lab/installed TestDatapath", "test/lab/installed TestTableAvoidsADeadNode"},
		},
		Figure: 15 * time.Second, Multiple: 2,
		Without: time.Minute, Evidence: "Measured: such connections still hung after a minute.",
	}
)

// ColdStart is counted from the first response of any of the Service's node ports, or from the
// return of the BGP router if that is later.
var ColdStart = Promise[time.Duration]{
	Claim: Claim{
		Says: "After a power failure of the whole cluster, a Service keeps its IP, which responds at most 15 s after its node port does.",
		Page: "docs/promises.md", Words: "at most 15 s after its node port does",
		Conditions: "Layer 2 or the default BGP backend. The nodes do not need a Service's IP to reach the API server. CI does not measure it.",
		Tests:      []string{"test/lab/installed TestColdStart"},
	},
	Figure: 15 * time.Second, Multiple: 1,
}

// The control plane's address.
var (
	ControlPlaneFailover = Promise[time.Duration]{
		Claim: Claim{
			Says: "The API is unreachable for 1 s at most when the owner or its API server dies.",
			Page: "docs/control-plane.md", Words: "takes over within 1 s",
			Conditions: "Layer 2, default settings, three machines that can ping each other. The dead machine has no bond, and did not lead etcd.",
			Tests:      []string{"test/lab/bootstrap TestKubeadmThroughTheAddress"},
		},
		Figure: time.Second, Multiple: 4,
		Without: 5800 * time.Millisecond, Evidence: "Measured: kube-vip's best, which elects by a Lease of 5 s.",
	}
	BondedControlPlaneFailover = Promise[time.Duration]{
		Claim: Claim{
			Says: "The API is unreachable for 2 s at most when an owner with a bond dies.",
			Page: "docs/control-plane.md", Words: "within 2 s if the hosts have bonded",
			Conditions: "Layer 2, default settings, three machines that can ping each other. The bond has copper ports and miimon=100.",
			Tests:      []string{"pkg/controlplane TestRealKernelBondKeepsTheVIPWhenACableIsPulled"},
		},
		Figure: 2 * time.Second, Multiple: 1,
	}
	ControlPlaneHandOver = Promise[time.Duration]{
		Claim: Claim{
			Says: "A planned move delays a request by 1.5 s at most.",
			Page: "docs/control-plane.md", Words: "1.5 s at most",
			Conditions: "Another machine is ready. Only make soak checks the delay.",
			Tests:      []string{"pkg/controlplane TestReplacingTheOwnerLosesNoRequest", "test/lab/bootstrap TestKubeadmThroughTheAddress"},
		},
		Figure: 1500 * time.Millisecond, Multiple: 1,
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
		Without: 40 * time.Second, Evidence: "Measured once, without the plugin's timeouts: the quickest of eleven commands.",
	}
)

// Big clusters.
var (
	Allocation = Promise[time.Duration]{
		Claim: Claim{
			Says: "A new Service gets its address in 300 ms at the median.",
			Page: "docs/promises.md", Words: "300 ms at the median",
			Conditions: "1,000 Services are created at once. Only make soak has that many, and checks the time.",
			Tests:      []string{"test/lab/e2e TestStormOfServices"},
		},
		Figure: 300 * time.Millisecond, Multiple: 1,
	}
)
