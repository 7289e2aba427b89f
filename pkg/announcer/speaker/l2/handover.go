package l2

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// In a handover, the former owner of an IP keeps responding until it receives a frame from the new
// owner, its successor. That way no client's request is lost. README.md explains the design.

const (
	// handOverTimeout is how long a former owner keeps responding without a frame from its
	// successor, unless the successor is plan.Pending. The successor announces its IPs one after
	// the other, so each IP that moves at the same time adds handOverPerClaim.
	handOverTimeout  = 2 * time.Second
	handOverPerClaim = time.Second / framesPerSecond

	// successorProbeInterval is the time between a former owner's probes for its successor.
	successorProbeInterval = time.Second
)

// updateYielding stores a new desired state in which another node owns the IP, and publishes it to
// the readers. It does not change the phase.
func (c *claim) updateYielding(to plan.Announcement) {
	if c.in(announcing) {
		c.yieldedInDoubt = c.want.Action.ProbesFirst()
	}
	c.want = to
	c.yieldingWant.Store(&to)
}

// yield starts the handover of claims whose IPs another node owns now. Their common deadline grows
// with their number.
func (l *link) yield(now time.Time, claims []*claim) {
	deadline := now.Add(handOverTimeout + time.Duration(len(claims))*handOverPerClaim)
	for _, c := range claims {
		c.yield(now, deadline)
		l.yielding[c] = struct{}{}
	}
}

// yield starts a handover: the claim stops sending announcements, but keeps replying to requests
// until the new owner takes over or deadline passes. The deadline is extended after a split brain.
// The handover ends immediately if the new owner's announcement arrived before the gossip.
func (c *claim) yield(now, deadline time.Time) {
	c.handOverDeadline = deadline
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
	heard := c.splitBrain.lastHeard
	successorJustAnnounced := heard.After(later(c.takenAt, c.announcedAt)) && now.Sub(heard) < handOverTimeout
	hadSplitBrain := heard.Sub(c.takenAt) > gossipDelay
	switch {
	case successorJustAnnounced && !c.yieldedInDoubt:
		c.step(now, successorHeard)
	case hadSplitBrain:
		// The successor may have given the IP up, and then takes it after its next probes. If it
		// has not, it replies to a probe from this node.
		c.handOverDeadline = deadline.Add(reprobeInterval)
		c.successorProbeAt = now
	}
	if c.yieldedInDoubt {
		// The successor may have had the address all along, and then announces nothing.
		c.successorProbeAt = now.Add(minNodeReprobeDelay)
	}
}

// continueHandOvers advances all handovers on the interface. It returns the claims whose new owner
// has taken over or whose deadline has passed, and when to call it again, or zero if no handover is
// left.
func (l *link) continueHandOvers(now time.Time) (ended []*claim, wake time.Time) {
	for c := range l.yielding {
		goesOn := c.continueHandOver(now)
		if goesOn {
			wake = earliest(wake, earliest(c.handOverDeadline, c.successorProbeAt))
			continue
		}
		delete(l.yielding, c)
		ended = append(ended, c)
	}
	return ended, wake
}

// continueHandOver advances a handover, and reports whether this node must keep responding for the
// IP. It probes for the new owner if a probe is due, because the new owner's announcements may have
// been lost.
func (c *claim) continueHandOver(now time.Time) (goesOn bool) {
	if !c.in(yielding) {
		return false
	}
	overdue := !now.Before(c.handOverDeadline)
	switch {
	case overdue && c.want.Successor == plan.Pending:
		// The successor's gossiped digest shows that it has not taken over, so no other node would
		// respond.
		c.handOverDeadline = now.Add(successorProbeInterval)
		c.successorProbeAt = now
	case c.successorProbeAt.IsZero() && c.want.Successor == plan.TakenOver:
		// The successor's digest shows that it has taken over, but its announcement has not
		// arrived.
		c.successorProbeAt = now.Add(gossipDelay)
	}

	goesOn = now.Before(c.handOverDeadline)
	probeIsDue := !c.successorProbeAt.IsZero() && !now.Before(c.successorProbeAt)
	if goesOn && probeIsDue {
		c.successorProbeAt = now.Add(successorProbeInterval)
		c.probedSuccessor = true
		c.link.sendUnscheduled(now, c, probe)
	}
	return goesOn
}
