package liveness

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// checksAtMost is how many machines get a first request in one round. Their replies
	// must fit into the socket.
	checksAtMost = 64

	// rateLimitMemory: a firewall that drops requests twice within this time limits their
	// rate. The replies that it lets through are ignored for as long.
	rateLimitMemory = time.Minute
)

// round counts the replies to the last round of echo requests, judges the machines, and
// plans the next round.
func (s *step) round(replies []netip.Addr) {
	for c := range s.machines() {
		s.countReply(c, slices.Contains(replies, c.address))
	}
	s.watchEchoLoss()
	checks := 0
	for _, m := range s.members {
		c := m.machine
		if c == nil || c.over() {
			continue
		}
		if c.verified() && c.misses.suspect() {
			s.judge(m)
		}
		if !c.checkAt.IsZero() && s.now.After(c.checkAt) {
			c.check, c.checkAt = true, time.Time{}
		}
		s.Hurry = s.Hurry || c.check || c.misses.undecided()
		switch {
		case c.watched || c.misses.undecided():
			s.request(c)
		case c.check && checks < checksAtMost:
			s.request(c)
			checks++
		}
	}
}

func (s *step) request(c *machine) {
	c.check = false
	c.misses.sent()
	s.Echo = append(s.Echo, c.address)
}

func (s *step) countReply(c *machine, reply bool) {
	verified, mute := c.verified(), c.mute()
	if reply && !s.now.Before(c.ignoreUntil) {
		c.misses.replied()
		c.move(replied)
	}
	c.misses.expire()
	c.misses.excused = s.excusedMisses(c.said)
	if c.state == Unverified && c.misses.silent() && c.address == c.said.echoAddress {
		c.unreachable = c.address
		s.aim(c)
	}
	s.Changed = s.Changed || c.mute() != mute || c.hold != Attended && c.verified() != verified
}

// mute tells whether a machine answers no echo requests, and that proves nothing.
func (c *machine) mute() bool {
	return (c.state == Unverified || c.state == Filtered) && c.misses.silent()
}

// judge decides about a machine that used to reply and misses requests. It is dead if it
// is silent here, another member has missed it too, and its announcer answers no ping.
func (s *step) judge(m *member) {
	c := m.machine
	s.escalate(c)
	// A node that does not watch the machine began to count later, and may take a watcher's word.
	silent := c.state == Silent || !c.watched && s.now.Sub(c.reportedDead) < s.settings.Grace
	switch {
	case !silent:
	case s.hearing.from[c.peer.Address.Addr()].After(c.suspected):
		s.filter(c)
	case s.allWatch && s.mayAccuse() && s.now.Sub(c.reported) < s.settings.Grace:
		s.declareDead(m)
	case !c.away() || s.now.Sub(c.suspected) < s.settings.Grace+s.excusedSilence(c.said): // without a witness, wait as long as gossip would
	case s.mayAccuse():
		s.endHold(c, machineSilent)
	default:
		if !s.Isolated(s.now) {
			s.sendAll(c.released(machineSilent), false) // or they would count on this node to stand in
		}
		m.machine, m.silentSince = nil, c.suspected // others may still hold it, and will say so
		s.drop(c, machineSilent)
	}
}

// escalate follows the count of misses. At each new state it pings the machine's
// announcer, and a watcher alerts the other members.
func (s *step) escalate(c *machine) {
	worse := c.move(missedFew)
	if worse {
		c.suspected = s.now
	}
	if c.misses.silent() && c.move(missedMany) {
		worse = true
	}
	if !worse {
		return
	}
	s.Ping = append(s.Ping, c.peer)
	if c.watched && s.mayAccuse() {
		s.sendAll(c.message(kindSuspect), false)
	}
}

func (s *step) filter(c *machine) {
	c.move(announcerHeard)
	if s.mayAccuse() && s.now.Sub(c.filtered) < rateLimitMemory {
		c.ignoreUntil = s.now.Add(rateLimitMemory)
	}
	c.filtered, s.Changed = s.now, true
}

func (s *step) declareDead(m *member) {
	c := m.machine
	if c.away() {
		s.endHold(c, machineSilent)
	} else {
		s.drop(c, machineSilent)
		s.queueDeathNotice(m, c.peer, c.said)
	}
	c.move(witnessed)
	c.died, c.ended = s.now, machineSilent
	if c.watched {
		s.sendAll(c.message(kindDead), false)
	}
}
