package promises

// The tests that meet most of the known faults.
const (
	// ScenarioTest reproduces known faults in the simulator. It has a scenario for each fault that
	// refers to it.
	ScenarioTest = "test/simulator TestKnownFaults"
	// byChance is the test that occasionally hits the faults which have no scenario.
	byChance = "test/simulator TestRandomFaults"
)

// known is the list of known faults. docs/reference/known-faults.md is generated from it.
var known = []Fault{
	// Figures that are missed.
	{
		Name: "failover-among-fifty", Test: "test/lab/scale TestFiftyMembers",
		When: "Fifty announcers share two cores of 2 GHz, and a node dies.",
		What: "Failover takes 0.42 s at the median, where 0.3 s is promised.",
	},

	// One fault is enough.
	{
		Name: "route-before-kube-proxy",
		When: "With BGP and `externalTrafficPolicy: Local`, a node advertises its first pod of a Service before kube-proxy knows that pod.",
		What: "The node drops SYNs for up to a second, and clients repeat them. The route does not wait, because a rollout may withdraw all others meanwhile.",
	},
	{
		Name: "slow-network-manager",
		When: "A network manager removes all of a node's own addresses for longer than the detection time, 0.25 s by default.",
		What: "The node looks dead, so its addresses move. `netplan apply` usually needs less than 0.1 s.",
	},
	{
		Name: "link-unheard-without-witnesses", Test: ScenarioTest,
		When: "A node's port lands in the wrong VLAN. Half of the announcers or fewer can report that, as with two nodes and no gateway on that interface, or an older release runs.",
		What: "Its addresses are unreachable until the port is repaired, and `Announced` stays True.",
	},
	{
		Name: "not-forwarding-without-witnesses", Test: ScenarioTest,
		When: "A firewall stops an owner's forwarding, and the evidence is incomplete: there are only two announcers, " +
			"each of its TCP Services has all pods on that node or the policy Cluster with session affinity or topology hints, " +
			"another node has become `NotForwarding` in the last ten minutes, or a second fault hits the witnesses.",
		What: "Its addresses are unreachable until it is repaired or drained, and `Announced` stays True. `kubectl baremetal check` finds that for TCP Services.",
	},
	{
		Name: "arp-inspection-without-witness", Test: ScenarioTest,
		When: "An announcer is away, the switch inspects ARP, and no third announcer can hear the stand-in.",
		What: "The node's addresses are unreachable until its announcer is back or `membership.standIn` has passed. With two nodes, `standIn: 15s` limits that.",
	},
	{
		Name: "tie-without-announcers", Test: ScenarioTest,
		When: "Exactly half of the selected nodes fail or are cut off, and many Nodes run no announcer.",
		What: "All Nodes break the tie, and those without an announcer count for the other side. So both sides are minorities, and either may keep an address when a split heals. " +
			"With `quorum: majority` no node answers until the fault ends or the lost Nodes are NotReady, and `Announced` can stay True. Select an odd number of nodes, or run announcers on all.",
	},
	{
		Name: "smaller-side-counts-anew", Test: ScenarioTest,
		When: "With `quorum: majority`, the network splits, and only the smaller side has the API server.",
		What: "Both sides answer once the Nodes of the larger side are NotReady.",
	},
	{
		Name: "short-dead-uplink", Test: ScenarioTest,
		When: "Most nodes lose their uplink for less than 12 s, and their packets to the API server are dropped silently.",
		What: "They take the nodes that kept the clients for dead. Those settle when the uplink is back, and their addresses can move.",
	},
	{
		Name: "heal-meets-announcement", Test: "test/simulator TestHealMeetsAnAnnouncement",
		When: "A split heals between the smaller side's probe and its announcement.",
		What: "Clients turn to the wrong node for 10 ms.",
	},

	// Two faults.
	{
		Name: "missed-change", Test: ScenarioTest,
		When: "A node has lost the API server, and a pod moves or another node fails.",
		What: "An address can be unreachable for 15 s, or have two MACs for 2 s, and move twice.",
	},
	{
		Name: "nobody-has-read-it", Test: ScenarioTest,
		When: "The same, but no node that could serve the address has read the change, or an older release runs.",
		What: "The address is unreachable until one of them has the API server again.",
	},
	{
		Name: "gossip-without-echo", Test: ScenarioTest,
		When: "A firewall drops the ping of some nodes, and a node is cut off or dies.",
		What: "Gossip has to decide, and finds lost nodes one after the other. Failover takes up to 5 s, and longer with more than 32 Nodes.",
	},
	{
		Name: "loss-and-cut", Test: ScenarioTest,
		When: "The network loses 5 % of its packets, and a node is cut off.",
		What: "Gossip may have to find the cut, so an address is unreachable for up to 2 s.",
	},
	{
		Name: "pause-without-witness", Test: ScenarioTest,
		When: "A node of a small cluster fails or pauses, while a firewall drops the ping of another.",
		What: "Too few nodes are sure of the failure. The node does not settle, so its addresses move back.",
	},
	{
		Name: "announcer-wakes", Test: byChance,
		When: "An announcer is stalled while another fault begins or ends.",
		What: "It notices that only when it runs again. An address can be unreachable for 2 s more.",
	},
	{
		Name: "late-death-notice", Test: ScenarioTest,
		When: "Some nodes are cut off. Another declares them dead, and is then paused until after the cut has healed.",
		What: "If the rest have taken them back without settling, they settle when that node wakes. Their addresses move once more.",
	},
	{
		Name: "relay-stalls", Test: ScenarioTest,
		When: "One node cannot reach another, and the only other announcer stalls.",
		What: "The two have gossiped through that announcer, and may suspect each other first. Its addresses can be unreachable for 3 s, even if the cut heals meanwhile.",
	},
	{
		Name: "clients-were-cut-off", Test: ScenarioTest,
		When: "Clients are cut off from a node, and a second fault moves an address meanwhile.",
		What: "They keep the old MAC for up to 10 s after the repair.",
	},
	{
		Name: "stand-in-ends-early", Test: ScenarioTest,
		When: "A node's management link comes back while the announcer of another node is away. No SYN can test the Services of that node, as with only UDP ports.",
		What: "The first node could not reach the second one's kubelet, and tells the others that the machine has failed. The stand-in ends early, and the addresses move once.",
	},
	{
		Name: "strangers", Test: ScenarioTest,
		When: "An announcer starts while gossip is blocked, and addresses are announced on links that have none of their own.",
		What: "Two nodes can answer for an address until gossip works again.",
	},
	{
		Name: "quorum-for-a-moment", Test: byChance,
		When: "With `quorum: majority`, nobody hears one node, and another wakes from a pause.",
		What: "The first has a quorum for a moment and takes addresses. They are then unreachable for up to 5 s.",
	},
	{
		Name: "second-cut", Test: byChance,
		When: "With `quorum: majority`, a node is cut off again just after it has rejoined.",
		What: "Gossip has to find the cut, so both sides answer for about 3 s.",
	},
	{
		Name: "late-write-of-a-sharer",
		When: "A frozen leader's write lands after its successor has given that address to another Service. One of the two has a sharing key, and their ports differ.",
		What: "That looks like an edit of Services that share, so both have the address for about 30 s. Then the late one loses it.",
	},
	{
		Name: "control-plane-families-split",
		When: "Control-plane machines cannot gossip, and the owner of their address dies.",
		What: "One may take the IPv4 address and another the IPv6 address. Both work.",
	},

	// Three faults.
	{
		Name: "link-never-heard", Test: ScenarioTest,
		When: "A node's port lands in the wrong VLAN while all other announcers restart.",
		What: "None of them has heard the link, so none misses it. Its addresses are unreachable until the port is repaired, and `Announced` stays True. " +
			"`kubectl baremetal check` finds that.",
	},
	{
		Name: "successor-without-api-server", Test: ScenarioTest,
		When: "A node fails briefly while another one settles, and its successor has no API server.",
		What: "The successor cannot become the home. The first node's other addresses are not kept for it while it settles, and move once.",
	},
	{
		Name: "two-majorities", Test: ScenarioTest,
		When: "Two announcers stop, the network splits, and one returns on each side.",
		What: "Neither side counts the one that it saw leave. So both answer until the split heals, even with `quorum: majority`.",
	},
	{
		Name: "three-faults", Test: ScenarioTest,
		When: "Any three faults come within 10 s of each other.",
		What: "Members can disagree until 10 s after the faults. An address may move three more times, or be unreachable or have two MACs for 3 s more. " +
			"`Announced` may lag 10 s more.",
	},
}
