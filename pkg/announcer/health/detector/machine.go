package detector

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// machine is what this node knows of a member's machine. It outlives the member's announcer, so that
// the machine can be held.
type machine struct {
	// These are copies from the time when the announcer was last active.
	contact Contact
	meta    metadata
	links   linkTable // seq 0: none

	state       Machine
	suspectedAt time.Time // when state last became Suspect; zero: never
	diedAt      time.Time // Dead: since when
	filteredAt  time.Time // when state last became Filtered or RateLimited; zero: never

	hold         Hold
	holdSince    time.Time     // Exited, Away: since when
	limit        HoldLimit     // from the last Review; zero: adopted from another member since then
	reason       ReleaseReason // Dead, Released: why
	remoteReason ReleaseReason // Released by another member: that member's reason, if it gave one

	// Echo requests.
	address       netip.Addr // where the requests go
	failedAddress netip.Addr // an echo address that has never replied, and is not tried again
	misses        misses
	rateTest      rateLimitTest // RateLimited: the progress towards Replying
	watched       bool          // the machine gets a request in every round
	nearby        bool          // the machine gets a request in pollNearby
	awaitedByPoll bool          // pollAll waits until the machine replies or is missing
	probeDue      bool          // the machine gets a request in the next round
	probeAt       time.Time     // when probeDue is to be set, after a suspicion elsewhere; zero: never

	// What other members say.
	vouchedAt         time.Time // when the machine last replied, or a member last shared its hold
	borrowed          bool      // no machine replies here, so the hold rests on vouchedAt: see borrowHolds
	reportedSuspectAt time.Time // when a member last reported the machine suspect or dead
	reportedDeadAt    time.Time // when a watcher last reported the machine dead
}

// holdAllowed tells whether the machine's Node and the configuration allow a hold.
func (mach *machine) holdAllowed() bool { return mach.limit.Refused == "" }

// verified tells whether the machine has replied, so that its silence means something.
func (mach *machine) verified() bool {
	return mach.state == Replying || mach.state == Suspect || mach.state == Silent || mach.state == Unreachable
}

// monitored tells whether a machine used to reply, and has no verdict yet.
func (mach *machine) monitored() bool { return mach.verified() && !mach.finished() }

// missing tells whether a monitored machine misses more requests than loss explains.
func (mach *machine) missing() bool { return mach.monitored() && mach.misses.suspect() }

// away tells whether gossip has no active announcer for the machine.
func (mach *machine) away() bool { return mach.hold == Away || mach.hold == Released }

// released tells whether the machine's hold has ended.
func (mach *machine) released() bool { return mach.hold == Released || mach.hold == Abandoned }

// finished tells whether the verdict is final. The machine gets no echo requests until its announcer
// is back.
func (mach *machine) finished() bool { return mach.released() || mach.state == Dead }

// message returns a message of some kind about the machine.
func (mach *machine) message(k kind) message {
	return message{kind: k, name: mach.contact.Name, instanceID: mach.meta.instanceID}
}

// releaseMessage returns the message that ends the machine's hold on other members.
func (mach *machine) releaseMessage(reason ReleaseReason) message {
	msg := mach.message(kindReleased)
	msg.reason = reason
	if reason == mach.limit.Refused || reason == memberTooOld {
		msg.reason = remoteLimit // the wire has one code for all of these
	}
	return msg
}

// machines yields the machines of all members that have one.
func (d *Detector) machines() iter.Seq[*machine] {
	return func(yield func(*machine) bool) {
		for _, m := range d.members {
			if m.machine != nil && !yield(m.machine) {
				return
			}
		}
	}
}

// countMachines returns how many machines meet a condition.
func (d *Detector) countMachines(is func(*machine) bool) int {
	return d.count(func(m *member) bool { return m.machine != nil && is(m.machine) })
}

// syncMachine updates a member's machine and hold from what gossip knows of its announcer. Every step
// that changes a member's process, metadata or links ends with it. It looks at no other member,
// because memberlist holds its lock meanwhile.
func (s *step) syncMachine(m *member) {
	if !s.settings.WatchesMachines {
		return
	}
	if m.staying() && !m.meta.watchesMachines {
		s.withoutEcho[m.name] = true
	} else {
		delete(s.withoutEcho, m.name)
	}
	active := m.live() && m.meta.active() && !m.awaitsQuorum()
	switch {
	case m.live() && !m.meta.watchesMachines:
		s.moveMachine(m, stoppedWatching)
	case active:
		s.syncActive(m)
	case m.machine != nil:
		s.syncInactive(m)
	}
}

// syncAllMachines calls syncMachine for every member.
func (s *step) syncAllMachines() {
	for _, m := range s.members {
		s.syncMachine(m)
	}
}

// allWatchMachines tells whether every member watches machines. Otherwise no machine is held or dead.
func (d *Detector) allWatchMachines() bool {
	return d.settings.WatchesMachines && len(d.withoutEcho) == 0
}

// awaitsQuorum tells whether a held member is back, but has not met enough of the others yet.
// It would rank last for that moment, and lose the addresses that were kept for it.
func (m *member) awaitsQuorum() bool {
	return m.machine != nil && m.machine.hold == Away && m.meta.unfit == string(plan.NoQuorum)
}

