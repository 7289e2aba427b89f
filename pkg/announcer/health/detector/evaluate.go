package detector

// evaluateHost decides the state of a host that has stopped answering pings, and acts on the
// result. The host is Dead if it has missed enough pings, a peer confirms that, and its announcer
// answers no gossip ping. The guards that hostTable uses for this decision are defined below.
func (s *step) evaluateHost(m *member) {
	host := m.host
	s.escalate(m)
	wasHeld := s.mayHold(host)
	moved := s.moveHost(m, evaluated)
	if moved && host.state == Unreachable {
		s.noteFailover(host, hostSilent)
	}
	switch host.state {
	case Filtered, RateLimited:
		host.probeDue = true
		s.Changed = true
		if s.mostHostsReply() { // otherwise a partition may just have healed
			host.filteredAt = s.now
		}
	case Forgotten:
		// Notify the other members, which would otherwise rely on this node to stand in. Skip that
		// if no packet has arrived since the suspicion, because this node's own interface may have
		// failed.
		if !s.Isolated(s.now) && s.connectivity.lastPacket.After(host.suspectedAt) {
			s.sendAll(host.releaseMessage(hostSilent), false)
		}
		m.silentSince = host.suspectedAt // for hasFailedOver: others may still share the hold
		s.noteFailover(host, hostSilent)
	default:
		released := s.moveHold(m, evaluated)
		if released {
			s.reportRelease(host, wasHeld)
		}
		if host.state == Dead {
			s.reportDeath(m)
		}
	}
}

// escalate moves m's host from Replying to Suspect to Silent as it misses more pings. On each
// transition it sends the announcer a gossip ping and, if this node is responsible for reporting
// the host, alerts the other members.
func (s *step) escalate(m *member) {
	host := m.host
	before := host.state
	for { // one round may take both steps
		moved := s.moveHost(m, missesCounted)
		if !moved {
			break
		}
		if host.state == Suspect {
			host.suspectedAt = s.now
			s.pollOnSuspicion(host)
		}
	}
	escalated := host.state != before

	// Repeat the gossip ping in every round until the announcer responds. Behind a firewall that
	// drops ICMP, one lost gossip ping must not count as a death.
	stillNoPacket := host.state == Suspect && !s.packetSinceSuspected(host)
	if escalated || stillNoPacket {
		s.Ping = append(s.Ping, host.contact)
	}
	alertsOthers := escalated && s.isReporter(host) && s.mostHostsReply()
	if alertsOthers {
		s.sendAll(host.message(kindSuspect), false)
	}
}

// reportDeath handles a host that has just become Dead. Unless its announcer was already down, it
// triggers the failover and queues a death notice in case the announcer still runs. If this node is
// responsible for reporting the host, it notifies all members.
func (s *step) reportDeath(m *member) {
	host := m.host
	if !host.away() {
		s.noteFailover(host, hostSilent)
		s.queueDeathNotice(m, host.contact, host.meta)
		m.deathNotice.byWatcher = s.isReporter(host)
	}
	host.diedAt = s.now
	host.reason = hostSilent
	if s.isReporter(host) {
		s.sendAll(host.message(kindDead), false)
	}
}

// silent reports whether a host has missed enough pings to be declared dead. A node that does not
// ping the host in every round starts counting late, so it also accepts a watcher's recent death
// report.
func (s *step) silent(host *hostRecord) bool {
	silentHere := host.state == Silent || host.state == Unreachable
	justReportedDead := s.now.Sub(host.reportedDeadAt) < s.settings.Grace
	return silentHere || (!host.watched && justReportedDead)
}

// pingsFiltered reports whether m's host has stopped answering pings while its announcer still
// sends gossip, which means that a firewall drops the pings.
func (s *step) pingsFiltered(m *member) bool {
	return s.silent(m.host) && s.packetSinceSuspected(m.host)
}

// packetSinceSuspected reports whether a gossip packet has arrived from a host since it became
// Suspect.
func (s *step) packetSinceSuspected(host *hostRecord) bool {
	return s.connectivity.lastPacketFrom[host.contact.Address.Addr()].After(host.suspectedAt)
}

// filteredLikeAll reports whether m's host misses pings because a firewall blocks all of this
// node's pings, while gossip still arrives.
func (s *step) filteredLikeAll(m *member) bool {
	return s.silent(m.host) && s.connectivity.lastPacket.After(m.host.suspectedAt) && s.echoBlocked()
}

// pingsFilteredAgain reports whether a firewall is dropping the pings to m's host for the second
// time within rateLimitPeriod. The host replied in between, which indicates a rate limit.
func (s *step) pingsFilteredAgain(m *member) bool {
	latelyFiltered := s.now.Sub(m.host.filteredAt) < rateLimitPeriod
	return s.pingsFiltered(m) && s.mostHostsReply() && latelyFiltered
}

// confirmedByPeer reports whether m's host has stopped answering pings and another member has just
// reported the same, while enough other hosts reply to rule out that this node is cut off.
func (s *step) confirmedByPeer(m *member) bool {
	host := m.host
	notCutOff := s.mostHostsReply() && !s.fullPollActive
	confirmed := s.allWatchHosts() && s.now.Sub(host.reportedSuspectAt) < s.settings.Grace
	return s.silent(host) && notCutOff && confirmed
}

// silentWithoutAnnouncer reports whether m's announcer is down and its host has missed pings for
// about as long as gossip needs to detect a death. This finding needs no confirmation by a peer.
func (s *step) silentWithoutAnnouncer(m *member) bool {
	host := m.host
	timedOut := s.now.Sub(host.suspectedAt) >= s.settings.Grace+s.bondGrace(host.meta)
	return s.silent(host) && host.away() && timedOut
}

// silentWithHalf reports whether at least half of the hosts are missing pings, and m's host has
// done so for as long as gossip needs to detect one lost announcer. Gossip itself would only detect
// them one at a time.
func (s *step) silentWithHalf(m *member) bool {
	host := m.host
	halfSilentInThisRound := s.connectivity.lastEchoLoss.Equal(s.now)
	timedOut := s.now.Sub(host.suspectedAt) >= s.settings.Grace*3/2+s.bondGrace(host.meta)
	return halfSilentInThisRound && timedOut
}
