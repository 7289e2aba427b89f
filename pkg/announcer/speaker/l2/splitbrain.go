package l2

import (
	"maps"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// In a split brain, two members announce the same IP. That happens if the gossip between them is
// interrupted while the LAN works. They receive each other's announcements, and one gives way, that
// is, gives the IP up. They cannot compare their views, so each waits for a different time. They
// give way in this order:
//
//  1. a stand-in, or a node that is missing members (see periodic_probe.go if both are);
//  2. a node that probes first but not periodically, as for the control plane's address: soonest
//     if it ranks second, next if it is isolated, and otherwise once the other node has continued
//     despite its announcement;
//  3. a node that sees enough members and ranks second.
//
// A node that is isolated and does not probe gives way immediately.
//
// The IP's home (assigned node) ranks first, and otherwise the hash decides. Both nodes may
// consider themselves the home, so a home that is second by the hash gives way last.
//
// Two nodes whose gossip works announce the same IP if one of them has missed a change in the API
// server. The node that had the IP first then gives way, because the other most likely has the
// newer data. If the other turns out to be cut off from the API server, the first takes the IP
// back.

const (
	// gossipDelay is how long another node may keep announcing an IP because its gossip is out of
	// date: it is about to hand the IP over, or has not discovered this node yet.
	gossipDelay = 500 * time.Millisecond

	// roundDuration is how long another node's round of announcements lasts after its first frame.
	roundDuration = 5 * time.Millisecond

	// splitBrainTimeout is the time without another member's announcement after which a split brain
	// is over. Both sides announce more often than that while it lasts.
	splitBrainTimeout = 2 * defendInterval
)

// splitBrain records when other members announced the address of a claim, and how this node
// reacted. Each time is zero until its event has happened.
type splitBrain struct {
	since      time.Time // the first announcement of a member in the latest split brain
	lastSeen   time.Time // the latest announcement of a member
	repeatedAt time.Time // when the round of repeatRound was sent, or is due
	defendedAt time.Time // when this node last defended the address in a conflict

	probePending bool // no rival has answered the last periodic probe yet
	rivalAnswers int  // periodic probes that a rival has answered since the claim was taken
}

// noteMemberAnnouncement records that another member, node, has announced the claim's IP, and
// reports whether this node must give the IP up. p is this node's rank against node. The rules are
// described at the top of this file.
func (c *claim) noteMemberAnnouncement(now time.Time, node string, p precedence) (givesWay bool) {
	split := &c.splitBrain
	if now.Sub(split.lastSeen) > splitBrainTimeout {
		split.since = now
	}
	split.lastSeen = now

	// Just after a takeover, the gossip may not have reached the former owner yet.
	ownedFor := now.Sub(c.takenAt)
	if !c.in(announcing) || ownedFor < gossipDelay {
		return false
	}

	// A stand-in, or a node that is missing members, gives way immediately. If the other node were
	// missing members too, it would have probed first and not announced.
	if c.standsIn() || c.want.Action.ProbesAlways() {
		return true
	}

	if c.want.Action.ProbesFirst() {
		switch {
		case p == behind:
			return true
		case c.want.Isolated && ownedFor > 2*gossipDelay:
			// Sooner than that, both nodes may have given way and come back, so the rank decides.
			return true
		}
		// The other node has received this node's announcement, and still continues.
		return c.announcedAt.After(split.since) && now.Sub(c.announcedAt) >= gossipDelay
	}
	if c.want.Isolated {
		return true
	}

	// A member that gossips with this node, and takes an address that this node has long had, has
	// most likely read a change in the API server.
	lasted := now.Sub(split.since)
	hadAddressBefore := split.since.Sub(c.takenAt) > handoverTimeout
	dissenterPersists := slices.Contains(c.want.Dissenters, node) && lasted >= gossipDelay
	if dissenterPersists && hadAddressBefore {
		c.probeState.toDissenter = true
		return true
	}

	// This node's view of the members is reliable, so it leaves the other node time to give way
	// first.
	switch p {
	case behind:
		return lasted >= defendInterval
	case aheadAsHome:
		return lasted >= 3*defendInterval
	default:
		return false
	}
}

// giveWay gives the IP up after a lost split brain, and starts probing. The claim then leaves the
// IP to any host that replies. It takes the IP back if none does, because both sides may have given
// it up.
func (c *claim) giveWay(now time.Time) {
	c.probeState.gaveWay = true
	c.probeState.gaveWayAt = now
	c.startProbes(now)
}

// endSplitBrain clears the claim's record of a split brain, including conflicts with announcing
// nodes. It is called when a member has rejoined the gossip, so that the election decides again. A
// split brain that persists is detected again within seconds.
func (c *claim) endSplitBrain() {
	c.probeState.gaveWay = false
	c.splitBrain.repeatedAt = time.Time{}
	maps.DeleteFunc(c.contenders, func(_ mac, v *contender) bool { return v.announces() })
}

// announceAfterMember schedules another announcement of the IP, because an announcement from node
// may have redirected clients.
func (c *claim) announceAfterMember(now time.Time, node string) {
	if !c.in(announcing) {
		return
	}
	departed := slices.Contains(c.want.Departed, node)
	roundsLeft := c.next <= c.sequence.lastRound()
	if roundsLeft && !departed {
		return // those rounds will bring the clients back
	}

	// The other node may be a former owner, so wait until its handover has ended.
	delay := handoverTimeout
	switch {
	case departed:
		delay = roundDuration // a former member takes no part in handovers
	case c.want.Action.ProbesFirst():
		delay /= 2 // the gossip may never reach the other node
	}

	// Two owners react to each other at most once per defendInterval.
	c.repeatRound(now, delay, defendInterval)
}

// repeatRound schedules one more round of announcements (gratuitous ARP or NDP) after delay, and at
// least interval after the previous repetition. It does nothing if a round is due sooner.
func (c *claim) repeatRound(now time.Time, delay, interval time.Duration) {
	due := later(now.Add(delay), c.splitBrain.repeatedAt.Add(interval))
	roundsLeft := c.next <= c.sequence.lastRound()
	if roundsLeft && c.queueEntry.due.Before(due) {
		return
	}
	c.splitBrain.repeatedAt = due
	c.next = min(c.next, c.sequence.lastRound())
	c.schedule(due)
}

// scheduleConflictProbe schedules a probe for the end of handoverGrace, to check whether a member
// that has just responded for the IP still does. The next periodic probe would confirm the conflict
// only a minute later.
func (c *claim) scheduleConflictProbe(now time.Time) {
	if c.refreshing() && c.refreshInterval() > handoverGrace {
		c.next = c.sequence.check()
		c.schedule(now.Add(handoverGrace))
	}
}

// precedence is this node's rank against another node that announces the same IP.
type precedence uint8

const (
	behind      precedence = iota // the other node is the home, or the hash prefers it
	aheadAsHome                   // this node is the home, but the hash prefers the other one
	aheadByHash                   // the hash prefers this node, and the other one is not the home
)

// precedence returns this node's rank against node in a split brain over c's IP. The IP's home
// (assigned node) ranks first, and otherwise the election's hash decides.
func (s *Speaker) precedence(c *claim, node string) precedence {
	hashWinner, _ := election.Owner([]string{s.self, node}, c.address)
	switch {
	case c.want.Home == node:
		return behind
	case hashWinner == s.self:
		return aheadByHash
	case c.want.Home != "" && c.want.Home == s.self:
		return aheadAsHome
	}
	return behind
}
