package l2

import "time"

// An announcement redirects all clients, so a node that may be cut off sends a probe, called a
// pre-probe, just before each announcement. If a partition has healed since the node took the IP,
// the owner on the other side replies.

const (
	// A claim sends preProbeCount probes, because replies may be lost. It waits preProbeTimeout
	// after each.
	preProbeCount   = 3
	preProbeTimeout = 5 * time.Millisecond

	// While more than backlogThreshold frames are queued, an interface sends only one pre-probe per
	// backlogProbeInterval. A large takeover would take much longer otherwise.
	backlogThreshold     = 50
	backlogProbeInterval = 10 * time.Millisecond

	// If another host uses one IP, it most likely uses the others too. So for preProbeAllPeriod
	// every announcement on the interface gets its pre-probes, regardless of the backlog.
	preProbeAllPeriod = 2 * redirectDelay

	// A timer that fires more than stallThreshold late shows that the process has stalled. Its IPs
	// may have moved meanwhile, which takes up to stallRecoveryDelay to find out.
	stallThreshold     = 100 * time.Millisecond
	stallRecoveryDelay = 200 * time.Millisecond
)

// preProbe sends an ARP or NDP probe in place of the announcement that is due, if the claim must
// first check that no other host uses the IP. It reports whether the announcement has to wait.
func (c *claim) preProbe(now time.Time) (waits bool, err error) {
	if !c.needsPreProbe(now) {
		return false, nil
	}
	if err := c.link.send(c, probe); err != nil {
		return true, err
	}
	c.preProbes++
	c.link.preProbedAt = now
	c.schedule(now.Add(preProbeTimeout))
	return true, nil
}

// needsPreProbe reports whether the claim must probe for another owner before it sends the
// announcement that is due. That applies only while this node may be cut off from the cluster.
func (c *claim) needsPreProbe(now time.Time) bool {
	frame := c.sequence[c.next]
	l := c.link
	switch {
	case !c.probesPeriodically():
		return false
	case frame.kind == probe, c.preProbes == preProbeCount:
		return false
	case now.Before(l.preProbeAllUntil):
		return true
	case len(l.schedule.ready.entries) > backlogThreshold:
		return now.Sub(l.preProbedAt) >= backlogProbeInterval
	}
	beginsRound := frame.gap > 0 || c.next == firstRound || c.next == c.sequence.refresh()
	return beginsRound
}

// delayAnnouncement is called when another host uses the IP. If this node may be cut off, it
// postpones the announcement for which the claim has just probed, and makes all announcements on
// the interface probe first for a while. Gossip has most likely reached that host by the next
// attempt.
func (c *claim) delayAnnouncement(now time.Time) {
	if !c.probesPeriodically() {
		return
	}
	c.link.preProbeAllUntil = now.Add(preProbeAllPeriod)
	if c.preProbes > 0 {
		c.preProbes = 0
		c.schedule(now.Add(redirectDelay))
	}
}

// delayAfterStall postpones the interface's repeated announcements by stallRecoveryDelay after the
// process has stalled, because the IPs may have moved meanwhile.
func (l *link) delayAfterStall(now time.Time) {
	resumeAt := now.Add(stallRecoveryDelay)
	if !l.reannounceAt.IsZero() {
		l.reannounceAt = later(l.reannounceAt, resumeAt)
	}
	for _, r := range l.responders() {
		for _, c := range r.claims {
			// Probes from before the stall prove nothing now.
			c.preProbes = 0

			// The first announcement of a new owner cannot wait.
			isRepetition := c.in(announcing) && c.next > firstRound
			if isRepetition && c.queueEntry.due.Before(resumeAt) {
				c.schedule(resumeAt)
			}
		}
	}
}
