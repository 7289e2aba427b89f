package detector

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// maxExtraProbes is how many unwatched hosts get a first ping in one round. Their replies must
	// fit in the socket buffer.
	maxExtraProbes = 64

	// A firewall that blocks pings twice within rateLimitPeriod is assumed to rate-limit them. The
	// host's replies are then ignored until it passes a rateLimitTest.
	rateLimitPeriod = time.Minute
)

// round processes the replies to the last round of pings, updates the state of each host, and adds
// the next round's pings to the effects.
func (s *step) round(replies []netip.Addr) {
	for _, m := range s.members {
		if m.host != nil {
			s.countReply(m, slices.Contains(replies, m.host.address))
		}
	}
	s.noteEchoLoss()
	s.reportIsolationChange()
	extraProbes := 0
	for _, m := range s.members {
		host := m.host
		if host == nil || host.finished() {
			continue
		}
		if host.verified() && host.misses.suspect() {
			s.evaluateHost(m)
		}
		if !host.probeAt.IsZero() && s.now.After(host.probeAt) {
			host.probeDue = true
			host.probeAt = time.Time{}
		}
		s.Urgent = s.Urgent || host.probeDue || host.misses.undecided()

		// Watched and undecided hosts are always pinged. The others share a budget.
		switch {
		case host.watched || host.misses.undecided():
			s.sendEcho(host)
		case host.probeDue && extraProbes < maxExtraProbes:
			s.sendEcho(host)
			extraProbes++
		}
	}
	s.borrowHolds()
}

// sendEcho adds a ping to the effects, and records that the host's reply is pending.
func (s *step) sendEcho(host *hostRecord) {
	host.probeDue = false
	host.misses.sent()
	s.Echo = append(s.Echo, host.address)
}

// countReply updates the miss count and state of m's host after a round. reply is true if a ping
// reply arrived from the host.
func (s *step) countReply(m *member, reply bool) {
	host := m.host
	wasVerified := host.verified()
	hadNoEcho := host.noEcho()
	switch {
	case reply && host.state == Unreachable:
		// The member is back once its announcer is, or once another member vouches for it.
		s.Ping = append(s.Ping, host.contact)
	case reply && host.state == Silent:
		s.pollNearby() // other silent hosts may be back too
	}
	if reply {
		host.awaitedByPoll = false
	}
	if host.state == RateLimited {
		again := host.rateTest.count(reply)
		host.probeDue = host.probeDue || again
	}
	if reply {
		accepted := s.moveHost(m, replied)
		if accepted {
			host.vouchedAt = s.now
			host.rateTest = rateLimitTest{}
			host.misses.replied()
		}
	}
	host.misses.expire()
	host.misses.excused = s.excusedMisses(host.meta)

	// Fall back to the gossip address if the member's preferred ping address never replies.
	neverReplied := host.state == Unverified && host.misses.silent()
	if neverReplied && host.address == host.meta.echoAddress {
		host.failedAddress = host.address
		s.chooseEchoAddress(m)
	}
	presenceMayChange := host.hold != Attended && host.verified() != wasVerified
	if host.noEcho() != hadNoEcho || presenceMayChange {
		s.Changed = true
	}
}

// noEcho reports whether the host fails to answer pings for a harmless reason: it never has
// answered, or a firewall drops or rate-limits them.
func (host *hostRecord) noEcho() bool {
	silenceProvesNothing := host.state == Unverified || host.state == Filtered || host.state == RateLimited
	return silenceProvesNothing && host.misses.silent()
}
