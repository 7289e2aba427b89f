package detector

// When a host stops answering pings, the other hosts show whether the host or the network is at
// fault. The three hosts that a node watches cannot show whether half of the cluster is
// unreachable, so a poll pings more of them. In a large cluster it starts with the hosts that are
// nearby on the hash ring. That sample cannot distinguish 45 % from 55 %, so a full poll follows if
// many of them are missing.

// pollNearby schedules one ping for each host that is nearby on the hash ring, and for each Silent
// or Unreachable host.
func (s *step) pollNearby() {
	for host := range s.hosts() {
		givenUp := host.state == Silent || host.state == Unreachable
		if host.nearby || givenUp {
			host.probeDue = true
		}
	}
	s.Urgent = true
}

// pollOnSuspicion is called when a host becomes Suspect. It schedules pings to no other hosts, to a
// sample or to all of them, to find out whether this node is behind a partition.
func (s *step) pollOnSuspicion(suspect *hostRecord) {
	if s.fullPollActive {
		return
	}
	urgent := s.checksFirst(suspect)
	othersAreNearer := !suspect.nearby && len(s.nearby) == maxExtraProbes
	if othersAreNearer && !urgent {
		return
	}
	if urgent || s.countHosts((*hostRecord).missing) > 1 {
		s.pollNearby()
	}
	if s.quarterOfNearbyMissing() {
		s.pollAll()
	}
}

// checksFirst reports whether this node must check a suspect host immediately, because it watches
// the host or would take over its IPs. Such a node gets no other evidence of a partition in time.
func (d *Detector) checksFirst(host *hostRecord) bool {
	return host.watched || d.self.backupFor[host.contact.Name]
}

// quarterOfNearbyMissing reports whether at least a quarter of a full sample of 64 nearby hosts are
// missing pings. If half of the cluster is unreachable, the sample shows fewer only a few times in
// a million.
func (d *Detector) quarterOfNearbyMissing() bool {
	missing := 0
	for _, host := range d.nearby {
		if host.missing() {
			missing++
		}
	}
	return 4*missing >= maxExtraProbes
}

// pollAll schedules a ping for every host outside the nearby sample that is presumed to be up. No
// host is declared dead until each of them has replied or counts as missing.
func (s *step) pollAll() {
	for host := range s.hosts() {
		presumedUp := host.monitored() && !host.missing()
		if !host.nearby && presumedUp {
			host.awaitedByPoll = true
			host.probeDue = true
			s.fullPollActive = true
		}
	}
}

// countMissing returns the number of hosts that are monitored by pings, and how many of them have
// stopped replying. It also updates fullPollActive.
func (s *step) countMissing() (hosts, missing int) {
	s.fullPollActive = false
	for _, m := range s.members {
		host := m.host
		if host == nil || !host.monitored() {
			continue
		}
		hosts++
		if host.misses.suspect() {
			missing++
			host.awaitedByPoll = false
		}
		s.fullPollActive = s.fullPollActive || host.awaitedByPoll
	}
	return hosts, missing
}

// isReporter reports whether this node is responsible for notifying all members when the host is
// suspect or dead. That is the job of the host's three watchers. They may have died with it, so the
// next nodes on the hash ring take their place.
func (d *Detector) isReporter(host *hostRecord) bool {
	if host.watched || !host.nearby {
		return host.watched
	}

	// nearer counts the working announcers between this node and the host on the ring.
	nearer := 0
	for _, other := range d.nearby[:min(len(d.nearby), maxWatched)] {
		if other == host {
			return nearer < watchersPerHost
		}
		if !other.away() && !other.misses.suspect() {
			nearer++
		}
	}
	return false
}
