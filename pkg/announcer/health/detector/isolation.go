package detector

import (
	"net/netip"
	"slices"
	"time"
)

// This file collects the evidence that this node itself is cut off, which stops it from declaring
// other members dead. To excuse a member is to mark it Missed instead of Lost, so that it gets no
// death notice and no hold-down (settling).
//
// Isolated and inDoubt are exposed in the View, and feed plan.Confidence.

const (
	// rejoinPeriod is how long the members may take to come back after a partition has healed.
	rejoinPeriod = 2 * time.Second

	// recentLossPeriod is how long a lost member is assumed to be possibly alive behind a
	// partition. After that it is more likely powered off.
	recentLossPeriod = time.Minute

	// vouchTimeout is how long a hold shared by another member stays valid. A push/pull renews it
	// every five seconds.
	vouchTimeout = 20 * time.Second
)

// connectivity records when this node last received packets, and when it last saw signs of being
// cut off.
type connectivity struct {
	lastPacket     time.Time                // the last authenticated packet; initially the start of this process
	lastPacketFrom map[netip.Addr]time.Time // the last authenticated packet from each sender

	// These times are zero until their condition has been true once.
	lastSilence    time.Time // when receivesNothing was last true
	lastUnanswered time.Time // when pingsUnanswered was last true
	lastEchoLoss   time.Time // when half of the hosts last missed their pings

	reported isolationStatus // the status last reported through Effects.Changed
}

// isolationStatus contains the two fields of View that can change without an event.
type isolationStatus struct{ isolated, inDoubt bool }

// notePacket records the arrival time of an authenticated gossip packet.
func (c *connectivity) notePacket(from netip.Addr, now time.Time) {
	if _, known := c.lastPacketFrom[from]; !known && len(c.lastPacketFrom) >= maxMembers {
		clear(c.lastPacketFrom) // bounds the map; live members soon refill it
	}
	c.lastPacket = now
	c.lastPacketFrom[from] = now
}

// Isolated reports whether no gossip packet has arrived for IsolationTimeout, although there are
// other members, live or lost. It stays true for two seconds after packets resume, because members
// return one at a time.
func (d *Detector) Isolated(now time.Time) bool {
	return d.receivesNothing(now) || now.Sub(d.connectivity.lastSilence) < rejoinPeriod
}

// receivesNothing reports whether no gossip packet has arrived for IsolationTimeout plus this
// node's bond delay, although some member should be sending.
func (d *Detector) receivesNothing(now time.Time) bool {
	timedOut := now.Sub(d.connectivity.lastPacket) >= d.settings.IsolationTimeout+d.self.bondDelay
	shouldSend := func(m *member) bool { return m.process != Unknown && m.process != Left }
	return timedOut && slices.ContainsFunc(d.members, shouldSend)
}

// reportIsolationChange sets Changed if the result of Isolated or inDoubt differs from the last
// call. Both depend on time, so no event signals the change.
func (s *step) reportIsolationChange() {
	status := isolationStatus{s.Isolated(s.now), s.inDoubt(s.now)}
	if status != s.connectivity.reported {
		s.connectivity.reported = status
		s.Changed = true
	}
}

// noteIsolation records the time if this node receives no packets, or no replies to its gossip
// pings. In the first case it also stops treating lost members as dead, because that conclusion may
// be outdated.
//
// It runs before every event, so that a process waking from a stall notices the gap before the next
// packet hides it.
func (s *step) noteIsolation() {
	if s.pingsUnanswered(s.now) {
		s.connectivity.lastUnanswered = s.now
	}
	if s.receivesNothing(s.now) {
		s.connectivity.lastSilence = s.now
		s.excuseAll(nothingReceived)
		s.reportIsolationChange()
	}
}

// inDoubt reports whether this node may be cut off, and so about to lose healthy members: half of
// the hosts have just missed their pings, or its gossip pings go unanswered.
func (d *Detector) inDoubt(now time.Time) bool {
	if d.lostEchoLately(now) {
		return true
	}
	// A member that has just joined has yet to be probed.
	hadTimeToProbe := now.Sub(d.lastJoin) > d.settings.GossipTimeout
	return d.pingsUnanswered(now) && d.Staying() > 0 && hadTimeToProbe
}

// mayBeOwnFault reports whether m may look dead only because of this node's own connectivity. It
// errs towards true: a wrong death notice moves a healthy node's IPs, while a missing notice only
// spares the member a hold-down.
func (s *step) mayBeOwnFault(m *member) bool {
	justAnswered := m.suspected() && m.since.Sub(m.lastAnswered) < s.settings.Grace

	// memberlist may declare a death after the fault that caused the suspicion is over.
	latelyUnanswered := s.now.Sub(s.connectivity.lastUnanswered) < rejoinPeriod
	if justAnswered || s.Isolated(s.now) || latelyUnanswered {
		return true
	}
	echoLost := s.echoCeased() || !s.mostHostsReply()
	confirmedDead := m.host != nil && m.host.state == Dead
	return echoLost && !confirmedDead
}

// pingsUnanswered reports whether all members have stopped answering this node's gossip pings,
// which suggests that its packets are being lost. It is false if no ping was ever answered, as on
// networks that only allow TCP.
func (d *Detector) pingsUnanswered(now time.Time) bool {
	return !d.self.lastAnswered.IsZero() && now.Sub(d.self.lastAnswered) > 2*d.settings.GossipTimeout
}

