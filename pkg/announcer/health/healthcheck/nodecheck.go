package healthcheck

import (
	"net/netip"
	"slices"
	"time"
)

// This file has the one definition of a node that is gone: nothing of Kubernetes answers on
// it, whatever its kernel still does.
//
//   - Its announcer is away.
//   - Its kubelet, which accepted a connection of this node lately, refuses or is silent.
//   - None of its pods accepts a connection at its own address.
//
// So a node is gone after a shutdown, a kill-all script or the loss of its management link.
// It is not gone when a firewall closes ports or k3s restarts, because its pods answer.

const (
	// absentCheckPeriod is how long a node is still probed after it has lost its addresses. A machine
	// may shut down some time after its announcer has stopped.
	absentCheckPeriod = 2 * time.Minute

	// kubeletMissThreshold is how many baselines in a row a kubelet may miss, and still have
	// accepted lately. At a shutdown it ends before the announcer does.
	kubeletMissThreshold = 3

	// After an unanswered trial, the next one opens kubeletProbesPerRetry connections to the
	// kubelet, and one each to up to maxPodsPerTrial pods.
	kubeletProbesPerRetry = 3
	maxPodsPerTrial       = 16
)

// nodeState is what is known of Kubernetes on another node.
type nodeState uint8

// The states. In the first two the node has its announcer.
const (
	unreached      nodeState = iota // its kubelet has not accepted lately
	reached                         // its kubelet has accepted lately
	unknown                         // its kubelet had not accepted lately, so silence proves nothing
	kubeletAnswers                  // its kubelet accepts
	podsAnswer                      // only a pod accepts
	failing                         // nothing accepted in the last trial
	gone                            // nothing accepted in several trials
	unwatched                       // it outlived its announcer for absentCheckPeriod, and is not probed any more
)

// outcome is who accepted a connection in a trial.
type outcome uint8

const (
	noTrial outcome = iota
	kubeletAccepted
	podAccepted
	nothingAccepted
)

// nodeFacts are what a row of nodeTable may look at.
type nodeFacts struct {
	NodeView
	outcome  outcome
	failures int           // trials in a row in which nothing accepted
	absent   time.Duration // for how long the node has been no member
}

var nodeTable = table[nodeState, nodeFacts]{
	{[]nodeState{unknown, unwatched}, func(f nodeFacts) bool { return !f.Away }, unreached},
	{[]nodeState{kubeletAnswers, podsAnswer, failing, gone}, func(f nodeFacts) bool { return !f.Away }, reached},

	{[]nodeState{unreached}, func(f nodeFacts) bool { return f.Away }, unknown},
	{[]nodeState{unreached}, func(f nodeFacts) bool { return f.outcome == kubeletAccepted }, reached},
	{[]nodeState{reached}, func(f nodeFacts) bool { return f.Away && !f.Stopped }, failing},
	{[]nodeState{reached}, func(f nodeFacts) bool { return f.Away }, kubeletAnswers},
	{[]nodeState{reached}, func(f nodeFacts) bool { return f.failures >= kubeletMissThreshold }, unreached},

	{[]nodeState{unknown, podsAnswer, failing, gone}, func(f nodeFacts) bool { return f.outcome == kubeletAccepted }, kubeletAnswers},
	{[]nodeState{failing, gone}, func(f nodeFacts) bool { return f.outcome == podAccepted }, podsAnswer},
	{[]nodeState{kubeletAnswers, podsAnswer}, func(f nodeFacts) bool { return f.outcome == nothingAccepted }, failing},
	{[]nodeState{failing}, func(f nodeFacts) bool {
		return f.outcome == nothingAccepted && (f.Silent || f.failures >= f.FailureThreshold)
	}, gone},
	{[]nodeState{gone}, func(f nodeFacts) bool { return f.Unplugged }, failing},

	{[]nodeState{unknown, kubeletAnswers, podsAnswer}, func(f nodeFacts) bool { return f.absent >= absentCheckPeriod }, unwatched},
}

// NodeCheck finds out whether one other node is gone. Every node runs one for every other node,
// and judges for itself. The zero value is ready.
type NodeCheck struct {
	state      nodeState
	view       NodeView  // from the last Update
	lastMember time.Time // when the node was last a member
	due        time.Time // when the next trial is due; zero: at once

	last         NodeResult     // the result of the last trial
	hasPods      bool           // the last trial had pods to probe
	failures     int            // trials in a row in which nothing accepted
	failingSince time.Time      // when the first of those trials began; outdated while failures is 0
	lastPod      netip.AddrPort // the pod that accepted last; invalid: none has
	cursor       int            // the next pod to probe, in round-robin order
}

