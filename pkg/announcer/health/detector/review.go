package detector

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"
)

const (
	// watchersPerMachine is how many active announcers ping each host in every round. An announcer
	// also covers for watchers that are down, and watches up to maxWatched hosts in total.
	watchersPerMachine = 3
	maxWatched         = 8

	// maxRetries is how many non-replying hosts are pinged again in one review.
	maxRetries = 8

	// Gossip must confirm a death or an exit within confirmTimeoutFactor times
	// Settings.GossipTimeout. After that the finding is considered wrong.
	confirmTimeoutFactor = 10
)

// review does the periodic maintenance of host records. It ends holds according to limits, which is
// keyed by Node name, discards findings that gossip has not confirmed, pings silent hosts again,
// and chooses the hosts to watch.
func (s *step) review(limits map[string]HoldLimit) {
	for _, msg := range s.self.pendingReleases {
		s.sendAll(msg, false)
	}
	s.self.pendingReleases = nil
	var silent []*member
	for _, m := range s.members {
		mach := m.machine
		if mach == nil {
			continue
		}
		limit, exists := limits[m.name]
		if !exists {
			limit.Refused = nodeDeleted
		}
		s.reviewHold(m, limit)
		forgotten := s.moveMachine(m, reviewed)
		switch {
		case forgotten:
			s.Changed = true
		case mach.misses.silent() && !mach.finished():
			silent = append(silent, m)
		}
	}
	s.reviews++
	for _, m := range roundRobin(silent, maxRetries, s.reviews) {
		m.machine.probeDue = true
	}
	s.chooseWatched()
	s.syncAllMachines()
}

// reviewHold stores the limit on how long m may keep its IPs without an announcer, and ends m's
// hold if the limit forbids it or has expired.
func (s *step) reviewHold(m *member, limit HoldLimit) {
	mach := m.machine
	wasHeld := s.holds(mach)
	wasAllowed := mach.holdAllowed()
	mach.limit = limit
	moved := s.moveHold(m, reviewed)
	if moved && mach.hold == Released {
		s.reportRelease(mach, wasHeld)
	}
	if mach.hold == Away {
		mach.probeDue = true // every member pings a held host, not only its watchers
	}
	presenceMayChange := mach.hold != Attended && mach.holdAllowed() != wasAllowed
	if moved || presenceMayChange {
		s.Changed = true
	}
}

// overdue reports whether gossip should by now have confirmed a death or exit that was detected at
// the given time.
func (s *step) overdue(found time.Time) bool {
	return s.now.Sub(found) > confirmTimeoutFactor*s.settings.GossipTimeout
}

// reportRelease handles the end of a host's hold, and logs a failover if wasHeld is true. If this
// node watches the host, it notifies all members so that they agree: a wrong release only moves an
// IP, but disagreement gives it two owners.
func (s *step) reportRelease(mach *machine, wasHeld bool) {
	if mach.watched {
		s.sendAll(mach.releaseMessage(mach.reason), false)
	}
	if wasHeld {
		s.noteFailover(mach, mach.reason)
	}
	s.Changed = true
}

// chooseWatched selects the hosts to ping in every round: this node's successors on a ring of
// hashed names. That keeps the packets per node constant as the cluster grows, and prevents a rack
// with consecutive names from watching only itself.
func (s *step) chooseWatched() {
	type place struct {
		*machine
		distance uint32 // clockwise from this node; the subtraction wraps around
	}
	var ring []place
	own := crc32.ChecksumIEEE([]byte(s.settings.Name))
	for mach := range s.machines() {
		mach.watched = false
		mach.nearby = false
		if !mach.finished() && !mach.noEcho() {
			ring = append(ring, place{mach, crc32.ChecksumIEEE([]byte(mach.contact.Name)) - own})
		}
	}
	slices.SortStableFunc(ring, func(a, b place) int { return cmp.Compare(a.distance, b.distance) })

	// The first hosts on the ring are the sample for pollNearby.
	s.nearby = nil
	for _, mach := range ring[:min(len(ring), maxExtraProbes)] {
		mach.nearby = true
		s.nearby = append(s.nearby, mach.machine)
	}

	// An announcer that is down pings no hosts, so this node also watches the hosts that follow it.
	active := 0
	for _, mach := range ring[:min(len(ring), maxWatched)] {
		if active == watchersPerMachine {
			break
		}
		if !mach.away() {
			active++
		}
		mach.watched = true
		s.Watched = append(s.Watched, Watched{mach.contact, mach.meta.instanceID, mach.away()})
	}
}
