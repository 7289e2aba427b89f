package detector

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// hostRecord is this node's record of a member's host. It outlives the member's announcer, so that
// the node can keep its IPs while the announcer is down.
type hostRecord struct {
	// Copied while the announcer was last active.
	contact Contact
	meta    metadata
	links   linkTable // seq 0: none

	state       HostState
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
func (host *hostRecord) holdAllowed() bool { return host.limit.Refused == "" }

// verified reports whether pings are known to work for the host, so that missed replies indicate a
// failure. It is false once the host is Dead.
func (host *hostRecord) verified() bool {
	return host.state == Replying || host.state == Suspect || host.state == Silent || host.state == Unreachable
}

// monitored reports whether the host is known to answer pings, and has been neither declared dead
// nor released from its hold.
func (host *hostRecord) monitored() bool { return host.verified() && !host.finished() }

// missing reports whether a monitored host has missed more consecutive pings than packet loss
// explains.
func (host *hostRecord) missing() bool { return host.monitored() && host.misses.suspect() }

// away reports whether, according to gossip, the host has no active announcer.
func (host *hostRecord) away() bool { return host.hold == Away || host.hold == Released }

// released reports whether the host's hold has ended, so that it no longer keeps its IPs without an
// announcer.
func (host *hostRecord) released() bool { return host.hold == Released || host.hold == Abandoned }

// finished reports whether the host is Dead or its hold has ended. Such a host is not pinged until
// its announcer is back.
func (host *hostRecord) finished() bool { return host.released() || host.state == Dead }

// message returns a message of kind k about the host.
func (host *hostRecord) message(k kind) message {
	return message{kind: k, name: host.contact.Name, instanceID: host.meta.instanceID}
}

// releaseMessage returns the message that makes other members end the host's hold, and so fail over
// its IPs.
func (host *hostRecord) releaseMessage(reason ReleaseReason) message {
	msg := host.message(kindReleased)
	msg.reason = reason
	if reason == host.limit.Refused || reason == memberTooOld {
		msg.reason = remoteLimit // the wire has one code for all of these
	}
	return msg
}

// hosts iterates over the host records of all members.
func (d *Detector) hosts() iter.Seq[*hostRecord] {
	return func(yield func(*hostRecord) bool) {
		for _, m := range d.members {
			if m.host != nil && !yield(m.host) {
				return
			}
		}
	}
}

// countHosts returns the number of host records that satisfy the predicate.
func (d *Detector) countHosts(is func(*hostRecord) bool) int {
	return d.count(func(m *member) bool { return m.host != nil && is(m.host) })
}

// syncHost updates m's host record and hold to match the gossip state of its announcer. It must
// be called after every change to a member's process, metadata or interfaces. It does not scan
// other members, because it runs while memberlist holds its lock.
func (s *step) syncHost(m *member) {
	if !s.settings.WatchesHosts {
		return
	}
	if m.staying() && !m.meta.watchesHosts {
		s.withoutEcho[m.name] = true
	} else {
		delete(s.withoutEcho, m.name)
	}
	active := m.live() && m.meta.active() && !m.awaitsQuorum()
	switch {
	case m.live() && !m.meta.watchesHosts:
		s.moveHost(m, stoppedWatching)
	case active:
		s.syncActive(m)
	case m.host != nil:
		s.syncInactive(m)
	}
}

// syncAllHosts updates every member's host record to match the gossip state of its announcer.
func (s *step) syncAllHosts() {
	for _, m := range s.members {
		s.syncHost(m)
	}
}

// allWatchHosts reports whether all members, including this node, have pings enabled. Otherwise
// no host is held or declared Dead, and gossip alone decides.
func (d *Detector) allWatchHosts() bool {
	return d.settings.WatchesHosts && len(d.withoutEcho) == 0
}

// awaitsQuorum reports whether m's announcer is back, but does not see a quorum of members yet. Its
// hold continues meanwhile, or it would briefly rank last and lose the IPs that were kept for it.
func (m *member) awaitsQuorum() bool {
	return m.host != nil && m.host.hold == Away && m.meta.unfit == string(plan.NoQuorum)
}

// syncActive updates the host record of a member whose announcer is active. It creates the record
// if needed, ends any hold, and copies the metadata and interfaces for use while the announcer is
// down.
func (s *step) syncActive(m *member) {
	s.moveHost(m, announcerActive) // may remove an outdated record
	if m.host == nil {
		m.host = &hostRecord{limit: HoldLimit{Refused: notReviewed}}
		m.deathNotice = nil
	}
	s.moveHold(m, announcerActive)
	host := m.host
	if host.meta.linksSeq != m.meta.linksSeq {
		host.failedAddress = netip.Addr{} // the address may work after the interface change
	}
	host.contact = m.contact()
	host.meta = m.meta
	if links, ok := m.currentLinks(); ok {
		host.links = links
	}
	s.chooseEchoAddress(m)
}

// syncInactive updates the host record of a member whose announcer has stopped, is lost or is
// passive. It starts the hold that lets the node keep its IPs, or logs why the node does not
// qualify.
func (s *step) syncInactive(m *member) {
	host := m.host
	forgotten := s.moveHost(m, announcerGone)
	if forgotten {
		m.silentSince = host.suspectedAt
		return
	}
	if host.hold == Abandoned && (host.watched || host.reason != memberReleased) {
		// Repeat the release, in case a member has missed the first message.
		s.self.pendingReleases = append(s.self.pendingReleases, host.releaseMessage(cmp.Or(host.remoteReason, host.reason)))
	}
	becameAway := s.moveHold(m, announcerGone)
	if !becameAway {
		return
	}
	host.holdSince = s.now
	host.probeDue = true
	host.meta.restarting = m.live() && m.meta.restarting

	// The hold may end at once, because of how the announcer stopped or because of the Node's
	// HoldLimit.
	reason := s.holdRefusal(host)
	releasedAtStart := s.moveHold(m, holdBegan)
	if releasedAtStart {
		reason = host.reason
	} else {
		releasedByLimit := s.moveHold(m, reviewed)
		if releasedByLimit && host.watched {
			// The IPs move now, so no member may start the hold later. The message is queued for
			// the next review, because a memberlist callback must not send anything.
			s.self.pendingReleases = append(s.self.pendingReleases, host.releaseMessage(host.reason))
		}
	}

	// A dead host has already been logged, and a member without a Node is never held.
	worthLogging := reason != "" && reason != hostSilent && host.limit.Refused != nodeDeleted
	if worthLogging {
		s.Log = append(s.Log, LogEntry{Kind: NotHeld, Contact: host.contact, Cause: string(reason)})
	}
}

// chooseEchoAddress sets the address at which m's host is pinged, and resets the ping state if it
// changes. It prefers the address that m advertises, on the interface of its Service IPs, provided
// that this node is in the same subnet and the address has not failed. Otherwise it uses m's gossip
// address.
func (s *step) chooseEchoAddress(m *member) {
	host := m.host
	preferred := host.meta.echoAddress
	onLink := func(l plan.Link) bool {
		return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(preferred) })
	}
	address := host.contact.Address.Addr()
	if preferred != host.failedAddress && slices.ContainsFunc(s.self.links.links, onLink) {
		address = preferred
	}
	if address != host.address {
		host.address = address
		host.misses = misses{}
		host.probeDue = true
		s.moveHost(m, addressChanged)
	}
}

