package detector

// judge decides the state of a host that has stopped answering pings, and acts on the result. The
// host is Dead if it has missed enough pings, a peer confirms that, and its announcer answers no
// gossip ping. The guards that machineTable uses for this decision are defined below.
func (s *step) judge(m *member) {
	mach := m.machine
	s.escalate(m)
	wasHeld := s.holds(mach)
	moved := s.moveMachine(m, judged)
	if moved && mach.state == Unreachable {
		s.noteFailover(mach, machineSilent)
	}
	switch mach.state {
	case Filtered, RateLimited:
		mach.probeDue = true
		s.Changed = true
		if s.mostMachinesReply() { // otherwise a partition may just have healed
			mach.filteredAt = s.now
		}
	case Forgotten:
		// Notify the other members, which would otherwise rely on this node to stand in. Skip that
		// if no packet has arrived since the suspicion, because this node's own interface may have
		// failed.
		if !s.Isolated(s.now) && s.connectivity.lastPacket.After(mach.suspectedAt) {
			s.sendAll(mach.releaseMessage(machineSilent), false)
		}
		m.silentSince = mach.suspectedAt // for hasFailedOver: others may still share the hold
		s.noteFailover(mach, machineSilent)
	default:
		released := s.moveHold(m, judged)
		if released {
			s.reportRelease(mach, wasHeld)
		}
		if mach.state == Dead {
			s.reportDeath(m)
		}
	}
}

// escalate moves m's host from Replying to Suspect to Silent as it misses more pings. On each
// transition it sends the announcer a gossip ping and, if this node is responsible for reporting
// the host, alerts the other members.
func (s *step) escalate(m *member) {
	mach := m.machine
	before := mach.state
	for { // one round may take both steps
		moved := s.moveMachine(m, missesCounted)
		if !moved {
			break
		}
		if mach.state == Suspect {
			mach.suspectedAt = s.now
			s.pollOnSuspicion(mach)
		}
	}
	escalated := mach.state != before

	// Repeat the gossip ping in every round until the announcer responds. Behind a firewall that
	// drops ICMP, one lost gossip ping must not count as a death.
	stillUnheard := mach.state == Suspect && !s.heardSinceSuspected(mach)
	if escalated || stillUnheard {
		s.Ping = append(s.Ping, mach.contact)
	}
	alertsOthers := escalated && s.isReporter(mach) && s.mostMachinesReply()
	if alertsOthers {
		s.sendAll(mach.message(kindSuspect), false)
	}
}

// reportDeath handles a host that has just become Dead. Unless its announcer was already down, it
// triggers the failover and queues a death notice in case the announcer still runs. If this node is
// responsible for reporting the host, it notifies all members.
func (s *step) reportDeath(m *member) {
	mach := m.machine
	if !mach.away() {
		s.noteFailover(mach, machineSilent)
		s.queueDeathNotice(m, mach.contact, mach.meta)
		m.deathNotice.byWatcher = s.isReporter(mach)
	}
	mach.diedAt = s.now
	mach.reason = machineSilent
	if s.isReporter(mach) {
		s.sendAll(mach.message(kindDead), false)
	}
}

// silent reports whether a host has missed enough pings to be declared dead. A node that does not
// ping the host in every round starts counting late, so it also accepts a watcher's recent death
// report.
func (s *step) silent(mach *machine) bool {
	silentHere := mach.state == Silent || mach.state == Unreachable
	justReportedDead := s.now.Sub(mach.reportedDeadAt) < s.settings.Grace
	return silentHere || (!mach.watched && justReportedDead)
}

// silentButHeard reports whether m's host has stopped answering pings while its announcer still
// sends gossip, which means that a firewall drops the pings.
func (s *step) silentButHeard(m *member) bool {
	return s.silent(m.machine) && s.heardSinceSuspected(m.machine)
}

// heardSinceSuspected reports whether a gossip packet has arrived from a host since it became
// Suspect.
func (s *step) heardSinceSuspected(mach *machine) bool {
	return s.connectivity.lastPacketFrom[mach.contact.Address.Addr()].After(mach.suspectedAt)
}

// filteredLikeAll reports whether m's host misses pings because a firewall blocks all of this
// node's pings, while gossip still arrives.
func (s *step) filteredLikeAll(m *member) bool {
	return s.silent(m.machine) && s.connectivity.lastPacket.After(m.machine.suspectedAt) && s.echoBlocked()
}

// silentButHeardAgain reports whether a firewall is dropping the pings to m's host for the second
// time within rateLimitPeriod. The host replied in between, which indicates a rate limit.
func (s *step) silentButHeardAgain(m *member) bool {
	latelyFiltered := s.now.Sub(m.machine.filteredAt) < rateLimitPeriod
	return s.silentButHeard(m) && s.mostMachinesReply() && latelyFiltered
}

// hasWitness reports whether m's host has stopped answering pings and another member has just
// reported the same, while enough other hosts reply to rule out that this node is cut off.
func (s *step) hasWitness(m *member) bool {
	mach := m.machine
	notCutOff := s.mostMachinesReply() && !s.fullPollActive
	confirmed := s.allWatchMachines() && s.now.Sub(mach.reportedSuspectAt) < s.settings.Grace
	return s.silent(mach) && notCutOff && confirmed
}

// silentWithoutAnnouncer reports whether m's announcer is down and its host has missed pings for
// about as long as gossip needs to detect a death. This finding needs no confirmation by a peer.
func (s *step) silentWithoutAnnouncer(m *member) bool {
	mach := m.machine
	timedOut := s.now.Sub(mach.suspectedAt) >= s.settings.Grace+s.bondGrace(mach.meta)
	return s.silent(mach) && mach.away() && timedOut
}

// silentWithHalf reports whether at least half of the hosts are missing pings, and m's host has
// done so for as long as gossip needs to detect one lost announcer. Gossip itself would only detect
// them one at a time.
func (s *step) silentWithHalf(m *member) bool {
	mach := m.machine
	halfSilentInThisRound := s.connectivity.lastEchoLoss.Equal(s.now)
	timedOut := s.now.Sub(mach.suspectedAt) >= s.settings.Grace*3/2+s.bondGrace(mach.meta)
	return halfSilentInThisRound && timedOut
}
