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
		if m.machine != nil {
			s.countReply(m, slices.Contains(replies, m.machine.address))
		}
	}
	s.noteEchoLoss()
	s.reportIsolationChange()
	extraProbes := 0
	for _, m := range s.members {
		mach := m.machine
		if mach == nil || mach.finished() {
			continue
		}
		if mach.verified() && mach.misses.suspect() {
			s.judge(m)
		}
		if !mach.probeAt.IsZero() && s.now.After(mach.probeAt) {
			mach.probeDue = true
			mach.probeAt = time.Time{}
		}
		s.Urgent = s.Urgent || mach.probeDue || mach.misses.undecided()

		// Watched and undecided hosts are always pinged. The others share a budget.
		switch {
		case mach.watched || mach.misses.undecided():
			s.sendEcho(mach)
		case mach.probeDue && extraProbes < maxExtraProbes:
			s.sendEcho(mach)
			extraProbes++
		}
	}
	s.borrowHolds()
}

// sendEcho adds a ping to the effects, and records that the host's reply is pending.
func (s *step) sendEcho(mach *machine) {
	mach.probeDue = false
	mach.misses.sent()
	s.Echo = append(s.Echo, mach.address)
}

// countReply updates the miss count and state of m's host after a round. reply is true if a ping
// reply arrived from the host.
func (s *step) countReply(m *member, reply bool) {
	mach := m.machine
	wasVerified := mach.verified()
	hadNoEcho := mach.noEcho()
	switch {
	case reply && mach.state == Unreachable:
		// The member is back once its announcer is, or once another member vouches for it.
		s.Ping = append(s.Ping, mach.contact)
	case reply && mach.state == Silent:
		s.pollNearby() // other silent hosts may be back too
	}
	if reply {
		mach.awaitedByPoll = false
	}
	if mach.state == RateLimited {
		again := mach.rateTest.count(reply)
		mach.probeDue = mach.probeDue || again
	}
	if reply {
		accepted := s.moveMachine(m, replied)
		if accepted {
			mach.vouchedAt = s.now
			mach.rateTest = rateLimitTest{}
			mach.misses.replied()
		}
	}
	mach.misses.expire()
	mach.misses.excused = s.excusedMisses(mach.meta)

	// Fall back to the gossip address if the member's preferred ping address never replies.
	neverReplied := mach.state == Unverified && mach.misses.silent()
	if neverReplied && mach.address == mach.meta.echoAddress {
		mach.failedAddress = mach.address
		s.chooseEchoAddress(m)
	}
	presenceMayChange := mach.hold != Attended && mach.verified() != wasVerified
	if mach.noEcho() != hadNoEcho || presenceMayChange {
		s.Changed = true
	}
}

// noEcho reports whether the host fails to answer pings for a harmless reason: it never has
// answered, or a firewall drops or rate-limits them.
func (mach *machine) noEcho() bool {
	silenceProvesNothing := mach.state == Unverified || mach.state == Filtered || mach.state == RateLimited
	return silenceProvesNothing && mach.misses.silent()
}
