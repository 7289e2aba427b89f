package promises

// exact are the promises without a figure. Their tests allow nothing on any machine.
var exact = []Claim{
	{
		Says: "An outage of the API server stops neither announcements nor failover.",
		Page: "docs/promises.md", Words: "stops neither announcements nor failover",
		Conditions: "The announcers were running when it began.",
		Tests:      []string{"test/lab/e2e TestAPIServerDownChangesNothing"},
	},
	{
		Says: "A restart or a crash of the announcer moves no address and resets no connection.",
		Page: "docs/promises.md", Words: "resets no connection",
		Conditions: "Layer 2. The announcer is back within membership.standIn, a minute by default. No switch inspects ARP. " +
			"Without the nftables rules, nodes reach each other's port 10250.",
		Tests: []string{"test/lab/e2e TestAddressesStayWithTheirMachines", "test/lab/e2e TestBusyMachineMovesNoAddress"},
	},
	{
		Says: "A handover loses no ARP or NDP request.",
		Page: "docs/reference/failover.md", Words: "loses no ARP or NDP request",
		Conditions: "Another node can announce the address.",
		Tests:      []string{"test/lab/e2e TestOwnership", "test/lab/e2e TestSIGTERMOfTheOwnerLosesNoRequest", "test/lab/e2e TestDrainAnnotationLosesNoAnswer"},
	},
	{
		Says: "A drain, a rebalance and a Service's rollout reset no TCP connection.",
		Page: "docs/reference/failover.md", Words: "TCP connections survive",
		Conditions: "The nftables rules are enabled, the Node addresses share a subnet, and the connection ends within linger. " +
			"No node boots, joins or is replugged meanwhile. " +
			"If Cilium replaces kube-proxy: layer 2, no XDP, the new owner's eBPF program runs without a gap, " +
			"the connection began on the latest former owner, and the address does not move again.",
		Tests: []string{
			"test/lab/installed TestDatapath",
			"pkg/announcer/datapath TestConnectionsSurviveChainsOfMovesAndRestarts",
			"pkg/announcer/datapath TestConnectionThatReusesAPortSurvivesTheNextMove",
			"pkg/announcer/datapath TestConnectionsSurviveAMoveWithCilium",
			"test/lab/installed TestCiliumWithoutKubeProxy", "test/lab/installed TestCiliumBesideKubeProxy",
		},
	},
	{
		Says: "A client outside a Service's source ranges opens no connection to its IPs, external IPs or node ports.",
		Page: "docs/promises.md", Words: "outside the ranges opens no connection",
		Conditions: "The nftables rules of a running announcer, with kube-proxy in iptables or nftables mode, or with Cilium and the eBPF program. " +
			"Cilium does not use XDP, and its node ports are open while the announcer is down. " +
			"The client is no node, and arrives on no virtual Ethernet interface.",
		Tests: []string{
			"test/lab/installed TestDatapath", "test/lab/installed TestSourceRangesHoldThroughFaults",
			"pkg/announcer/datapath TestSourceRangesHoldAtEveryPortOfEveryNode",
			"test/lab/installed TestSourceRangesHoldThroughUpgradeAndRollback", "pkg/announcer/datapath TestSourceRangesHoldThroughATunnel",
			"pkg/announcer/datapath TestSourceRangesHoldWithCilium",
			"test/lab/installed TestCiliumWithoutKubeProxy", "test/lab/installed TestCiliumBesideKubeProxy",
		},
	},
	{
		Says: "An address leaves a node on which Kubernetes has died, or whose interface other nodes can no longer reach.",
		Page: "docs/reference/failover.md", Words: "Kubernetes dies",
		Conditions: "Layer 2, and another node can announce the address.",
		Tests:      []string{"test/lab/e2e TestAddressesDoNotStayUnreachable"},
	},
	{
		Says: "A restart or one crash of the announcer changes no route.",
		Page: "docs/promises.md", Words: "changes no route",
		Conditions: "The embedded backend without BFD, and a router that helps with graceful restart. The announcer is back within 30 s, or 8 s after a crash. " +
			"The router accepts a connection within 8 s of a close, or the node has stored that it does not.",
		Tests: []string{"test/lab/installed TestBGPWithDefaults", eventTable, "pkg/announcer/speaker/bgp TestRoutesOutliveARestartButNoShutdownOrDrain"},
	},
	{
		Says: "A node that leaves by BGP loses no packet.",
		Page: "docs/bgp.md", Words: "graceful leave",
		Conditions: "The routers give graceful-shutdown the lowest preference, and another node advertises the address. " +
			"In a shutdown, the network outlives the announcer, and the backend is not the FRR sidecar.",
		Tests: []string{"pkg/announcer/speaker/bgp TestPlannedLeaveLosesNoDatagram", "test/lab/installed TestRebootWithoutADrainWithBGP"},
	},
	{
		Says: "A Service that is pending or unannounced reports why.",
		Page: "docs/promises.md", Words: "reports why",
		Conditions: "The API server and the controller work.",
		Tests: []string{
			"test/lab/e2e TestAnnouncedConditionTellsTheTruth", "test/lab/e2e TestServicesSayThatNoAnnouncerIsLeft",
			"pkg/cloudprovider/ipam TestScenariosShowEveryReason",
		},
	},
	{
		Says: "A Service keeps its address when its pool is edited or deleted.",
		Page: "docs/promises.md", Words: "keeps its address when you edit or delete its pool",
		Conditions: "docs/reference/allocation.md lists the changes that move an address on purpose.",
		Tests: []string{
			"test/lab/e2e TestPoolGrownAtTheLowEndMovesNobody", "test/lab/e2e TestRefusedMassChangeStaysRefusedOverRestartsAndLeaders",
			"test/lab/e2e TestDoubledPoolNameKeepsTheLastGoodDocument",
		},
	},
	{
		Says: "No Service's address is configured on a host's interface, and no Node's own address is announced.",
		Page: "docs/promises.md", Words: "no Node's own address is announced",
		Conditions: "Always.",
		Tests:      []string{"test/lab/e2e TestKilledAnnouncerLeavesNothingOnTheNode", "test/lab/e2e TestNodeAddressIsNeverAnnounced"},
	},
	{
		Says: "No Node is deleted without consent and lasting evidence.",
		Page: "docs/promises.md", Words: "No Node is deleted without",
		Conditions: "Always.",
		Tests:      []string{"pkg/cloudprovider TestNothingUnknownIsDeleted", "pkg/cloudprovider/instances/decide TestBreakerBoundsMassDeletions"},
	},
	{
		Says: "At rest, only the leader's Lease is written.",
		Page: "docs/design.md", Words: "only the leader's Lease is written",
		Conditions: "No Service, Node or configuration changes.",
		Tests:      []string{"test/lab/e2e TestNoiseCausesNeitherEventsNorWrites", "test/lab/e2e TestAnnouncedConditionTellsTheTruth"},
	},
	{
		Says: "It passes 14 of Kubernetes' 17 tests for load balancers.",
		Page: "test/lab/conformance/README.md", Words: "14 pass",
		Conditions: "make conformance runs the specs. This test checks that the page has their expected results.",
		Tests:      []string{"test/lab/conformance TestReadmeHasTheExpectedResults"},
	},
	{
		Says: "The control plane's address bypasses no firewall.",
		Page: "docs/control-plane.md", Words: "the host's firewall applies",
		Conditions: "Always.",
		Tests:      []string{"pkg/controlplane TestFirewalldRefusesAtTheSharedAddressWhatItRefusesAtTheOwn"},
	},
	{
		Says: "The control plane's address stays when a machine joins or returns.",
		Page: "docs/control-plane.md", Words: "Nothing moves",
		Conditions: "The owner's process does not stall for longer than the detection time.",
		Tests:      []string{"pkg/controlplane TestMachineThatReturnsDisplacesNobody", "pkg/controlplane TestJoinerLeavesTheAddressToAnOwnerThatStalls"},
	},
}
