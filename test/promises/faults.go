package promises

// The tests that meet most of the known faults.
const (
	// ScenarioTest reproduces known faults in the simulator. It has a scenario for each fault that
	// refers to it.
	ScenarioTest = "test/simulator TestKnownFaults"
	// bootTest reproduces the faults of a node whose pod network comes up late.
	bootTest = "test/simulator TestKnownFaultsAfterABoot"
	// byChance is the test that occasionally hits the faults which have no scenario.
	byChance = "test/simulator TestRandomFaults"
)

// known is the list of known faults. ReferencePage and CombinedPage are generated from it.
var known = []Fault{
	// One failure is enough, in layer 2 mode.
	{
		Name: "link-unheard-without-witnesses", Test: ScenarioTest, Mode: Layer2, Lasting: true,
		When: "A node's switch port is moved to the wrong VLAN, and at most half of the announcers can detect it, for example" +
			" with two nodes and no gateway on that interface.",
		What: "The node's Service IPs are unreachable until the port is fixed, and `Announced` stays True.",
	},
	{
		Name: "not-forwarding-without-witnesses", Test: ScenarioTest, Mode: Layer2, Lasting: true,
		When: "A firewall blocks forwarding on a node, and the other nodes' probes cannot confirm it. Either the probing nodes " +
			"fail too, or [a condition](../promises.md#when-a-node-is-up-but-does-not-forward) is not met, as with only two " +
			"announcers or only UDP Services. In kube-proxy's iptables mode, a node also keeps the IPs of Local Services with " +
			"source ranges after `iptables -P FORWARD DROP`, because their cluster IPs still respond.",
		What: "The node's Service IPs are unreachable until it is repaired or drained, and `Announced` stays True. `kubectl " +
			"baremetal check` detects this for TCP Services, but reports one whose cluster IP responds as \"not probed\".",
	},
	{
		Name: "nobody-has-read-it", Test: ScenarioTest, Mode: Layer2, Lasting: true,
		When: "A pod moves or a node fails while none of the nodes that could announce an IP can reach the API server.",
		What: "The IP is unreachable until one of those nodes can reach the API server again.",
	},
	{
		Name: "tie-without-announcers", Test: ScenarioTest, Mode: Layer2, Lasting: true,
		When: "Exactly half of the nodes that advertisements select fail or are cut off, and many other Nodes run no announcer.",
		What: "The tie is broken by counting all Nodes, and Nodes without an announcer count as unreachable. Both sides are " +
			"therefore minorities, and either may keep an IP when a partition heals. With `quorum: majority`, no node " +
			"announces until the failure ends or the lost Nodes are NotReady, and `Announced` can stay True. Select an odd " +
			"number of nodes, or run announcers on all Nodes.",
	},
	{
		Name: "smaller-side-counts-anew", Test: ScenarioTest, Mode: Layer2, Lasting: true,
		When: "With `quorum: majority`, the network is partitioned, and only the smaller side can reach the API server.",
		What: "Once the Nodes on the larger side are NotReady, the smaller side stops counting them, and both sides announce the IPs.",
	},
	{
		Name: "other-program-resets-connections", Mode: Layer2, Lasting: true,
		When: "Another program on a node, such as kube-vip with `svc_enable`, keeps announcing a Service's IP, and the nftables " +
			"rules are off.",
		What: "Clients alternate between two nodes, so a busy connection to a Service with the policy Cluster is reset 11 to 15 " +
			"times a minute. The Service reports the cause `OtherProgram`. Stop that program from announcing Services.",
	},
	{
		Name: "control-plane-addresses-differ", Mode: Layer2, Lasting: true,
		When: "The control plane's static pods have different values of `--address`, after a typo or while you change the " +
			"virtual IP on one host at a time.",
		What: "The hosts elect one owner, and only that host's addresses work. A short outage of its API server can therefore " +
			"leave the real IP unreachable. `status` names each host's addresses. Give all hosts the same `--address`.",
	},
	{
		Name: "control-plane-port-blocked", Mode: Layer2, Lasting: true,
		When: "The host that has the control plane's virtual IP blocks the API server's port in its firewall, but admits ping.",
		What: "The IP stays there, and the API server is unreachable. A ping reply counts as success, because a firewall may " +
			"admit only clients to that port. The other hosts' static pods report the cause. Open the port on every host.",
	},
	{
		Name: "arp-inspection-without-witness", Test: ScenarioTest, Mode: Layer2,
		When: "An announcer is down, and ARP inspection on the switch drops the replies of its stand-in (proxy ARP by another" +
			" node). There is no third announcer to detect the dropped replies.",
		What: "The node's Service IPs are unreachable until its announcer is back or `membership.standIn` expires. With two " +
			"nodes, set `standIn: 15s` to limit the outage.",
	},
	{
		Name: "missed-change", Test: ScenarioTest, Mode: Layer2,
		When: "A pod moves or another node fails while one node cannot reach the API server.",
		What: "An IP can be unreachable for 15 s, or be announced by two nodes for 2 s, and can move twice.",
	},
	{
		Name: "gossip-without-echo", Test: ScenarioTest, Mode: Layer2,
		When: "A node dies or is cut off in a cluster where a firewall drops some nodes' pings.",
		What: "Detection falls back to gossip, which finds lost nodes one at a time. Failover takes up to 5 s, and longer " +
			"with more than 32 Nodes.",
	},
	{
		Name: "outdated-death-report", Mode: Layer2,
		When: "A node returns from a partition in a cluster where a firewall drops pings.",
		What: "The node still reports healthy nodes as dead. Without pings, another node may accept such a report. The " +
			"reported node then enters hold-down (settling), and its IPs can move.",
	},
	{
		Name: "short-dead-uplink", Test: ScenarioTest, Mode: Layer2,
		When: "Most nodes lose their uplink for less than 12 s, and their packets to the API server are silently dropped.",
		What: "The disconnected majority declares the other nodes dead, although clients can still reach them. When the " +
			"uplink returns, those healthy nodes enter hold-down (settling), and their IPs can move.",
	},
	{
		Name: "slow-network-manager", Mode: Layer2,
		When: "A network manager removes all of a node's own addresses for longer than the failure detection timeout.",
		What: "The node appears dead, so its Service IPs move. `netplan apply` usually takes less than 0.1 s, which is within" +
			" the default timeout.",
	},
	{
		Name: "syn-before-kube-proxy", Mode: Layer2,
		When: "A Service is recreated with the same IP. A client that still has the node's MAC connects before kube-proxy has the new rules.",
		What: "That connection fails, because conntrack keeps it untranslated. So does any other from the same source port, for up to " +
			"two minutes. Edit a Service instead of recreating it.",
	},
	{
		Name: "owner-before-cilium", Mode: Layer2,
		When: "Cilium replaces kube-proxy, and the IP of a Service with the policy Local follows its only pod to another node, as in a rollout.",
		What: "That node refuses new connections for up to half a second, until its Cilium has the new pod. Open connections are " +
			"not affected. Use the policy Cluster if no request may fail.",
	},
	{
		Name: "ips-return-before-pod-network", Test: bootTest, Mode: Layer2,
		When: "With `placement: hash` or `prefer`, a node reboots cleanly, and one of its own pods, such as a DaemonSet's, is " +
			"ready before its routes to other nodes' pods.",
		What: "A probe reaches that pod and ends the hold-down, so the node takes its IPs back. Requests for other nodes' pods " +
			"fail until the routes exist. Drain the node for the reboot, and undrain it once `members` no longer shows `(booted)`.",
	},
	{
		Name: "heal-meets-announcement", Test: "test/simulator TestHealMeetsAnAnnouncement", Mode: Layer2,
		When: "A partition heals after a node on the smaller side has probed for an IP, but before it announces the IP.",
		What: "Clients send traffic to the wrong node for 10 ms.",
	},

	// One failure is enough, with BGP.
	{
		Name: "drained-node-does-not-cover", Test: ScenarioTest, Mode: BGP, Lasting: true,
		When: "With BGP, a Service has `externalTrafficPolicy: Local` and a ready pod on a drained node. Its other ready pods " +
			"are all on nodes that are dead or run no announcer, for example just after a reboot. The same happens if such a " +
			"node could advertise the route for another Service, which shares the IP or the aggregate.",
		What: "The drained node does not advertise the IP, because the router may still have the other node's route. The " +
			"Service is unreachable until the other node's announcer is back or its pod is marked not ready. If the route is " +
			"shared with a Service that has the policy Cluster, the other Node must become NotReady instead. Undrain the " +
			"node, or start a pod on another node.",
	},
	{
		Name: "cordoned-node-ignores-sessions", Test: ScenarioTest, Mode: BGP, Lasting: true,
		When: "With BGP, a node is drained by `drainOnCordon`, or is about to be removed. The only other node that could " +
			"advertise an IP loses its sessions, but not its gossip.",
		What: "The first node does not take over. The IP is unreachable, or reported as such, until a session is back or the " +
			"first node is uncordoned.",
	},
	{
		Name: "route-without-management-link", Test: ScenarioTest, Mode: BGP, Lasting: true,
		When: "With BGP, a node loses its management interface, but keeps its session on another interface.",
		What: "The node keeps advertising Services with `externalTrafficPolicy: Cluster`, although it cannot reach the pods on " +
			"other nodes. Its share of the requests fails. Shut its session down on the router, or peer over the management interface.",
	},
	{
		Name: "routes-miss-a-change", Test: ScenarioTest, Mode: BGP, Lasting: true,
		When: "With BGP, a node cannot reach the API server. Meanwhile it is drained or undrained, a pod of a Local Service " +
			"moves or changes its readiness, or any Service loses its last pod or gets its first.",
		What: "The node keeps its routes as they are until it has read the change, up to 20 s after the API server is reachable " +
			"again. If its pod is gone, its share of the requests fails.",
	},
	{
		Name: "route-before-kube-proxy", Mode: BGP,
		When: "With BGP and `externalTrafficPolicy: Local`, a node gets its first pod of a Service, and advertises the route " +
			"before kube-proxy has rules for the pod.",
		What: "The node drops SYNs until kube-proxy has the rules, and clients retransmit them. That usually takes up to a " +
			"second, but can take about 40 s after an outage of the API server. The route is not delayed, because a " +
			"rollout may withdraw all other routes in the meantime.",
	},
	{
		Name: "aggregate-before-pod-network", Test: bootTest, Mode: BGP,
		When: "With `aggregationLength`, a node boots, and is the only node that can advertise one IP of an aggregate.",
		What: "The node advertises the aggregate at once. Its share of the requests to the other IPs fails until its pod " +
			"network is up. Advertise host routes too.",
	},
	{
		Name: "cordoned-node-advertises-again", Test: ScenarioTest, Mode: BGP,
		When: "With BGP, a node is drained by `drainOnCordon`, or is about to be removed. It loses contact with all other " +
			"announcers that advertise an IP, because its gossip is blocked or because the only such announcer restarts.",
		What: "The drained node advertises the IP again until the contact is back, which can reset connections. `kubectl " +
			"baremetal drain` prevents that.",
	},
	{
		Name: "drained-node-connects-first", Test: ScenarioTest, Mode: BGP,
		When: "With BGP, a drained node has a pod of a Service with `externalTrafficPolicy: Local`. The Service's other nodes " +
			"have had no session for more than 10 s, as during a reboot of the router, and the router returns.",
		What: "The drained node can advertise the IP for a second or two beside the other nodes. Connections that reach it " +
			"meanwhile can be reset. Evict the pods of a drained node.",
	},
	{
		Name: "rules-flushed-while-draining", Mode: BGP,
		When: "With BGP and the nftables rules, `nft flush ruleset` runs on a drained node. Debian's nftables.service " +
			"does that at each reload and stop. A container that reboots within 0.6 s has the same effect.",
		What: "The other nodes keep relaying packets through the node, which resets some connections to their pods. " +
			"Flush only the firewall's own table, in `/etc/nftables.conf` and in the unit's `ExecStop`. " +
			"Leave a container off for 2 s.",
	},
	{
		Name: "route-of-missing-announcer", Test: ScenarioTest, Mode: BGP,
		When: "With BGP, only one node advertises an IP, as for a Local Service with one pod. A firewall blocks that node's " +
			"gossip, or either node's in a cluster of two. A restart of its announcer is enough " +
			"behind a firewall that drops pings, or with `membership.standIn: 0s`.",
		What: "The IP stays reachable, but `Announced` turns False until the announcers are in contact again.",
	},
	{
		Name: "change-meets-condition-write", Test: ScenarioTest, Mode: BGP,
		When: "A node's routes return at the very moment when `Announced` is written to report their loss.",
		What: "`Announced` is out of date for up to 40 s. Clients are not affected.",
	},

	// One failure is enough, in both modes.
	{
		Name: "forwarding-off-beside-drained-nodes", Test: ScenarioTest, Mode: BothModes, Lasting: true,
		When: "A sysctl disables forwarding on a node while all other nodes that could take over are drained or about to be " +
			"removed, as during maintenance in a cluster of two. The same applies if their kube-proxy was unhealthy in the last minute.",
		What: "The node does not count those nodes as replacements, so it keeps its IPs and routes. They are unreachable until " +
			"you correct the sysctl, or another node is undrained or has recovered.",
	},
	{
		Name: "ignored-webhook-hangs", Mode: BothModes,
		When: "An admission webhook for `services/status` hangs, and has `failurePolicy: Ignore`.",
		What: "IPs and conditions come late, because each write waits for the webhook's timeout, 10 s by default. Repair the " +
			"webhook, or lower its `timeoutSeconds`.",
	},
	{
		Name: "next-node-leaves-after-a-boot", Test: bootTest, Mode: BothModes,
		When: "A node has just booted, and another is drained by the annotation, by a cordon or with `--wait=false`. With BGP, " +
			"no third node can advertise the IP.",
		What: "The booted node takes over, and requests for other nodes' pods fail until its pod network is up. Use `kubectl " +
			"baremetal drain`, or wait until `members` no longer shows `(booted)`.",
	},
	{
		Name: "migrated-vm-is-drained", Mode: BothModes,
		When: "With the nftables rules, a virtual machine behind a Service with the policy Local migrates to another node, as " +
			"with KubeVirt. The same applies to any such pod that ends without closing its connections.",
		What: "The open connections hang, because their packets still go to the previous node until `linger` has passed. Give " +
			"the Services of virtual machines an advertisement with `linger: 0s`.",
	},
	{
		Name: "returning-node-missed-a-move", Mode: BothModes,
		When: "A node boots, joins or is replugged while another node is draining connections, and then receives the IP's traffic.",
		What: "The node has missed the move, and may reset the draining connections. Run `drain --wait-connections` before you " +
			"bring another node back.",
	},
	{
		Name: "syn-repeated-after-two-moves", Mode: BothModes,
		When: "With the nftables rules and `externalTrafficPolicy: Cluster`, a node sends one pod more than 250 new connections " +
			"a second. The IP leaves that node and returns within a minute. With BGP, the advertising nodes change within two " +
			"minutes of another change or a rollout, or an announcer crashes.",
		What: "For up to a minute, some new connections repeat their SYN, because SNAT reuses ports that the pod has in " +
			"TIME_WAIT. They can fail behind a firewall that drops a bare ACK during the handshake. Add pods, or use `Local`.",
	},
	{
		Name: "ipvs-port-reused-between-moves", Test: "pkg/announcer/datapath TestRealKernelFlushReservesSNATPortsWithIPVS", Mode: BothModes,
		When: "With kube-proxy in IPVS mode, an IP returns to a node within two minutes. Meanwhile, a client has reused the " +
			"port of a connection that it had closed on that node.",
		What: "The new connection is reset instead of drained, because IPVS still lists the closed one.",
	},

	// Two failures.
	{
		Name: "loss-and-cut", Test: ScenarioTest, Combined: true,
		When: "A node is cut off while the network has 5 % packet loss.",
		What: "Detection may fall back to gossip, so an IP is unreachable for up to 2 s.",
	},
	{
		Name: "pause-without-witness", Test: ScenarioTest, Combined: true,
		When: "A node in a small cluster fails or pauses while a firewall drops another node's pings.",
		What: "Too few nodes confirm the failure. The node skips its hold-down when it returns, so its IPs move back.",
	},
	{
		Name: "announcer-wakes", Test: byChance, Combined: true,
		When: "An announcer is stalled while another failure begins or ends.",
		What: "The announcer detects the change only after it resumes. An IP can be unreachable for an extra 2 s.",
	},
	{
		Name: "late-death-notice", Test: ScenarioTest, Combined: true,
		When: "Some nodes are cut off. Another node declares them dead, and is then paused until after the partition has healed.",
		What: "If the cut-off nodes rejoined without a hold-down, they enter it when the paused node resumes. Their IPs move once more.",
	},
	{
		Name: "relay-stalls", Test: ScenarioTest, Combined: true,
		When: "In a cluster of three announcers, one cannot reach the second, and the third stalls.",
		What: "The first two relied on the third to relay gossip, and may suspect each other before they detect the stall. " +
			"The stalled node's IPs can be unreachable for 3 s, even if connectivity returns in the meantime.",
	},
	{
		Name: "clients-were-cut-off", Test: ScenarioTest, Combined: true,
		When: "A second failure moves an IP while clients are cut off from a node.",
		What: "The clients keep using the old MAC for up to 10 s after connectivity returns.",
	},
	{
		Name: "stand-in-ends-early", Test: ScenarioTest, Combined: true,
		When: "Node A's management interface recovers while node B's announcer is down. B's Services cannot be probed over " +
			"TCP, for example because they have only UDP ports.",
		What: "A could not reach B's kubelet during its own outage, and reports B as failed. B's stand-in ends early, and its IPs move once.",
	},
	{
		Name: "strangers", Test: ScenarioTest, Combined: true,
		When: "An announcer starts while gossip is blocked, and Service IPs are announced on interfaces that have no IP " +
			"address of their own.",
		What: "Two nodes can announce the same IP until gossip works again.",
	},
	{
		Name: "quorum-for-a-moment", Test: byChance, Combined: true,
		When: "With `quorum: majority`, one node's packets reach no other node, and a second node resumes after a pause.",
		What: "The first node briefly has a quorum and takes over IPs, which are then unreachable for up to 5 s.",
	},
	{
		Name: "second-cut", Test: byChance, Combined: true,
		When: "With `quorum: majority`, a node is cut off again just after it has rejoined.",
		What: "Only gossip detects the second partition, so both sides announce the IPs for about 3 s.",
	},
	{
		Name: "two-faults-with-bgp", Test: "test/simulator TestRandomBGPFaults", Combined: true,
		When: "With BGP, two failures occur within 30 s of each other.",
		What: "The timers can add up, so the routes and `Announced` can be wrong for an extra 10 s per failure. For example, a " +
			"node waits longer before it reconnects if its last session was short.",
	},
	{
		Name: "booted-nodes-finish-in-turn", Test: "test/simulator TestBootedNodesFinishWaitingInTurn", Combined: true,
		When: "With BGP, all nodes that can advertise an IP boot within 30 s, while another announcer stays up.",
		What: "They all advertise the IP at once. When the first has finished its wait, the others withdraw the route until they " +
			"have finished too. The IP stays reachable, but connections can be reset.",
	},
	{
		Name: "restart-beside-a-booted-node", Combined: true,
		When: "With BGP, a node has just booted, and the only other announcer that advertises an IP restarts.",
		What: "The booted node advertises the IP until that announcer is back. Its share of the requests fails if its pod network " +
			"is not up yet.",
	},
	{
		Name: "late-write-of-a-sharer", Combined: true,
		When: "The controller's leader freezes, and its status update arrives after the new leader has allocated the same IP " +
			"to another Service. One of the two Services has a sharing key, and their ports differ.",
		What: "The controller treats this as an unfinished edit of Services that share an IP, so both have the IP for about " +
			"30 s. Then the Service with the late update loses it.",
	},
	{
		Name: "control-plane-families-split", Combined: true,
		When: "The host that has the control plane's IPs dies while gossip between the control-plane hosts is blocked.",
		What: "One host may take the IPv4 address and another the IPv6 address. Both addresses work.",
	},

	// Three failures.
	{
		Name: "link-never-heard", Test: ScenarioTest, Combined: true,
		When: "A node's switch port is moved to the wrong VLAN while all other announcers restart.",
		What: "The new announcers have never had a reply from that interface, so they do not report it as failed. The node's " +
			"Service IPs are unreachable until the port is fixed, and `Announced` stays True. `kubectl baremetal check` " +
			"detects this.",
	},
	{
		Name: "successor-without-api-server", Test: ScenarioTest, Combined: true,
		When: "Node A fails briefly while node B is in hold-down. Node C takes over one of A's IPs, but cannot reach the API server.",
		What: "C cannot become that IP's home (assigned node). A then does not keep its other IPs during its own hold-down, " +
			"and they move once.",
	},
	{
		Name: "two-majorities", Test: ScenarioTest, Combined: true,
		When: "Two announcers stop, the network is partitioned, and one of the two restarts on each side.",
		What: "Each side still excludes the other side's restarted announcer from the total, and counts itself as the " +
			"majority. Both sides announce the IPs until the partition heals, even with `quorum: majority`.",
	},
	{
		Name: "three-faults", Test: ScenarioTest, Combined: true,
		When: "Any three failures occur within 10 s of each other.",
		What: "Announcers can disagree until 10 s after the failures. An IP may move three extra times, and be unreachable or" +
			" announced by two nodes for an extra 3 s. `Announced` may lag by an extra 10 s.",
	},
}
