package promises

// simulatorFaults are the known faults that test/simulator meets. Each is an exemption in
// test/simulator/judge/known.go.
var simulatorFaults = []Fault{
	{
		Name: "missed-change",
		What: "A node without an API server misses a drain, a new home or a moved pod. " +
			"The address is dark, or has two MACs, until that node ranks lower after 35 s.",
		Story: "test/simulator TestDrainTowardsANodeWithoutAPIServer",
	},
	{
		Name: "owners-do-not-notice",
		What: "A partition heals between two owners that cannot gossip. " +
			"The address has two MACs until the next periodic announcement, up to a minute later.",
		Story: "test/simulator TestHealBetweenOwnersThatCannotGossip",
	},
	{
		Name: "link-returns-dark",
		What: "A node does not answer for 5 s after its carrier returns, even if no other node can. " +
			"After a reboot of the switch all addresses are dark for that time, and may move back and forth.",
		Story: "test/simulator TestSwitchReboots",
	},
	{
		Name: "link-returns-deaf",
		What: "A switch reboots, and one port comes up in the wrong VLAN. The other nodes have forgotten that they heard it. " +
			"Its addresses stay dark, with Announced True.",
		Story: "test/simulator TestSwitchRebootsWithOnePortInTheWrongVLAN",
	},
	{
		Name:  "cache-outlives-partition",
		What:  "After a partition heals, a client keeps the MAC of the owner that gave way, for up to a minute.",
		Story: "test/simulator TestPartitionHealsWhileOneSideHasNoAnnouncer",
	},
	{
		Name:  "gossip-is-slower",
		What:  "When several nodes are lost at once, gossip finds them one by one. Failover then takes up to 5 s.",
		Story: "test/simulator TestLoneNodeFindsTheOthersDeadOneByOne",
	},
	{
		Name: "rejoin-moves-addresses",
		What: "A node that was cut off or stalled acts on its old view when it meets the others. " +
			"Addresses move to it and back, and can be dark for a second.",
		Story: "test/simulator TestCutOffNodeRejoins",
	},
	{
		Name:  "second-fault-ends-hold",
		What:  "An announcer is away while another node has a fault. Its machine loses its addresses, though a node could stand in.",
		Story: "test/simulator TestAnnouncerCrashesWhileEchoIsBlockedElsewhere",
	},
	{
		Name: "outdated-death-notice",
		What: "A node wakes from a long stall and reports a death that is over. A sound node loses its addresses.",
	},
	{
		Name: "stand-in-holds-nothing",
		What: "On links without addresses, a stand-in whose echo requests are blocked does not answer. " +
			"The address is dark until a third node notices, or membership.standIn has passed.",
	},
	{
		Name: "faults-overlap",
		What: "Two faults come within 30 s, and members disagree for a moment. " +
			"An address that one of them touches moves up to three more times, or is dark or has two MACs for 3 s more.",
	},
}
