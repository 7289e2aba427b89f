package detector

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// machine is this node's record of a member's host. It outlives the member's announcer, so that the
// node can keep its IPs while the announcer is down.
type machine struct {
	// Copied while the announcer was last active.
	contact Contact
	meta    metadata
	links   linkTable // seq 0: none

	state       Machine
	suspectedAt time.Time // when state last became Suspect; zero: never
	diedAt      time.Time // when state became Dead
	filteredAt  time.Time // when state last became Filtered or RateLimited; zero: never

	hold         Hold
	holdSince    time.Time     // when hold became Exited or Away
	limit        HoldLimit     // from the last Review; zero if the record was adopted after it
	reason       ReleaseReason // why the host is Dead or Released
	remoteReason ReleaseReason // the reason given by the member that released the hold, if any

	// Ping state.
	address       netip.Addr // the address to ping
	failedAddress netip.Addr // a ping address that has never replied, and is not tried again
	misses        misses
	rateTest      rateLimitTest // RateLimited: the progress towards Replying
	watched       bool          // the host is pinged in every round
	nearby        bool          // the host is pinged by pollNearby
	awaitedByPoll bool          // a full poll is waiting until the host replies or is missing
	probeDue      bool          // the host is pinged in the next round
	probeAt       time.Time     // when to set probeDue, after another member's suspicion; zero: never

	// Reports from other members.
	vouchedAt         time.Time // when the host last replied, or a member last shared its hold
	borrowed          bool      // pings are blocked, so the hold relies on vouchedAt: see borrowHolds
	reportedSuspectAt time.Time // when a member last reported the host suspect or dead
	reportedDeadAt    time.Time // when a watcher last reported the host dead
}

// holdAllowed reports whether the Node's state and the configuration allow the host to keep its IPs
// while its announcer is down.
func (mach *machine) holdAllowed() bool { return mach.limit.Refused == "" }

// verified reports whether pings are known to work for the host, so that missed replies indicate a
// failure. It is false once the host is Dead.
func (mach *machine) verified() bool {
	return mach.state == Replying || mach.state == Suspect || mach.state == Silent || mach.state == Unreachable
}

// monitored reports whether the host is known to answer pings, and has been neither declared dead
// nor released from its hold.
func (mach *machine) monitored() bool { return mach.verified() && !mach.finished() }

// missing reports whether a monitored host has missed more consecutive pings than packet loss
// explains.
func (mach *machine) missing() bool { return mach.monitored() && mach.misses.suspect() }

// away reports whether, according to gossip, the host has no active announcer.
func (mach *machine) away() bool { return mach.hold == Away || mach.hold == Released }

// released reports whether the host's hold has ended, so that it no longer keeps its IPs without an
// announcer.
func (mach *machine) released() bool { return mach.hold == Released || mach.hold == Abandoned }

// finished reports whether the host is Dead or its hold has ended. Such a host is not pinged until
// its announcer is back.
func (mach *machine) finished() bool { return mach.released() || mach.state == Dead }

// message returns a message of kind k about the host.
func (mach *machine) message(k kind) message {
	return message{kind: k, name: mach.contact.Name, instanceID: mach.meta.instanceID}
}

// releaseMessage returns the message that makes other members end the host's hold, and so fail over
// its IPs.
func (mach *machine) releaseMessage(reason ReleaseReason) message {
	msg := mach.message(kindReleased)
	msg.reason = reason
	if reason == mach.limit.Refused || reason == memberTooOld {
		msg.reason = remoteLimit // the wire has one code for all of these
	}
	return msg
}

// machines iterates over the host records of all members.
func (d *Detector) machines() iter.Seq[*machine] {
	return func(yield func(*machine) bool) {
		for _, m := range d.members {
			if m.machine != nil && !yield(m.machine) {
				return
			}
		}
	}
}

// countMachines returns the number of host records that satisfy the predicate.
func (d *Detector) countMachines(is func(*machine) bool) int {
	return d.count(func(m *member) bool { return m.machine != nil && is(m.machine) })
}

// syncMachine updates m's host record and hold to match the gossip state of its announcer. It must
// be called after every change to a member's process, metadata or interfaces. It does not scan
// other members, because it runs while memberlist holds its lock.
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

// syncAllMachines updates every member's host record to match the gossip state of its announcer.
func (s *step) syncAllMachines() {
	for _, m := range s.members {
		s.syncMachine(m)
	}
}

