package detector

import (
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// This file tracks the other announcer processes through memberlist's events.
//
// An incarnation ends when its member is Lost. Every node that saw the loss rejects that
// incarnation, and sends death notices until the process raises its incarnation number. A process
// that was only stalled or cut off thereby finds out that its IPs have moved, and gets the same
// hold-down (settling) as after a crash.

var (
	errLeft = errors.New("it has left")
	errDied = errors.New("it was declared dead and has not raised its incarnation number")
)

// live reports whether m is Alive, or may still refute a report of its death.
func (m *member) live() bool { return m.process == Alive || m.suspected() }

// suspected reports whether m has been reported dead, but still has time to refute that.
func (m *member) suspected() bool {
	return m.process == Suspected || m.process == Pinged || m.process == Refuting
}

// staying reports whether m is live and has not sent a good-bye message.
func (m *member) staying() bool { return m.live() && !m.meta.leaving }

func (m *member) contact() Contact { return Contact{m.name, m.address} }

// logMember adds a log entry about a member to the effects.
func (s *step) logMember(kind LogKind, m *member) {
	s.Log = append(s.Log, LogEntry{Kind: kind, Contact: m.contact()})
}

// admit returns an error if an announcer may not become or stay a member: its data is malformed,
// the member list is full, it has left, or it was declared dead. In the last case admit also queues
// a death notice.
func (s *step) admit(e Offered) error {
	if e.Name == s.settings.Name {
		return nil // memberlist must see this, to refute it
	}
	if e.Name == "" || len(e.Name) > MaxName {
		return fmt.Errorf("name of %d bytes: %w", len(e.Name), ErrMalformed)
	}
	meta, err := decodeMetadata(e.Metadata)
	if err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	switch m := s.find(e.Name); {
	case m == nil && len(s.members) >= maxMembers && s.count((*member).live) >= maxMembers:
		return fmt.Errorf("more than %d members: %w", maxMembers, ErrMalformed)
	case m == nil: // a new member
	case m.process == Left && m.meta.instanceID == meta.instanceID:
		return errLeft // old gossip that another member still has
	case m.process == Lost && !m.meta.supersededBy(meta) && !s.mayHold(m.host):
		s.queueDeathNotice(m, e.Contact, m.meta)
		return errDied
	}
	return nil
}

// join handles an announcer that gossip reports alive: a new one, or one that is back.
func (s *step) join(e Joined) {
	meta, err := decodeMetadata(e.Metadata)
	s.Err = err
	if err != nil || e.Name == s.settings.Name {
		return
	}
	if s.find(e.Name) == nil {
		s.evictIfFull()
	}
	m := s.findOrAdd(e.Name)
	switch {
	case m == nil:
		return
	case m.live(): // the member has refuted the report of its death in time
		s.moveProcess(m, reportedAlive)
		s.update(Updated(e))
		return
	}
	knownInstance := m.process != Unknown && m.meta.instanceID == meta.instanceID
	kind := MemberJoined
	if knownInstance && m.process != Left {
		kind = MemberReturned
		s.Search = true
	}
	if knownInstance && m.process == Lost {
		s.noteReturn()
	}
	if knownInstance && m.process == Missed {
		s.noteMissedReturn(m)
		s.moveHost(m, missedReturned) // it gets no death notice, and would stay Absent
	}
	if meta.established && !knownInstance {
		s.self.preceded = true
	}
	s.markAlive(m, e.Contact, meta)
	m.deathNotice = nil
	s.lastJoin = s.now
	s.logMember(kind, m)
	s.syncHost(m)
}

// noteReturn records that this node and a member are in contact again after a separation. It
// increments View.Returns and triggers a reconcile pass.
func (s *step) noteReturn() {
	s.returns++
	s.Changed = true
}

// noteMissedReturn handles the return of a member that was considered absent but got no death
// notice. It queues a message that makes the member announce its IPs again, and starts a search for
// other missing members.
func (s *step) noteMissedReturn(m *member) {
	m.wasMissed = true
	m.returnedAt = s.now
	s.Flush = true
	s.noteReturn()

	// A partition may have healed, so other members may be back too.
	s.Search = true
	s.pollNearby()
}

// markAlive moves m to Alive and resets its record, for a new or returning process.
func (s *step) markAlive(m *member, contact Contact, meta metadata) {
	s.moveProcess(m, reportedAlive)
	m.since = s.now
	m.address = contact.Address
	m.meta = meta
	m.lastAnswered = time.Time{}
	m.silentSince = time.Time{}
	s.Changed = true
}

// update applies a live member's gossiped address and metadata.
func (s *step) update(e Updated) {
	meta, err := decodeMetadata(e.Metadata)
	s.Err = err
	if err != nil {
		return
	}
	m := s.find(e.Name)
	if m == nil || !m.live() {
		return
	}
	m.address = e.Address
	if meta.instanceID != m.meta.instanceID {
		// The announcer restarted before its absence was detected, or this process stalled.
		s.markAlive(m, e.Contact, meta)
		if !meta.passive {
			s.noteReturn() // it may have elected owners without this node
		}
	}
	s.mergeMetadata(m, meta)
}

// mergeMetadata stores meta if it comes from m's current process and has a higher sequence number.
// Arrival order is meaningless, because gossip and direct messages overtake each other. m may be
// nil.
func (s *step) mergeMetadata(m *member, meta metadata) {
	switch {
	case m == nil || meta.instanceID != m.meta.instanceID:
		return
	case !m.live():
		if meta.leaving { // the report of the death has overtaken the good-bye
			left := s.moveProcess(m, goodByeArrived)
			s.Changed = s.Changed || left
		}
	case meta.seq > m.meta.seq:
		isGoodBye := meta.leaving && !m.meta.leaving
		if m.process == Alive && isGoodBye {
			m.since = s.now
		}
		s.Changed = s.Changed || m.meta.significant() != meta.significant()
		m.meta = meta
	}
	s.syncHost(m)
}

// handleReportedDead handles memberlist's report that a member is dead, by removing the member now
// or after a grace period.
//
// memberlist accepts any death report at once, even an outdated one from a node that was itself cut
// off. A running announcer quickly refutes it, so a member that has just sent a packet gets time to
// do so. A member whose host looks healthy gets time to answer a gossip ping.
func (s *step) handleReportedDead(name string) {
	m := s.find(name)
	if m == nil || !m.live() {
		return
	}
	doubted := s.moveProcess(m, reportedDead)
	if !doubted {
		s.depart(m)
		return
	}
	m.since = s.now
	m.graceEnd = s.provenAliveUntil(m)
	s.logMember(MemberSuspected, m)
	if m.process == Pinged {
		if answerBy := s.now.Add(s.settings.Grace / 4); answerBy.After(m.graceEnd) {
			m.graceEnd = answerBy
		}
		s.Ping = append(s.Ping, m.contact())
	}
}

// provenAliveUntil returns the time until which m's last packet counts as proof that m is alive.
func (d *Detector) provenAliveUntil(m *member) time.Time {
	return d.connectivity.lastPacketFrom[m.address.Addr()].Add(d.settings.Grace + d.bondGrace(m.meta))
}

// recentPacket reports whether m has sent a packet recently enough to contradict a report of its
// death. It is false if m is leaving.
func (s *step) recentPacket(m *member) bool {
	return !m.meta.leaving && s.now.Before(s.provenAliveUntil(m))
}

// hostLooksHealthy reports whether nothing but gossip suggests that m is dead: it has sent no
// good-bye, no process exit was detected, and its host answers pings.
func (s *step) hostLooksHealthy(m *member) bool {
	if m.meta.leaving || m.host == nil {
		return false
	}
	return m.host.state == Replying && m.host.hold == Attended
}

// notePingAnswer handles the reply to a gossip ping. If the member was reported dead, the reply
// shows that it is reachable, so it gets more time to refute the report.
func (s *step) notePingAnswer(name string) {
	if m := s.find(name); m != nil {
		s.moveProcess(m, pingAnswered)
	}
}

// expireSuspicions marks suspected members as departed once their time to refute has run out. Until
// then it repeats the gossip ping to members that are Pinged or have a bond.
func (s *step) expireSuspicions() {
	for _, m := range s.members {
		switch {
		case !m.suspected():
		case s.graceOver(m):
			s.depart(m)
		case m.meta.bondDelay > 0 || m.process == Pinged:
			s.Ping = append(s.Ping, m.contact())
		}
	}
}

// depart removes a live member from the membership: it moves m to Left, Lost or Missed, logs the
// change, and updates m's host record.
func (s *step) depart(m *member) {
	s.moveProcess(m, notRefuted)
	if m.process == Left {
		s.logMember(MemberLeft, m)
	} else {
		s.logMember(MemberLost, m)
	}
	m.since = s.now
	m.deathNotice = nil
	m.wantsLinks = false
	s.Changed = true
	s.dropLinks(m)
	s.excuseMassLoss()
	s.syncHost(m)
}

// forgetDeleted resets departed members to Unknown if they are missing from contacts, the list of
// all Nodes. It ignores a list without this node, because such a list is incomplete.
func (s *step) forgetDeleted(contacts map[string]netip.Addr) {
	if _, complete := contacts[s.settings.Name]; !complete {
		return
	}
	for _, m := range s.members {
		if _, listed := contacts[m.name]; listed {
			continue
		}
		forgotten := s.moveProcess(m, nodeUnlisted)
		if forgotten {
			m.deathNotice = nil
			s.Changed = true
		}
	}
}

// receive decodes and applies a direct message from another member. It ignores unknown kinds.
func (s *step) receive(b []byte) {
	msg, err := decodeMessage(b)
	s.Err = err
	if err != nil {
		return
	}
	switch msg.kind {
	case kindMetadata:
		s.mergeMetadata(s.find(msg.name), msg.meta)
	case kindLinks:
		s.putLinks(msg.links)
		if m := s.find(msg.links.name); m != nil {
			s.syncHost(m)
		}
	case kindLinksRequest:
		if m := s.find(msg.name); m != nil && m.live() && s.self.links.seq > 0 {
			m.wantsLinks = true
			s.Flush = true
		}
	case kindDeathNotice:
		s.handleDeathNotice(msg)
	case kindMissed:
		s.noteReturn()
	case kindSuspect, kindDead, kindExited, kindReleased:
		s.applyFinding(msg)
	}
}