// applyFinding applies a report that a host is suspect or dead, that its hold has ended, or that
// its announcer has exited. It returns the host's record, or nil if the host is unknown or the
// report is outdated.
func (s *step) applyFinding(msg message) *hostRecord {
	m := s.find(msg.name)
	if m == nil || m.host == nil {
		return nil
	}
	host := m.host
	if host.meta.instanceID != msg.instanceID || host.finished() {
		return nil
	}
	switch msg.kind {
	case kindSuspect:
		host.reportedSuspectAt = s.now
		if s.checksFirst(host) {
			host.probeDue = true
			s.Urgent = true
		} else if host.probeAt.IsZero() {
			host.probeAt = s.now.Add(s.settings.Grace / 2) // unless a watcher reports it dead first
		}
	case kindDead:
		host.reportedSuspectAt = s.now
		host.reportedDeadAt = s.now
		host.probeDue = true
		s.Urgent = true
	case kindExited:
		exited := s.moveHold(m, exitNoticed)
		if exited {
			host.holdSince = s.now
			s.Changed = true
		}
	case kindReleased:
		released := s.moveHold(m, event(memberReleased))
		if released {
			host.remoteReason = msg.reason
			s.Changed = true
		}
	}
	return host
}

// noteExit records that a watched announcer's process has exited, and notifies all members.
func (s *step) noteExit(w Watched) {
	msg := message{kind: kindExited, name: w.Name, instanceID: w.InstanceID}
	host := s.applyFinding(msg)
	if host != nil {
		s.sendAll(msg, false)
	}
}

// release ends a node's hold after a local health check has failed, so that its IPs fail over, and
// notifies all members. No other node runs that check, so the message is also sent over TCP.
func (s *step) release(e Release) {
	m := s.find(e.Name)
	if m == nil || !s.mayHold(m.host) {
		return
	}
	released := s.moveHold(m, event(e.Reason))
	if released {
		s.sendAll(m.host.releaseMessage(e.Reason), true)
		s.noteFailover(m.host, e.Reason)
	}
}

// noteFailover logs that a host loses its IPs, and triggers a reconcile pass.
func (s *step) noteFailover(host *hostRecord, why ReleaseReason) {
	s.Log = append(s.Log, LogEntry{Kind: FailedOver, Contact: host.contact, Cause: string(why)})
	s.Changed = true
}