// syncActive handles a member whose announcer is active. It creates the machine's record if needed,
// ends its hold, and copies what a later hold will need.
func (s *step) syncActive(m *member) {
	s.moveMachine(m, announcerActive) // may remove a record with an outdated verdict
	if m.machine == nil {
		m.machine = &machine{limit: HoldLimit{Refused: notReviewed}}
		m.deathNotice = nil
	}
	s.moveHold(m, announcerActive)
	mach := m.machine
	if mach.meta.linksSeq != m.meta.linksSeq {
		mach.failedAddress = netip.Addr{} // the change of the links may have fixed it
	}
	mach.contact = m.contact()
	mach.meta = m.meta
	if links, ok := m.currentLinks(); ok {
		mach.links = links
	}
	s.chooseEchoAddress(m)
}

// syncInactive handles a member whose announcer has stopped, is lost or is passive. It begins the hold
// of the machine, or logs why there is none.
func (s *step) syncInactive(m *member) {
	mach := m.machine
	forgotten := s.moveMachine(m, announcerGone)
	if forgotten {
		m.silentSince = mach.suspectedAt
		return
	}
	if mach.hold == Abandoned && (mach.watched || mach.reason != memberReleased) {
		// Releases before v0.5.0 have ignored the first message, because their hold had not begun.
		s.self.pendingReleases = append(s.self.pendingReleases, mach.releaseMessage(cmp.Or(mach.remoteReason, mach.reason)))
	}
	becameAway := s.moveHold(m, announcerGone)
	if !becameAway {
		return
	}
	mach.holdSince = s.now
	mach.probeDue = true
	mach.meta.restarting = m.live() && m.meta.restarting

	// The hold may end at once: for how the announcer went, or else for a limit of its Node.
	reason := s.holdRefusal(mach)
	releasedAtStart := s.moveHold(m, holdBegan)
	if releasedAtStart {
		reason = mach.reason
	} else {
		releasedByLimit := s.moveHold(m, reviewed)
		if releasedByLimit && mach.watched {
			// The addresses move now, so no member may begin the hold later. The message waits
			// for the next review, because an event of memberlist must not send anything.
			s.self.pendingReleases = append(s.self.pendingReleases, mach.releaseMessage(mach.reason))
		}
	}

	// A dead machine was logged already. A member without a Node is never held.
	worthLogging := reason != "" && reason != machineSilent && mach.limit.Refused != nodeDeleted
	if worthLogging {
		s.Log = append(s.Log, LogEntry{Kind: NotHeld, Contact: mach.contact, Cause: string(reason)})
	}
}

// chooseEchoAddress decides where a machine gets its echo requests. The first choice is the address
// that the member asks for, on the link of its load balancer addresses. This node must be in that
// subnet too, and the address must not have failed. The second choice is its gossip address.
func (s *step) chooseEchoAddress(m *member) {
	mach := m.machine
	preferred := mach.meta.echoAddress
	onLink := func(l plan.Link) bool {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(preferred) })
	}
	address := mach.contact.Address.Addr()
	if preferred != mach.failedAddress && slices.ContainsFunc(s.self.links.links, onLink) {
		address = preferred
	}
	if address != mach.address {
		mach.address = address
		mach.misses = misses{}
		mach.probeDue = true
		s.moveMachine(m, addressChanged)
	}
}

// applyFinding applies a message about a machine: that it is suspect, dead or released, or that its
// announcer has exited. It returns the machine, or nil if the message is outdated.
func (s *step) applyFinding(msg message) *machine {
	m := s.find(msg.name)
	if m == nil || m.machine == nil {
		return nil
	}
	mach := m.machine
	if mach.meta.instanceID != msg.instanceID || mach.finished() {
		return nil
	}
	switch msg.kind {
	case kindSuspect:
		mach.reportedSuspectAt = s.now
		if s.judgesFirst(mach) {
			mach.probeDue = true
			s.Urgent = true
		} else if mach.probeAt.IsZero() {
			mach.probeAt = s.now.Add(s.settings.Grace / 2) // unless a watcher finds it dead before
		}
	case kindDead:
		mach.reportedSuspectAt = s.now
		mach.reportedDeadAt = s.now
		mach.probeDue = true
		s.Urgent = true
	case kindExited:
		exited := s.moveHold(m, exitNoticed)
		if exited {
			mach.holdSince = s.now
			s.Changed = true
		}
	case kindReleased:
		released := s.moveHold(m, event(memberReleased))
		if released {
			mach.remoteReason = msg.reason
			s.Changed = true
		}
	}
	return mach
}

// noteExit applies the end of an exit watch, and tells all members that the announcer has exited.
func (s *step) noteExit(w Watched) {
	msg := message{kind: kindExited, name: w.Name, instanceID: w.InstanceID}
	mach := s.applyFinding(msg)
	if mach != nil {
		s.sendAll(msg, false)
	}
}

// release ends a hold because a health check on this node has failed. No other node runs that check,
// so the message goes by TCP too.
func (s *step) release(e Release) {
	m := s.find(e.Name)
	if m == nil || !s.holds(m.machine) {
		return
	}
	released := s.moveHold(m, event(e.Reason))
	if released {
		s.sendAll(m.machine.releaseMessage(e.Reason), true)
		s.noteFailover(m.machine, e.Reason)
	}
}

// noteFailover logs that a machine loses its addresses, and asks for a pass.
func (s *step) noteFailover(mach *machine, why ReleaseReason) {
	s.Log = append(s.Log, LogEntry{Kind: FailedOver, Contact: mach.contact, Cause: string(why)})
	s.Changed = true
}
