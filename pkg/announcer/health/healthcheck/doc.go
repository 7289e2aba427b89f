// Package healthcheck decides which probes a node sends to other nodes, and evaluates the results.
// It takes a plan.Snapshot, the time and probe results, and returns its conclusions and the probes
// that are due. The package is pure: package prober sends the packets. Read maccheck.go first,
// which contains the smallest check.
//
// Gossip and pings show that a process and a kernel are alive. But a live kernel may forward
// nothing, and an interface that is up may be connected to nothing. So these checks test what a
// client needs:
//
//	LinkMonitor      Can other nodes still reach this node on an interface?
//	NodeCheck        Does the kubelet or a pod respond on a node whose announcer is down?
//	ForwardingCheck  Does the owner of an IP still forward traffic to its Services?
//	PeerCheck        If not, is the owner at fault, and not the workload or the probing node?
//	MACCheck         Does a held node still have the MAC that its stand-in gives to clients?
//	StandInCheck     Do a stand-in's ARP and NDP replies arrive?
//
// A Service with source ranges is probed at its node port: see nodeport.go.
//
// # Terms
//
//   - A node is held while it keeps its IPs although its announcer is down. Another node, the
//     stand-in, then responds to ARP and NDP for it (proxy ARP). When the hold ends, the IPs fail
//     over.
//   - A probe round is a set of probes that are sent together and give one result. All checks count
//     rounds and not time, so a node that stalls reports no other node as failing.
//   - A baseline is a probe round that runs while the other node's announcer is up. It shows whether
//     the probe works at all, because a timeout proves nothing if the probe has never succeeded.
//   - A hello is a unicast ARP packet that announcers exchange to test an interface.
//
// # Why each check is needed
//
// Each check that can end a hold detects a fault that no other check detects in time. The tests are
// in test/simulator.
//
//   - The pings of package detector: the held node loses power (TestHeldMachineLosesPower).
//   - NodeCheck: the node shuts down or loses its management interface, but a Service still responds
//     (TestManagementLinkDies).
//   - ForwardingCheck, by SYN: kube-proxy's rules are lost, but the kubelet runs
//     (TestHoldEndsWhenOnlyForwardingStops).
//   - ForwardingCheck, with no sign of life: Kubernetes is killed, and no check had a baseline
//     (TestHoldEndsWithoutAnySignIfTheKubeletWasNeverReached).
//   - MACCheck: a bond changes its MAC, and no SYN probe can detect that
//     (TestHoldEndsWhenTheOwnersMACTakesNoFrames).
//   - StandInCheck: ARP inspection drops the stand-in's replies
//     (TestUnheardStandInEndsAndIsNotTriedAgain).
//
// # Adding a health check
//
// To add a check of another node, follow maccheck.go here and in package prober:
//
//  1. Write a type with a Due method, which reports when to probe, and a Record method, which takes
//     the result and returns the conclusion. Use a baselineCheck if a healthy node may not reply.
//  2. Choose its targets, and the node that runs it, in assignment.go.
//  3. In prober/checks.go, add a list to checkSet, fill it in update, and handle it in startRounds,
//     targetIsHeld and startRound. A probe that opens a TCP connection also needs a Kind and a rate
//     limit in prober/tcp.go.
//  4. Act on the conclusion. To pass an interface's state to the election, add a field to
//     plan.Findings. To end a hold, call prober.Options.Release with a new detector.ReleaseReason.
//     In package detector, that reason needs a row in holdTable, or it is ignored, and an entry in
//     releaseCauses. Add it to wireReasons if the other members should log it by name.
//  5. Add a test to test/simulator with a fault that only this check detects, and list it above.
//
// A check of this node's own health, such as the kube-proxy check, is a row in selfstate/rank.go.
package healthcheck
