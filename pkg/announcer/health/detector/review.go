package detector

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"
)

const (
	// watchersPerHost is how many active announcers ping each host in every round. An announcer
	// also covers for watchers that are down, and watches up to maxWatched hosts in total.
	watchersPerHost = 3
	maxWatched      = 8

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
		host := m.host
		if host == nil {
			continue
		}
		limit, exists := limits[m.name]
		if !exists {
			limit.Refused = nodeDeleted
		}
		s.reviewHold(m, limit)
		forgotten := s.moveHost(m, reviewed)
		switch {
		case forgotten:
			s.Changed = true
		case host.misses.silent() && !host.finished():
			silent = append(silent, m)
		}
	}
	s.reviews++
	for _, m := range roundRobin(silent, maxRetries, s.reviews) {
		m.host.probeDue = true
	}
	s.chooseWatched()
	s.syncAllHosts()
}

// reviewHold stores the limit on how long m may keep its IPs without an announcer, and ends m's
// hold if the limit forbids it or has expired.
func (s *step) reviewHold(m *member, limit HoldLimit) {
	host := m.host
	wasHeld := s.mayHold(host)
	wasAllowed := host.holdAllowed()
	host.limit = limit
	moved := s.moveHold(m, reviewed)
	if moved && host.hold == Released {
		s.reportRelease(host, wasHeld)
	}
	if host.hold == Away {
		host.probeDue = true // every member pings a held host, not only its watchers
	}
	presenceMayChange := host.hold != Attended && host.holdAllowed() != wasAllowed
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
func (s *step) reportRelease(host *hostRecord, wasHeld bool) {
	if host.watched {
		s.sendAll(host.releaseMessage(host.reason), false)
	}
	if wasHeld {
		s.noteFailover(host, host.reason)
	}
	s.Changed = true
}

// chooseWatched selects the hosts to ping in every round: this node's successors on a ring of
// hashed names. That keeps the packets per node constant as the cluster grows, and prevents a rack
// with consecutive names from watching only itself.
func (s *step) chooseWatched() {
	type place struct {
		*hostRecord
		distance uint32 // clockwise from this node; the subtraction wraps around
	}
	var ring []place
	own := crc32.ChecksumIEEE([]byte(s.settings.Name))
	for host := range s.hosts() {
		host.watched = false
		host.nearby = false
		if !host.finished() && !host.noEcho() {
			ring = append(ring, place{host, crc32.ChecksumIEEE([]byte(host.contact.Name)) - own})
		}
	}
	slices.SortStableFunc(ring, func(a, b place) int { return cmp.Compare(a.distance, b.distance) })

	// The first hosts on the ring are the sample for pollNearby.
	s.nearby = nil
	for _, host := range ring[:min(len(ring), maxExtraProbes)] {
		host.nearby = true
		s.nearby = append(s.nearby, host.hostRecord)
	}

	// An announcer that is down pings no hosts, so this node also watches the hosts that follow it.
	active := 0
	for _, host := range ring[:min(len(ring), maxWatched)] {
		if active == watchersPerHost {
			break
		}
		if !host.away() {
			active++
		}
		host.watched = true
		s.Watched = append(s.Watched, Watched{host.contact, host.meta.instanceID, host.away()})
	}
}
