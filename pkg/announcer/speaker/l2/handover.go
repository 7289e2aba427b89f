package l2

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// In a handover, the former owner of an IP keeps responding until it receives a frame from the new
// owner, its successor. That way no client's request is lost. README.md explains the design.

const (
	// handoverTimeout is how long a former owner keeps responding without a frame from its
	// successor, unless the successor is plan.Pending. The successor announces its IPs one after
	// the other, so each IP that moves at the same time adds handoverPerClaim.
	handoverTimeout  = 2 * time.Second
	handoverPerClaim = time.Second / framesPerSecond

	// successorProbeInterval is the time between a former owner's probes for its successor.
	successorProbeInterval = time.Second
)

// updateYielding stores a new desired state in which another node owns the IP, and publishes it to
// the readers. It does not change the phase.
func (c *claim) updateYielding(to plan.Announcement) {
	if c.in(announcing) {
		c.probedAsOwner = c.want.Action.ProbesFirst()
	}
	c.want = to
	c.yieldingWant.Store(&to)
}

// yield starts the handover of claims whose IPs another node owns now. Their common deadline grows
// with their number.
func (l *link) yield(now time.Time, claims []*claim) {
	deadline := now.Add(handoverTimeout + time.Duration(len(claims))*handoverPerClaim)
	for _, c := range claims {
		c.yield(now, deadline)
		l.yielding[c] = struct{}{}
	}
}

// yield starts a handover: the claim stops sending announcements, but keeps replying to requests
// until the new owner takes over or deadline passes. The deadline is extended after a split brain.
// The handover ends immediately if the new owner's announcement arrived before the gossip.
func (c *claim) yield(now, deadline time.Time) {
	c.handoverDeadline = deadline
	c.successorProbeAt = time.Time{}
	c.probedSuccessor = false

	// A claim that was probing before a change of MAC has not announced the new MAC, so it keeps
	// the MAC that clients have cached.
	former := c.formerMAC.Load()
	switch {
	case former == nil:
	case *former == c.link.mac:
		c.ownerMAC.Store(nil)
	default:
		c.ownerMAC.Store(former)
	}
	c.step(now, lost)

	// An announcement that predates this node's last one may have come from the previous owner.
	lastSeen := c.splitBrain.lastSeen
	successorJustAnnounced := lastSeen.After(later(c.takenAt, c.announcedAt)) && now.Sub(lastSeen) < handoverTimeout
	hadSplitBrain := lastSeen.Sub(c.takenAt) > gossipDelay
	switch {
	case successorJustAnnounced && !c.probedAsOwner:
		c.step(now, successorSeen)
	case hadSplitBrain:
		// The successor may have given the IP up, and then takes it after its next probes. If it
		// has not, it replies to a probe from this node.
		c.handoverDeadline = deadline.Add(reprobeInterval)
		c.successorProbeAt = now
	}
	if c.probedAsOwner {
		// The successor may have had the address all along, and then announces nothing.
		c.successorProbeAt = now.Add(minNodeReprobeDelay)
	}
}

// continueHandovers advances all handovers on the interface. It returns the claims whose new owner
// has taken over or whose deadline has passed, and when to call it again, or zero if no handover is
// left.
func (l *link) continueHandovers(now time.Time) (ended []*claim, wake time.Time) {
	for c := range l.yielding {
		continues := c.continueHandover(now)
		if continues {
			wake = earliest(wake, earliest(c.handoverDeadline, c.successorProbeAt))
			continue
		}
		delete(l.yielding, c)
		ended = append(ended, c)
	}
	return ended, wake
}

// continueHandover advances a handover, and reports whether this node must keep responding for the
// IP. It probes for the new owner if a probe is due, because the new owner's announcements may have
// been lost.
func (c *claim) continueHandover(now time.Time) (continues bool) {
	if !c.in(yielding) {
		return false
	}
	overdue := !now.Before(c.handoverDeadline)
	switch {
	case overdue && c.want.Successor == plan.Pending:
		// The successor's gossiped digest shows that it has not taken over, so no other node would
		// respond.
		c.handoverDeadline = now.Add(successorProbeInterval)
		c.successorProbeAt = now
	case c.successorProbeAt.IsZero() && c.want.Successor == plan.TakenOver:
		// The successor's digest shows that it has taken over, but its announcement has not
		// arrived.
		c.successorProbeAt = now.Add(gossipDelay)
	}

	continues = now.Before(c.handoverDeadline)
	probeIsDue := !c.successorProbeAt.IsZero() && !now.Before(c.successorProbeAt)
	if continues && probeIsDue {
		c.successorProbeAt = now.Add(successorProbeInterval)
		c.probedSuccessor = true
		c.link.sendUnscheduled(now, c, probe)
	}
	return continues
}
