package l2

import (
	"slices"
	"time"
)

// A partition can heal while gossip is still interrupted. Two nodes then respond for one IP, but
// neither sends announcements, so neither notices the other. A node that may be cut off therefore
// keeps probing for its IPs. It cannot use announcements for this, because they redirect clients.
// An announcer that replies to these probes is called a rival.

const (
	// periodicProbeInterval is how often each IP is probed. With many IPs the interval grows,
	// because on average an interface sends at most one probe per minPeriodicProbeGap.
	periodicProbeInterval = time.Second / 3
	minPeriodicProbeGap   = 10 * time.Millisecond

	// probeBatchPeriod is the time span whose probes are sent in one batch. A wake-up costs more
	// than a probe.
	probeBatchPeriod = 100 * time.Millisecond

	// rivalAnswerThreshold is how many probes a rival must reply to before the higher-ranked node
	// gives the IP up. Any other node does so after half as many, so a rival that also probes has
	// stopped replying by then.
	rivalAnswerThreshold = 4

	// redirectDelay is how long to wait for gossip to reach a rival. Members try to rejoin once a
	// second.
	redirectDelay = time.Second
)

// periodicProbe probes for the IPs of one interface in round-robin order.
type periodicProbe struct {
	needed    bool          // at least one IP on the interface has an Action that always probes
	remaining []*claim      // the claims that the current cycle has not reached yet
	gap       time.Duration // each claim's share of the current cycle
	next      time.Time     // when the next batch is due
}

// probesPeriodically reports whether the claim announces its IP and must keep probing for another
// owner, because this node may be cut off from the cluster.
func (c *claim) probesPeriodically() bool { return c.in(announcing) && c.want.Action.ProbesAlways() }

// step sends the next batch of periodic probes on l if it is due. It returns when the following
// batch is due, or zero if no probes are needed.
func (p *periodicProbe) step(now time.Time, l *link) time.Time {
	if !p.needed || !l.HasCarrier() {
		p.remaining = nil
		return time.Time{}
	}
	if now.Before(p.next) {
		return p.next
	}
	if len(p.remaining) == 0 {
		// Begin a new cycle, and spread its probes over the interval.
		p.remaining = slices.Concat(l.arp.sorted(), l.ndp.sorted())
		p.gap = max(periodicProbeInterval/time.Duration(max(len(p.remaining), 1)), minPeriodicProbeGap)
	}
	batch := min(len(p.remaining), max(int(probeBatchPeriod/p.gap), 1))
	for _, c := range p.remaining[:batch] {
		// Just after a takeover, the former owner may still answer.
		if c.probesPeriodically() && now.Sub(c.takenAt) >= gossipDelay {
			c.splitBrain.probePending = l.sendUnscheduled(now, c, probe)
		}
	}
	p.remaining = p.remaining[batch:]
	p.next = now.Add(time.Duration(max(batch, 1)) * p.gap)
	return p.next
}

// isRival reports whether a host that has replied to a periodic probe is presumably another
// announcer that owns the same IP and is unreachable by gossip.
func (c *claim) isRival(by remoteHost) bool {
	if !c.probesPeriodically() {
		return false
	}
	// A node whose management interface is down may never have learned the MACs of other
	// announcers.
	mayBeAnnouncer := by.node != "" || c.want.OwnFault
	reachedByGossip := slices.Contains(c.want.Members, by.node)
	return mayBeAnnouncer && !reachedByGossip && !c.kernelAnswers(by)
}

// kernelAnswers reports whether by is a member whose kernel is known to respond for the claim's IP
// by mistake, as with kube-proxy in IPVS mode without strictARP.
func (c *claim) kernelAnswers(by remoteHost) bool {
	known := c.contenders[by.mac]
	isConflict := known != nil && !known.conflictSince.IsZero()
	return isConflict && known.cause == KernelAnswers
}

// noteRivalAnswer counts another announcer's reply to a periodic probe, and gives the IP up at a
// threshold that depends on this node's rank p. It counts at most one reply per probe: a process
// that resumes after a stall replies to all queued probes, and is about to give the IP up itself.
func (c *claim) noteRivalAnswer(now time.Time, p precedence) {
	if !c.splitBrain.probePending {
		return
	}
	c.splitBrain.probePending = false
	c.splitBrain.rivalAnswers++

	threshold := rivalAnswerThreshold
	if p == behind || c.standsIn() {
		threshold /= 2
	}
	if c.splitBrain.rivalAnswers < threshold {
		return
	}
	c.step(now, splitBrainLost)
	c.probeState.redirectPending = true
}

// redirectClients sends one announcement that points clients to the MAC of the other announcer,
// after this node has given the IP up to it. That announcer has received only probes, so it has no
// reason to send an announcement itself. Nothing is sent while gossip may still resolve the split
// brain.
func (c *claim) redirectClients(now time.Time, to remoteHost) {
	if !c.probeState.redirectPending {
		return
	}
	// If gossip reaches the rival, the election may still decide otherwise.
	gossipMayDecide := now.Sub(c.probeState.since) < redirectDelay || slices.Contains(c.want.Members, to.node)
	if gossipMayDecide {
		return
	}
	c.probeState.redirectPending = false
	if err := c.link.sendAs(to.mac, c, request); err != nil {
		c.link.errors++
	}
}