// NodeTrial has the connections of one trial of a NodeCheck, to be tried all at once.
type NodeTrial struct {
	Kubelet int // how many connections go to the kubelet
	Pods    []netip.AddrPort

	began time.Time // when the trial began
	state nodeState // the state of the check at that time
}

// NodeResult is the result of a NodeTrial.
type NodeResult struct {
	Kubelet PortResult     // Open if any connection was accepted, else Closed if any was refused
	Pod     netip.AddrPort // one that accepted; invalid: none did
}

// Targets returns where the connections go, given where the node's kubelet listens.
func (t NodeTrial) Targets(kubelet netip.AddrPort) []netip.AddrPort {
	return append(slices.Repeat([]netip.AddrPort{kubelet}, t.Kubelet), t.Pods...)
}

// Result sums up the outcomes, which are in the order of Targets.
func (t NodeTrial) Result(outcomes []PortResult) (a NodeResult) {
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

// Update takes in what the members say of the node. It is called in every round.
func (c *NodeCheck) Update(now time.Time, s NodeView) {
	// Earlier trials do not count once the announcer has left or returned, or while this node
	// cannot probe.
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
	c.step(now, noTrial)
	if before == reached && c.state == failing {
		// The loss of the announcer counts as the first failure.
		c.failures = 1
		c.failingSince = now
	}
}

// step applies the first row of nodeTable that fits.
func (c *NodeCheck) step(now time.Time, o outcome) {
	c.state = nodeTable.next(c.state, nodeFacts{c.view, o, c.failures, now.Sub(c.lastMember)})
}

// Next returns the trial that is due, if one is. The caller records its result before it
// calls Next again. pods returns where the pods of the node listen.
func (c *NodeCheck) Next(now time.Time, pods func() []netip.AddrPort) (NodeTrial, bool) {
	suspended := c.state == unwatched || c.view.Unplugged
	if suspended || now.Before(c.due) {
		return NodeTrial{}, false
	}
	k := NodeTrial{Kubelet: 1, began: now, state: c.state}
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

// nextPods returns the next maxPodsPerTrial of some pods, and the one that accepted last.
func (c *NodeCheck) nextPods(pods []netip.AddrPort) []netip.AddrPort {
	if len(pods) <= maxPodsPerTrial {
		return pods
	}
	c.cursor %= len(pods)
	next := slices.Concat(pods[c.cursor:], pods[:c.cursor])[:maxPodsPerTrial]
	c.cursor += maxPodsPerTrial
	if slices.Contains(pods, c.lastPod) && !slices.Contains(next, c.lastPod) {
		next = append(next, c.lastPod)
	}
	return next
}

// Record takes in the answers to a trial. It ignores one that began in another state.
func (c *NodeCheck) Record(now time.Time, k NodeTrial, a NodeResult) {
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

// interval returns the time from one trial to the next. All nodes probe, so in a big cluster
// each probes less often.
func (c *NodeCheck) interval(now time.Time) time.Duration {
	others := time.Duration(c.view.Others)
	longGone := c.state == gone && now.Sub(c.lastMember) >= absentCheckPeriod
	switch {
	case c.state == failing:
		return 0
	case c.state == unreached, c.state == reached, longGone:
		return max(baselineInterval, others*time.Second)
	}
	return max(TrialTimeout, others*10*time.Millisecond)
}

// GoneFinding says that a node is gone.
type GoneFinding struct {
	Since time.Time // nothing has accepted since then

	// MayBeCutOff: this node may be the one that is cut off. It misses half of the announcers,
	// and the other machine has not even refused a connection. Such a finding ends no hold.
	MayBeCutOff bool
}

// Gone tells whether the node is gone.
func (c *NodeCheck) Gone() (GoneFinding, bool) {
	if c.state != gone {
		return GoneFinding{}, false
	}
	return GoneFinding{Since: c.failingSince, MayBeCutOff: !c.view.Sure && c.last.Kubelet != Closed}, true
}

// EndsHold tells whether the node is to lose its addresses at once. If it has no pods to probe,
// k3s may only be restarting, and ForwardingCheck finds out whether it still forwards.
func (c *NodeCheck) EndsHold() bool {
	f, isGone := c.Gone()
	surelyGone := isGone && !f.MayBeCutOff
	return surelyGone && c.hasPods
}

// LastResult returns what Kubernetes did in the last trial. It is Open if the kubelet or a pod accepted.
func (c *NodeCheck) LastResult() PortResult {
	if c.last.Pod.IsValid() {
		return Open
	}
	return c.last.Kubelet
}
