package l2

import (
	"maps"
	"time"
)

const (
	// handoverGrace is how long before or after a change of owner another member may respond for an
	// address without counting as a conflict.
	handoverGrace = 5 * time.Second

	// defendInterval is the minimum time between two announcements that defend an address (RFC
	// 5227, 2.4c).
	defendInterval = 10 * time.Second

	// maxContenders bounds the memory that forged frames can take for one address.
	maxContenders = 16
)

// contenders are the other hosts that were seen to use the address of one claim.
type contenders map[mac]*contender

// contender is another host that was seen to use a claim's address.
type contender struct {
	firstSeen time.Time
	lastSeen  time.Time

	// conflictSince is when the host became a conflict. It is zero for a member that was seen only
	// within handoverGrace.
	conflictSince time.Time

	node  string // the name of the host's Node; empty for a foreign host
	cause ConflictCause
}

// record records that another host uses an IP that this node took at takenAt. It reports whether
// that is a conflict, and whether the conflict is new or has a new cause. A member is not a
// conflict within handoverGrace.
func (c contenders) record(now time.Time, by remoteHost, cause ConflictCause, takenAt time.Time) (conflict, isNew bool) {
	isMember := by.node != ""
	v := c[by.mac]
	if v == nil {
		if len(c) == maxContenders {
			return !isMember, false
		}
		v = &contender{firstSeen: now}
		c[by.mac] = v
	}
	v.lastSeen = now
	v.node = by.node
	causeChanged := v.cause != cause
	v.cause = cause

	mayBeHandover := now.Before(v.firstSeen.Add(handoverGrace)) || now.Before(takenAt.Add(handoverGrace))
	if isMember && mayBeHandover {
		return false, false
	}
	isNew = v.conflictSince.IsZero()
	if isNew {
		v.conflictSince = now
	}
	return true, isNew || causeChanged
}

// causeOf classifies the sender of a conflicting frame: a foreign host, or a node's kernel,
// announcer or other program. A kernel only responds to requests, while programs also send
// announcements.
func (c *claim) causeOf(by remoteHost, seen sighting) ConflictCause {
	known := c.contenders[by.mac]
	switch {
	case by.node == "":
		return ForeignHost
	case seen.announced && !seen.relayed && c.unclaimedBy(by.node):
		return OtherProgram
	case seen.announced:
		return MemberAnnounces
	case known != nil && known.announces():
		return known.cause
	}
	return KernelAnswers
}

// announces reports whether the contender is a node that has sent an announcement.
func (v *contender) announces() bool { return v.cause == MemberAnnounces || v.cause == OtherProgram }

// expire removes the hosts that have not been seen for timeout. It returns the MACs of the removed
// hosts that counted as conflicts.
func (c contenders) expire(now time.Time, timeout time.Duration) []mac {
	var ended []mac
	maps.DeleteFunc(c, func(by mac, v *contender) bool {
		gone := now.Sub(v.lastSeen) >= timeout
		if gone && !v.conflictSince.IsZero() {
			ended = append(ended, by)
		}
		return gone
	})
	return ended
}

// earliest returns the oldest time at which any of the hosts was last seen, or zero if c is empty.
func (c contenders) earliest() time.Time {
	var out time.Time
	for _, v := range c {
		if out.IsZero() || v.lastSeen.Before(out) {
			out = v.lastSeen
		}
	}
	return out
}