// allWatchMachines reports whether all members, including this node, have pings enabled. Otherwise
// no host is held or declared Dead, and gossip alone decides.
func (d *Detector) allWatchMachines() bool {
	return d.settings.WatchesMachines && len(d.withoutEcho) == 0
}

// awaitsQuorum reports whether m's announcer is back, but does not see a quorum of members yet. Its
// hold continues meanwhile, or it would briefly rank last and lose the IPs that were kept for it.
func (m *member) awaitsQuorum() bool {
	return m.machine != nil && m.machine.hold == Away && m.meta.unfit == string(plan.NoQuorum)
}

// syncActive updates the host record of a member whose announcer is active. It creates the record
// if needed, ends any hold, and copies the metadata and interfaces for use while the announcer is
// down.
func (s *step) syncActive(m *member) {
	s.moveMachine(m, announcerActive) // may remove an outdated record
	if m.machine == nil {
		m.machine = &machine{limit: HoldLimit{Refused: notReviewed}}
		m.deathNotice = nil
	}
	s.moveHold(m, announcerActive)
	mach := m.machine
	if mach.meta.linksSeq != m.meta.linksSeq {
		mach.failedAddress = netip.Addr{} // the address may work after the interface change
	}
	mach.contact = m.contact()
	mach.meta = m.meta
	if links, ok := m.currentLinks(); ok {
		mach.links = links
	}
	s.chooseEchoAddress(m)
}

// syncInactive updates the host record of a member whose announcer has stopped, is lost or is
// passive. It starts the hold that lets the node keep its IPs, or logs why the node does not
// qualify.
func (s *step) syncInactive(m *member) {
	mach := m.machine
	forgotten := s.moveMachine(m, announcerGone)
	if forgotten {
		m.silentSince = mach.suspectedAt
		return
	}
	if mach.hold == Abandoned && (mach.watched || mach.reason != memberReleased) {
		// Repeat the release. Members older than v0.5.0 ignored the first message, because their
		// hold had not begun.
		s.self.pendingReleases = append(s.self.pendingReleases, mach.releaseMessage(cmp.Or(mach.remoteReason, mach.reason)))
	}
	becameAway := s.moveHold(m, announcerGone)
	if !becameAway {
		return
	}
	mach.holdSince = s.now
	mach.probeDue = true
	mach.meta.restarting = m.live() && m.meta.restarting

	// The hold may end at once, because of how the announcer stopped or because of the Node's
	// HoldLimit.
	reason := s.holdRefusal(mach)
	releasedAtStart := s.moveHold(m, holdBegan)
	if releasedAtStart {
		reason = mach.reason
	} else {
		releasedByLimit := s.moveHold(m, reviewed)
		if releasedByLimit && mach.watched {
			// The IPs move now, so no member may start the hold later. The message is queued for
			// the next review, because a memberlist callback must not send anything.
			s.self.pendingReleases = append(s.self.pendingReleases, mach.releaseMessage(mach.reason))
		}
	}

	// A dead host has already been logged, and a member without a Node is never held.
	worthLogging := reason != "" && reason != machineSilent && mach.limit.Refused != nodeDeleted
	if worthLogging {
		s.Log = append(s.Log, LogEntry{Kind: NotHeld, Contact: mach.contact, Cause: string(reason)})
	}
}

// chooseEchoAddress sets the address at which m's host is pinged, and resets the ping state if it
// changes. It prefers the address that m advertises, on the interface of its Service IPs, provided
// that this node is in the same subnet and the address has not failed. Otherwise it uses m's gossip
// address.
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

// applyFinding applies a report that a host is suspect or dead, that its hold has ended, or that
// its announcer has exited. It returns the host's record, or nil if the host is unknown or the
// report is outdated.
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
			mach.probeAt = s.now.Add(s.settings.Grace / 2) // unless a watcher reports it dead first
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

// noteExit records that a watched announcer's process has exited, and notifies all members.
func (s *step) noteExit(w Watched) {
	msg := message{kind: kindExited, name: w.Name, instanceID: w.InstanceID}
	mach := s.applyFinding(msg)
	if mach != nil {
		s.sendAll(msg, false)
	}
}

// release ends a node's hold after a local health check has failed, so that its IPs fail over, and
// notifies all members. No other node runs that check, so the message is also sent over TCP.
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

// noteFailover logs that a host loses its IPs, and triggers a reconcile pass.
func (s *step) noteFailover(mach *machine, why ReleaseReason) {
	s.Log = append(s.Log, LogEntry{Kind: FailedOver, Contact: mach.contact, Cause: string(why)})
	s.Changed = true
}
