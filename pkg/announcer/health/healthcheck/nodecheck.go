package healthcheck

import (
	"net/netip"
	"slices"
	"time"
)

// This file defines when a node counts as gone: no Kubernetes component responds on it, even if its
// kernel still runs. All of the following must be true:
//
//   - Its announcer is down or exiting.
//   - Its kubelet recently accepted a connection from this node, and now refuses or times out.
//   - None of its pods accepts a connection on its pod IP.
//
// So a node is gone after a shutdown, a kill-all script or the loss of its management interface. It
// is not gone when a firewall closes ports or k3s restarts, because its pods still respond.

const (
	// absentCheckPeriod is how long a node is still probed after it has lost its IPs. It may shut
	// down some time after its announcer has stopped.
	absentCheckPeriod = 2 * time.Minute

	// kubeletMissThreshold is the number of consecutive failed baselines after which a kubelet no
	// longer counts as recently reachable. During a shutdown, the kubelet exits before the
	// announcer.
	kubeletMissThreshold = 3

	// After a failed probe round, the next round opens kubeletProbesPerRetry connections to the
	// kubelet, and one to each of up to maxPodsPerRound pods.
	kubeletProbesPerRetry = 3
	maxPodsPerRound       = 16
)

// nodeState is the observed state of the kubelet and pods on another node.
type nodeState uint8

// The node's announcer is running in the first two states, and down or exiting in the others.
const (
	unreached      nodeState = iota // the kubelet has not accepted a connection recently
	reached                         // the kubelet has accepted a connection recently
	unknown                         // the kubelet was already unreachable, so failed probes prove nothing
	kubeletAnswers                  // the kubelet accepts connections
	podsAnswer                      // only a pod accepts connections
	failing                         // the last probe round failed
	gone                            // several probe rounds have failed
	unwatched                       // the node has outlived its announcer for absentCheckPeriod, and is no longer probed
)

// outcome identifies the component that accepted a connection in a probe round.
type outcome uint8

const (
	notProbed outcome = iota
	kubeletAccepted
	podAccepted
	nothingAccepted
)

// nodeInputs are the inputs to nodeTable.
type nodeInputs struct {
	NodeView
	outcome  outcome
	failures int           // consecutive failed probe rounds
	absent   time.Duration // the time since the node was last a member
}

var nodeTable = table[nodeState, nodeInputs]{
	{[]nodeState{unknown, unwatched}, func(f nodeInputs) bool { return !f.Away }, unreached},
	{[]nodeState{kubeletAnswers, podsAnswer, failing, gone}, func(f nodeInputs) bool { return !f.Away }, reached},

	{[]nodeState{unreached}, func(f nodeInputs) bool { return f.Away }, unknown},
	{[]nodeState{unreached}, func(f nodeInputs) bool { return f.outcome == kubeletAccepted }, reached},
	{[]nodeState{reached}, func(f nodeInputs) bool { return f.Away && !f.Stopped }, failing},
	{[]nodeState{reached}, func(f nodeInputs) bool { return f.Away }, kubeletAnswers},
	{[]nodeState{reached}, func(f nodeInputs) bool { return f.failures >= kubeletMissThreshold }, unreached},

	{[]nodeState{unknown, podsAnswer, failing, gone}, func(f nodeInputs) bool { return f.outcome == kubeletAccepted }, kubeletAnswers},
	{[]nodeState{failing, gone}, func(f nodeInputs) bool { return f.outcome == podAccepted }, podsAnswer},
	{[]nodeState{kubeletAnswers, podsAnswer}, func(f nodeInputs) bool { return f.outcome == nothingAccepted }, failing},
	{[]nodeState{failing}, func(f nodeInputs) bool {
		return f.outcome == nothingAccepted && (f.Silent || f.failures >= f.FailureThreshold)
	}, gone},
	{[]nodeState{gone}, func(f nodeInputs) bool { return f.Unplugged }, failing},

	{[]nodeState{unknown, kubeletAnswers, podsAnswer}, func(f nodeInputs) bool { return f.absent >= absentCheckPeriod }, unwatched},
}

// A NodeCheck detects that another node is gone: its announcer, kubelet and pods have all stopped
// responding. Every node checks every other node independently. The zero value is ready to use.
type NodeCheck struct {
	state      nodeState
	view       NodeView  // from the last Update
	lastMember time.Time // when the node was last a member
	due        time.Time // when the next probe round is due; zero: at once

	last         NodeResult     // the result of the last probe round
	hasPods      bool           // the last round had pods to probe
	failures     int            // consecutive rounds in which no connection was accepted
	failingSince time.Time      // when the first of those rounds began; meaningless while failures is 0
	lastPod      netip.AddrPort // the pod that accepted last; invalid: none has
	cursor       int            // the next pod to probe, in round-robin order
}

// A NodeRound lists the connections of one probe round of a NodeCheck. They are opened in parallel.
type NodeRound struct {
	Kubelet int // how many connections go to the kubelet
	Pods    []netip.AddrPort

	began time.Time
	state nodeState // the state of the check when the round began
}

// NodeResult is the result of a NodeRound.
type NodeResult struct {
	Kubelet PortResult     // Open if any connection was accepted, else Closed if any was refused
	Pod     netip.AddrPort // a pod that accepted a connection; invalid if none did
}

// Targets returns the destination of each connection in the round: the kubelet's address t.Kubelet
// times, followed by the pods.
func (t NodeRound) Targets(kubelet netip.AddrPort) []netip.AddrPort {
	return append(slices.Repeat([]netip.AddrPort{kubelet}, t.Kubelet), t.Pods...)
}

