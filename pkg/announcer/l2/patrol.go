package l2

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A partition can heal while gossip stays cut. Two nodes then answer for one address, and
// neither announces it, so neither hears the other. A node that may be cut off therefore
// keeps probing for its addresses. Announcements would not do: they redirect clients.

const (
	// patrolEvery is how often each address is probed, if patrolGap between two probes allows.
	patrolEvery = 500 * time.Millisecond
	patrolGap   = 10 * time.Millisecond

	// rivalAnswers is how many probes a rival must answer before a node that ranks first
	// gives way. A rival that patrols too has given way by then.
	rivalAnswers = 3
)

// patrol probes for the addresses of one link in turn.
type patrol struct {
	needed bool     // by at least one announcement
	left   []*claim // of this round
	gap    time.Duration
	next   time.Time
}

// patrolled reports whether an announcement is that of a node which misses members.
func patrolled(a *plan.Announcement) bool { return a.Ask && len(a.Members) > 0 }

// step sends the probe that is due, and returns when the next one is, zero for never.
func (p *patrol) step(now time.Time, l *link) time.Time {
	if !p.needed || !l.HasCarrier() {
		p.left = nil
		return time.Time{}
	}
	if now.Before(p.next) {
		return p.next
	}
	if len(p.left) == 0 {
		p.left = slices.Concat(l.arp.sorted(), l.ndp.sorted())
		p.gap = max(patrolEvery/time.Duration(max(len(p.left), 1)), patrolGap)
	}
	if len(p.left) > 0 {
		if c := p.left[0]; c.in(announcing) && patrolled(&c.want) && now.Sub(c.taken) >= gossipDelay {
			l.sendUnscheduled(now, c, probe)
		}
		p.left = p.left[1:]
	}
	p.next = now.Add(p.gap)
	return p.next
}

// isRival reports whether a station that answers for a patrolled address is an announcer
// that gossip does not reach. A kernel that is known to answer by mistake is none.
func (c *claim) isRival(by holder) bool {
	if known := c.claimants[by.mac]; known != nil && known.cause == KernelAnswers && !known.since.IsZero() {
		return false
	}
	return c.in(announcing) && patrolled(&c.want) && by.node != "" && !slices.Contains(c.want.Members, by.node)
}

// meetRival gives way if it is time. The rival has heard only probes, so this node tells
// its own clients of the rival's MAC.
func (c *claim) meetRival(now time.Time, by holder, p precedence) {
	if c.dispute.answers++; p != behind && !c.standsIn() && c.dispute.answers < rivalAnswers {
		return
	}
	c.step(now, disputeLost)
	if err := c.link.sendAs(by.mac, c, request); err != nil {
		c.link.errors++
	}
}
