package l2

import "time"

// An announcement redirects all clients, so a node in doubt probes just before each one. A
// partition may have healed since it took the address, and then the other side's owner answers.

const (
	// A claim sends lookoutProbes, because one answer may be lost, and waits lookoutWait after each.
	lookoutProbes = 2
	lookoutWait   = 5 * time.Millisecond

	// It sends none while more than lookoutBacklog frames wait for their turn: a large takeover
	// would take half as long again.
	lookoutBacklog = 50

	// stalledAfter is how late a timer must fire to show that the process has not run. Its
	// addresses may have moved meanwhile, and it takes up to wakesWithin to learn of that.
	stalledAfter = 100 * time.Millisecond
	wakesWithin  = 200 * time.Millisecond
)

// lookOut sends a probe instead of the announcement that is due, if one must come first. It reports
// whether the announcement has to wait.
func (c *claim) lookOut(now time.Time) (waits bool, err error) {
	frame := c.sequence[c.next]
	begins := frame.kind != probe && (frame.gap > 0 || c.next == firstRound || c.next == c.sequence.refresh())
	backlog := len(c.link.schedule.ready.entries) > lookoutBacklog
	if !c.in(announcing) || !patrolled(&c.want) || !begins || c.lookouts == lookoutProbes || backlog {
		return false, nil
	}
	if err := c.link.send(c, probe); err != nil {
		return true, err
	}
	c.lookouts++
	c.schedule(now.Add(lookoutWait))
	return true, nil
}

// holdBack puts off the announcement for which a claim has just probed, because a station has answered.
// Gossip has most likely reached that station by the next try.
func (c *claim) holdBack(now time.Time) {
	if c.lookouts > 0 && c.in(announcing) {
		c.lookouts = 0
		c.schedule(now.Add(redirectAfter))
	}
}

// wake puts off the announcements that are due after a stall. The first one of a new owner cannot wait.
func (l *link) wake(now time.Time) {
	if !l.againAt.IsZero() {
		l.againAt = later(l.againAt, now.Add(wakesWithin))
	}
	for _, r := range l.responders() {
		for _, c := range r.claims {
			if c.lookouts = 0; c.in(announcing) && c.next > firstRound && c.queueEntry.due.Before(now.Add(wakesWithin)) {
				c.schedule(now.Add(wakesWithin))
			}
		}
	}
}
