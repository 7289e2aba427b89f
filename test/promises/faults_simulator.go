package promises

// simulatorFaults are the known faults that test/simulator meets. Each is an exemption in
// test/simulator/judge/known.go.
var simulatorFaults = []Fault{
	{
		Name: "missed-change",
		What: "A node without an API server misses a moved pod, or a new home for an address that it has. " +
			"The address is dark, or has two MACs, until that node ranks lower after 35 s.",
		Story: "test/simulator TestPodLeavesAnOwnerWithoutAPIServer",
	},
	{
		Name: "restart-forgets-link",
		What: "A port lands in the wrong VLAN while half of the announcers restart. They have never heard it, so they do not miss it. " +
			"Its addresses stay dark, with Announced True.",
		Story: "test/simulator TestAnnouncersRestartWhileOnePortIsInTheWrongVLAN",
	},
	{
		Name: "cache-outlives-partition",
		What: "A partition heals after the announcer of one side's owner has died. " +
			"The clients of that side keep its MAC for up to a minute.",
		Story: "test/simulator TestPartitionHealsWhileOneSideHasNoAnnouncer",
	},
	{
		Name:  "gossip-is-slower",
		What:  "When several nodes are lost at once, gossip finds them one by one. Failover then takes up to 5 s, and two MACs last up to 4 s.",
		Story: "test/simulator TestLoneNodeFindsTheOthersDeadOneByOne",
	},
	{
		Name: "rejoin-moves-addresses",
		What: "A node that was stalled or paused, or whose packets were filtered, answers by its old view before it hears the others. " +
			"Addresses move to it and back, and can be dark for a second.",
	},
	{
		Name:  "second-fault-ends-hold",
		What:  "An announcer is away while another node has a fault. Its machine loses its addresses, though a node could stand in.",
		Story: "test/simulator TestAnnouncerCrashesWhileEchoIsBlockedElsewhere",
	},
	{
		Name: "heal-meets-announcement",
		What: "A partition heals within seconds, while the smaller side still announces the addresses that it has just taken. " +
			"Clients turn to that side and back within a second.",
	},
	{
		Name: "management-link-of-two",
		What: "One of two nodes loses its management link, and goes on answering on the link of its addresses. " +
			"The other one leaves them to it until Kubernetes marks its Node NotReady, after about 50 s.",
		Story: "test/simulator TestOneOfTwoLosesItsManagementLink",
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
		Name: "settle-together",
		What: "Several nodes finish settling at the same moment, with placement: hash, with prefer or beside an older release. " +
			"The first takes the addresses of the others and gives them back. An address can have two MACs for 2 s.",
	},
	{
		Name: "faults-overlap",
		What: "Two faults come within 30 s, and members disagree for a moment. " +
			"An address that one of them touches moves up to three more times, or is dark or has two MACs for 3 s more.",
	},
}
