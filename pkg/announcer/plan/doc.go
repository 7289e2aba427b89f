// Package plan decides which node announces which Service IP, and why.
//
// The input is a [Snapshot] of the cluster. [Decide] returns one [Verdict] (election result) per
// address, which names the layer 2 owner. [Peerings] returns this node's BGP routes. The package is
// pure: equal snapshots give equal, sorted results on every node, so announcers agree without
// coordination. It does not track earlier owners. Package takeover does, and decides when an owner
// may start to announce.
//
// Read snapshot.go and verdict.go for the data, and then decide.go.
//
// # Terms
//
//   - A member is an announcer in the gossip membership.
//   - An address's home is the node to which the controller has assigned it.
//   - A node is settling during its hold-down, after it has recently returned.
//   - A stand-in does proxy ARP for an owner that is up while its announcer is down.
//   - Siblings are the addresses of one Service in the same IP family.
//   - A [Link] is a network interface, as in netlink.
//   - Policy Local and policy Cluster refer to a Service's externalTrafficPolicy.
//
// # The steps of an election
//
//  1. Index the snapshot once for all addresses (view.go), and exclude the nodes that cannot
//     announce any address (node.go).
//  2. Collect the requirements of each Service on the address (demand.go, sharing.go).
//  3. Exclude the nodes that lack a matching advertisement, an interface (reachability.go, link.go)
//     or a local endpoint. The remaining nodes are the candidates (selection.go).
//  4. Rank the candidates by health tier (tier.go), by preference, by the address's home and by
//     the hash of package election (rank.go). The first candidate is the owner.
//  5. Spread the addresses of each Service over different nodes (siblings.go).
//  6. If the owner's announcer is down, choose a stand-in (standin.go).
//
// BGP has no election: every node that can serve an address advertises it (bgp_routes.go). A
// drained node is a last resort for Services with policy Local (bgp_drain.go), and a node that has
// just booted leaves its routes to healthy nodes (bgp_boot.go).
//
// A cluster may have thousands of addresses and nodes, so the code refers to nodes and
// advertisements by index, and caches every result that addresses share. [Planner] also caches
// results between reconcile passes, and is tested against Decide.
//
// # Adding a reason for an election
//
//  1. Declare the [Reason] in reason.go, with a trailing comment and a case in [Reason.Meaning],
//     or in Reason.ofNode if it is about a node. "make update" copies the comment into the
//     reference.
//  2. Add the input to the Snapshot. A property of the Node object goes into [Node], through package
//     kubenode. State that needs a timer, or that only the node itself can observe, goes into
//     [Standing]: package selfstate sets it, and package detector gossips it.
//  3. Use the input. To exclude a node for all addresses, add a case to node.filter. To exclude it
//     by its interfaces, add cases to linkReason and reachabilityExclusion. To rank it lower,
//     add a tier and its entry in tierReasons (tier.go), and check the steps in view.selectBestTier.
//     A new value of Standing.Unfit needs a case in unfitTier, or it ranks as DataPathDown.
//  4. If an owner can change, raise election.Rules, and apply the new rule only while every
//     [Member] has that version. Otherwise old and new announcers would elect different owners during
//     an upgrade.
//  5. Map the reason to a [Cause] in causeByReason. If the former owner can serve clients during
//     the handover, add the reason to [Verdict.CouldServe]. If a network outage can cause it, add
//     it to [Verdict.LostByNetwork].
//  6. Add a scenario file to testdata, and the rule to the reference implementation in naive_test.go.
package plan
