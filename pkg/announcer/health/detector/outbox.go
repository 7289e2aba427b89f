package detector

import (
	"slices"
	"time"
)

const (
	// A death notice is repeated because packets may be lost. It is also sent over TCP, less often,
	// because a process may receive no UDP at all and stay a member through TCP.
	deathNoticeInterval    = 100 * time.Millisecond
	reliableNoticeInterval = time.Second

	// deathNoticePeriod is how long a notice is repeated after the process was last rejected.
	deathNoticePeriod = 10 * time.Second

	// maxDirectMembers is the largest number of members to which every change is also sent
	// directly. Larger clusters rely on gossip, which is slower.
	maxDirectMembers = 100

	// maxLinksRequests limits the interface lists requested in one sweep.
	maxLinksRequests = 32
)

// A deathNotice notifies a process that it was declared dead, so that it raises its incarnation and
// starts a hold-down (settling).
type deathNotice struct {
	to           Contact
	message      message
	queued       time.Time // when the deathNoticePeriod began
	sent         time.Time // when the notice was last sent; zero: not yet
	sentReliably time.Time // when it was last sent over TCP too
	byWatcher    bool      // this node has reported the host's death to all members
}

// queueDeathNotice starts or extends the period in which m is repeatedly notified that it was
// declared dead. dead identifies the process and incarnation concerned.
func (s *step) queueDeathNotice(m *member, to Contact, dead metadata) {
	if m.deathNotice == nil {
		m.deathNotice = &deathNotice{}
	}
	m.deathNotice.to = to
	m.deathNotice.queued = s.now
	m.deathNotice.message = message{kind: kindDeathNotice, instanceID: dead.instanceID, incarnation: dead.incarnation}
	s.Flush = true
}

// send adds a direct message to the effects. If reliable is true, it is sent over TCP as well as
// UDP.
func (s *step) send(to Contact, msg message, reliable bool) {
	s.Send = append(s.Send, Message{to, msg.encode(), reliable})
}

// sendAll queues msg for every live member. If reliable is true, it is sent over TCP as well as
// UDP.
func (s *step) sendAll(msg message, reliable bool) {
	b := msg.encode()
	for _, m := range s.members {
		if m.live() {
			s.Send = append(s.Send, Message{m.contact(), b, reliable})
		}
	}
}

// sendMetadata sends this announcer's metadata to every live member.
func (s *step) sendMetadata(reliable bool) {
	s.sendAll(message{kind: kindMetadata, name: s.settings.Name, meta: s.self.metadata}, reliable)
}

// tick does the periodic work: it sends pending messages, expires suspicions, and reports changes
// in this node's isolation.
func (s *step) tick() {
	s.flush()
	s.expireSuspicions()
	s.reportIsolationChange()
}

// flush sends all pending direct messages: this announcer's changes, requested interface lists, and
// notices to members that were considered absent or dead.
func (s *step) flush() {
	s.sendChanges()
	for _, m := range s.members {
		if m.wantsLinks {
			m.wantsLinks = false
			s.send(m.contact(), message{kind: kindLinks, links: s.self.links}, false)
		}
		if m.wasMissed {
			m.wasMissed = false
			s.send(m.contact(), message{kind: kindMissed}, true)
		}
		if m.deathNotice != nil {
			s.sendDeathNotice(m)
		}
	}
}

// sendChanges sends this announcer's changed interfaces and metadata directly to the members, which
// is faster than gossip. A planned departure or an interface going down must not be lost, so these
// changes also use TCP. Large clusters send less.
func (s *step) sendChanges() {
	current := s.self.metadata
	last := s.self.lastSent
	if current == last {
		return
	}
	s.self.lastSent = current
	if current.linksSeq != last.linksSeq {
		// In a large cluster, a member that misses the packet requests the list. The list also
		// changes when hellos go unanswered, so a connection to each member would make an overload
		// worse.
		reliable := last.linksSeq > 0 && s.Staying() <= maxDirectMembers && !s.settings.LargeCluster
		s.sendAll(message{kind: kindLinks, links: s.self.links}, reliable)
	}
	departs := current.draining != last.draining || current.restarting != last.restarting
	if departs || s.Staying() <= maxDirectMembers {
		s.sendMetadata(departs)
	}
}

// sendDeathNotice sends m's queued death notice if a repeat is due, and discards it once
// deathNoticePeriod has passed.
func (s *step) sendDeathNotice(m *member) {
	n := m.deathNotice

	// In a large cluster the notice must stay queued until the slower gossip drops the member. If
	// all members sent it meanwhile, a dead rack would cost each of them hundreds of packets a
	// second.
	awaitsGossip := s.settings.LargeCluster && s.noPacketSinceDeath(m)
	if awaitsGossip {
		n.queued = s.now
	}
	switch {
	case s.now.Sub(n.queued) > deathNoticePeriod:
		m.deathNotice = nil
	case awaitsGossip && !n.byWatcher: // wait for a packet from the member
	case s.now.Sub(n.sent) >= deathNoticeInterval:
		reliable := s.now.Sub(n.sentReliably) >= reliableNoticeInterval
		n.sent = s.now
		if reliable {
			n.sentReliably = s.now
		}
		s.send(n.to, n.message, reliable)
	}
}

// noPacketSinceDeath reports whether gossip still lists m as live, although its host was declared
// Dead and no packet has arrived from it since.
func (d *Detector) noPacketSinceDeath(m *member) bool {
	host := m.host
	if !m.live() || host == nil || host.state != Dead {
		return false
	}
	return !d.connectivity.lastPacketFrom[m.address.Addr()].After(host.diedAt)
}

// sweep requests the interface lists that are missing or outdated. It also discards expired lists
// of nodes that are not live, and empty member records.
func (s *step) sweep() {
	var outdated []*member
	for _, m := range s.members {
		if !m.live() && s.now.Sub(m.links.receivedAt) > linksRetention {
			s.dropLinks(m)
		}
		links, current := m.currentLinks()
		hasPublished := m.staying() && m.meta.linksSeq > 0
		hasArrived := current && links.seq >= m.meta.linksSeq
		if hasPublished && !hasArrived {
			outdated = append(outdated, m)
		}
	}
	s.sweeps++
	for _, m := range roundRobin(outdated, maxLinksRequests, s.sweeps) {
		s.send(m.contact(), message{kind: kindLinksRequest, name: s.settings.Name}, false)
	}
	s.members = slices.DeleteFunc(s.members, func(m *member) bool {
		return m.process == Unknown && m.host == nil && m.links.encoded == nil
	})
}
