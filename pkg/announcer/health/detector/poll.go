package detector

// When a host stops answering pings, the other hosts show whether the host or the network is at
// fault. The three hosts that a node watches cannot show whether half of the cluster is
// unreachable, so a poll pings more of them. In a large cluster it starts with the hosts that are
// nearby on the hash ring. That sample cannot distinguish 45 % from 55 %, so a full poll follows if
// many of them are missing.

// pollNearby schedules one ping for each host that is nearby on the hash ring, and for each Silent
// or Unreachable host.
func (s *step) pollNearby() {
	for mach := range s.machines() {
		givenUp := mach.state == Silent || mach.state == Unreachable
		if mach.nearby || givenUp {
			mach.probeDue = true
		}
	}
	s.Urgent = true
}

// pollOnSuspicion is called when a host becomes Suspect. It schedules pings to no other hosts, to a
// sample or to all of them, to find out whether this node is behind a partition.
func (s *step) pollOnSuspicion(suspect *machine) {
	if s.fullPollActive {
		return
	}
	urgent := s.judgesFirst(suspect)
	othersAreNearer := !suspect.nearby && len(s.nearby) == maxExtraProbes
	if othersAreNearer && !urgent {
		return
	}
	if urgent || s.countMachines((*machine).missing) > 1 {
		s.pollNearby()
	}
	if s.quarterOfNearbyMissing() {
		s.pollAll()
	}
}

// judgesFirst reports whether this node must check a suspect host immediately, because it watches
// the host or would take over its IPs. Such a node gets no other evidence of a partition in time.
func (d *Detector) judgesFirst(mach *machine) bool {
	return mach.watched || d.self.backupFor[mach.contact.Name]
}

// quarterOfNearbyMissing reports whether at least a quarter of a full sample of 64 nearby hosts are
// missing pings. If half of the cluster is unreachable, the sample shows fewer only a few times in
// a million.
func (d *Detector) quarterOfNearbyMissing() bool {
	missing := 0
	for _, mach := range d.nearby {
		if mach.missing() {
			missing++
		}
	}
	return 4*missing >= maxExtraProbes
}

// pollAll schedules a ping for every host outside the nearby sample that is presumed to be up. No
// host is declared dead until each of them has replied or counts as missing.
func (s *step) pollAll() {
	for mach := range s.machines() {
		presumedUp := mach.monitored() && !mach.missing()
		if !mach.nearby && presumedUp {
			mach.awaitedByPoll = true
			mach.probeDue = true
			s.fullPollActive = true
		}
	}
}

// countMissing returns the number of hosts that are monitored by pings, and how many of them have
// stopped replying. It also updates fullPollActive.
func (s *step) countMissing() (machines, missing int) {
	s.fullPollActive = false
	for _, m := range s.members {
		mach := m.machine
		if mach == nil || !mach.monitored() {
			continue
		}
		machines++
		if mach.misses.suspect() {
			missing++
			mach.awaitedByPoll = false
		}
		s.fullPollActive = s.fullPollActive || mach.awaitedByPoll
	}
	return machines, missing
}

// isReporter reports whether this node is responsible for notifying all members when the host is
// suspect or dead. That is the job of the host's three watchers. They may have died with it, so the
// next nodes on the hash ring take their place.
func (d *Detector) isReporter(mach *machine) bool {
	if mach.watched || !mach.nearby {
		return mach.watched
	}

	// nearer counts the working announcers between this node and the host on the ring.
	nearer := 0
	for _, other := range d.nearby[:min(len(d.nearby), maxWatched)] {
		if other == mach {
			return nearer < watchersPerMachine
		}
		if !other.away() && !other.misses.suspect() {
			nearer++
		}
	}
	return false
}