// Result combines the outcomes of the round's connections into the kubelet's best result and the
// first pod that accepted. outcomes must be in the order of Targets.
func (t NodeRound) Result(outcomes []PortResult) (a NodeResult) {
	switch kubelet := outcomes[:t.Kubelet]; {
	case slices.Contains(kubelet, Open):
		a.Kubelet = Open
	case slices.Contains(kubelet, Closed):
		a.Kubelet = Closed
	}
	if i := slices.Index(outcomes[t.Kubelet:], Open); i >= 0 {
		a.Pod = t.Pods[i]
	}
	return a
}

// Update applies the node's current membership state to the check. Call it on every tick.
func (c *NodeCheck) Update(now time.Time, s NodeView) {
	// Discard earlier results when the announcer stops or returns, and while this node cannot
	// probe.
	if s.Away != c.view.Away || s.Unplugged {
		c.last = NodeResult{}
		c.failures = 0
		c.due = time.Time{}
	}
	if s.Member {
		c.lastMember = now
	} else {
		s.FailureThreshold = max(s.FailureThreshold, c.view.FailureThreshold) // only a member gossips the failover time of its bond
	}
	c.view = s
	before := c.state
	c.step(now, notProbed)
	if before == reached && c.state == failing {
		// The loss of the announcer counts as the first failure.
		c.failures = 1
		c.failingSince = now
	}
}

// step advances the check's state by the first matching row of nodeTable, given the outcome of a
// probe round.
func (c *NodeCheck) step(now time.Time, o outcome) {
	c.state = nodeTable.next(c.state, nodeInputs{c.view, o, c.failures, now.Sub(c.lastMember)})
}

// Next returns the next probe round, and whether it is due. pods returns the TCP endpoints of the
// node's pods. The caller must record the round's result before it calls Next again.
func (c *NodeCheck) Next(now time.Time, pods func() []netip.AddrPort) (NodeRound, bool) {
	suspended := c.state == unwatched || c.view.Unplugged
	if suspended || now.Before(c.due) {
		return NodeRound{}, false
	}
	k := NodeRound{Kubelet: 1, began: now, state: c.state}
	switch c.state {
	case podsAnswer:
		k.Pods = []netip.AddrPort{c.lastPod}
	case failing:
		k.Kubelet = kubeletProbesPerRetry
		fallthrough
	case unknown, gone:
		k.Pods = c.nextPods(pods())
	}
	return k, true
}

// nextPods returns the pods to probe in this round: up to maxPodsPerRound in round-robin order,
// plus the pod that last accepted a connection.
func (c *NodeCheck) nextPods(pods []netip.AddrPort) []netip.AddrPort {
	if len(pods) <= maxPodsPerRound {
		return pods
	}
	c.cursor %= len(pods)
	next := slices.Concat(pods[c.cursor:], pods[:c.cursor])[:maxPodsPerRound]
	c.cursor += maxPodsPerRound
	if slices.Contains(pods, c.lastPod) && !slices.Contains(next, c.lastPod) {
		next = append(next, c.lastPod)
	}
	return next
}

// Record applies the result of a probe round, and schedules the next round. It ignores the result
// if the check's state has changed since the round began, or if this node has no interface up.
func (c *NodeCheck) Record(now time.Time, k NodeRound, a NodeResult) {
	if k.state != c.state || c.view.Unplugged {
		return
	}
	o := nothingAccepted
	switch {
	case a.Kubelet == Open:
		o = kubeletAccepted
		c.failures = 0
	case a.Pod.IsValid():
		o = podAccepted
		c.failures = 0
		c.lastPod = a.Pod
	case c.failures == 0:
		c.failures = 1
		c.failingSince = k.began
	default:
		c.failures++
	}
	c.last = a
	c.hasPods = len(k.Pods) > 0
	c.step(now, o)
	c.due = k.began.Add(c.interval(now))
}

// interval returns the delay between probe rounds in the current state. It grows with the cluster,
// because every node probes every other node.
func (c *NodeCheck) interval(now time.Time) time.Duration {
	others := time.Duration(c.view.Others)
	longGone := c.state == gone && now.Sub(c.lastMember) >= absentCheckPeriod
	switch {
	case c.state == failing:
		return 0
	case c.state == unreached, c.state == reached, longGone:
		return max(baselineInterval, others*time.Second)
	}
	return max(ProbeTimeout, others*10*time.Millisecond)
}

// A GoneFinding describes a node whose announcer, kubelet and pods have stopped responding.
type GoneFinding struct {
	Since time.Time // no connection has been accepted since this time

	// MayBeCutOff is true if this node itself may be cut off: it has lost half of the announcers,
	// and the other host has not even refused a connection. Such a finding never ends a hold.
	MayBeCutOff bool
}

// Gone reports whether the node's announcer, kubelet and pods have all stopped responding, and if
// so returns the details.
func (c *NodeCheck) Gone() (GoneFinding, bool) {
	if c.state != gone {
		return GoneFinding{}, false
	}
	return GoneFinding{Since: c.failingSince, MayBeCutOff: !c.view.Sure && c.last.Kubelet != Closed}, true
}

// EndsHold reports whether the node must lose its IPs at once: its kubelet and pods do not respond,
// and this node is not cut off. It is false if there were no pods to probe, because k3s may only be
// restarting. ForwardingCheck covers that case.
func (c *NodeCheck) EndsHold() bool {
	f, isGone := c.Gone()
	surelyGone := isGone && !f.MayBeCutOff
	return surelyGone && c.hasPods
}

// LastResult returns Open if the kubelet or a pod accepted a connection in the last probe round,
// and otherwise the kubelet's result.
func (c *NodeCheck) LastResult() PortResult {
	if c.last.Pod.IsValid() {
		return Open
	}
	return c.last.Kubelet
}