// lostHalf reports whether this node has recently lost at least two members, and at least half of
// the cluster.
func (s *step) lostHalf() bool {
	gone := func(m *member) bool {
		return (m.process == Lost || m.process == Missed) && s.now.Sub(m.since) <= recentLossPeriod
	}
	lost := s.count(gone)
	return lost >= 2 && lost > s.count((*member).live)
}

// excuseMassLoss stops treating lost members as dead if this node has lost half of the cluster,
// because the fault is then probably local. That includes earlier losses, since the other side may
// have readmitted those members. If the halves of an even split declared each other dead, every
// node would enter hold-down afterwards.
func (s *step) excuseMassLoss() {
	if s.lostHalf() {
		s.excuseAll(majorityLost)
	}
}

// excuseAll moves every Lost member to Missed, so that it may return without a hold-down, and
// cancels all death notices. because is the event that is applied to processTable.
func (s *step) excuseAll(because event) {
	for _, m := range s.members {
		s.moveProcess(m, because)
		m.deathNotice = nil
	}
}

// excuseIfKnown handles an interface list from a push/pull. If the list belongs to a member that
// has long been Lost here, the sender still considers that member alive, so its IPs have not moved.
// excuseIfKnown then marks it Missed and cancels its death notice, which would move them.
func (s *step) excuseIfKnown(links linkTable) {
	m := s.find(links.name)
	if m == nil || m.meta.instanceID != links.instanceID {
		return
	}
	if !s.overdue(m.since) {
		return
	}
	excused := s.moveProcess(m, othersHaveIt)
	if excused {
		m.deathNotice = nil
	}
}

// noteEchoLoss sets lastEchoLoss to now if at least half of the hosts are missing their pings.
func (s *step) noteEchoLoss() {
	hosts, missing := s.countMissing()
	hosts++ // this node
	if missing > 0 {
		// Gossip drops the members behind a partition one at a time. Keep counting the first
		// members until it has dropped the last.
		dropped := s.count(s.droppedUnconfirmed)
		hosts += dropped
		missing += dropped
	}
	halfMissing := 2*missing >= hosts

	// If gossip has lost a member too, treat an apparent firewall as a partition.
	latelyMissed := func(m *member) bool { return m.process == Missed && s.now.Sub(m.since) < recentLossPeriod }
	if halfMissing || (s.echoCeased() && s.count(latelyMissed) > 0) {
		s.connectivity.lastEchoLoss = s.now
	}
}

// droppedUnconfirmed reports whether m recently lost its IPs because it stopped answering pings,
// without a peer confirming that the fault was on m's side.
func (s *step) droppedUnconfirmed(m *member) bool {
	host := m.host
	if host == nil {
		return s.now.Sub(m.silentSince) < recentLossPeriod
	}
	releasedUnconfirmed := host.hold == Released && host.state != Dead
	latelySilent := host.misses.suspect() && s.now.Sub(host.suspectedAt) < recentLossPeriod
	return releasedUnconfirmed && latelySilent
}

// echoBlocked reports whether a firewall seems to block all of this node's pings: no nearby host
// replies, although at least one non-replying host has an active announcer.
func (d *Detector) echoBlocked() bool {
	replies := func(host *hostRecord) bool { return host.state == Replying && !host.misses.suspect() }
	activeWithoutEcho := func(host *hostRecord) bool { return host.noEcho() && !host.away() }
	return !slices.ContainsFunc(d.nearby, replies) && d.countHosts(activeWithoutEcho) > 0
}

// echoCeased reports whether all of this node's pings seem to be blocked, and that began recently.
// A partition looks the same if the hosts on this side of it never answer pings.
func (s *step) echoCeased() bool {
	return s.now.Sub(s.connectivity.lastEchoLoss) < recentLossPeriod && s.echoBlocked()
}

// borrowHolds makes a node whose pings are firewalled rely on other members to decide which hosts
// may keep their IPs without an announcer. It updates each host's borrowed flag. Otherwise this
// node would take IPs that the others keep in place. They notify it when a hold ends.
func (s *step) borrowHolds() {
	// If half of the members are lost too, a partition is more likely than a firewall, and the
	// holds would fake a majority.
	behindFirewall := s.echoBlocked() && !s.lostHalf()
	staying := s.Staying()
	for host := range s.hosts() {
		hasThirdNode := staying > 1 || (staying == 1 && host.away())
		vouched := s.now.Sub(host.vouchedAt) < vouchTimeout && s.now.Sub(host.reportedDeadAt) >= vouchTimeout
		borrowed := behindFirewall && hasThirdNode && vouched
		if borrowed != host.borrowed && host.hold != Attended {
			s.Changed = true
		}
		host.borrowed = borrowed
	}
}

// mostHostsReply reports whether a majority of hosts have been answering pings, so that a
// missing reply points to the remote host and not to this node.
func (s *step) mostHostsReply() bool { return !s.lostEchoLately(s.now) }

// lostEchoLately reports whether at least half of the hosts missed their pings in the last few
// seconds. With a slow detection preset, the window grows to outlast the interval between two
// rounds.
func (d *Detector) lostEchoLately(now time.Time) bool {
	return now.Sub(d.connectivity.lastEchoLoss) < max(rejoinPeriod, 2*d.settings.EchoRetryInterval)
}
