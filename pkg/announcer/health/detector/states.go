package detector

// Process is the state of a member's announcer, according to gossip.
type Process uint8

// The states of a process.
const (
	Unknown   Process = iota // never seen
	Alive                    // passive, active or stopping, depending on its metadata
	Suspected                // reported dead, but it has just sent a packet
	Pinged                   // reported dead while its host replies, so it gets gossip pings
	Refuting                 // it has answered a gossip ping, and has time to rejoin
	Left                     // stopped after a good-bye
	Lost                     // declared dead; to return, it must raise its incarnation and settle
	Missed                   // lost while this node may have been cut off; it may return without settling
)

// HostState is the state of a member's host, according to pings.
type HostState uint8

// The states of a host.
const (
	Unverified  HostState = iota // has never replied, so missed pings prove nothing
	Replying                     // answers pings
	Suspect                      // has missed more pings than packet loss explains
	Silent                       // the host or the path to it is down
	Filtered                     // misses pings while its announcer responds, which indicates a firewall
	RateLimited                  // a firewall lets only some pings through, so replies are ignored
	Unreachable                  // neither host nor announcer responds, like half of the cluster: this node may be cut off
	Dead                         // silent, and a peer confirms that
	Forgotten                    // the record is removed; an active announcer gets a new one
)

// Hold tracks whether a node needs a stand-in (proxy ARP by another node) to keep its IPs, and
// whether it may still have one.
type Hold uint8

// The states of a hold.
const (
	Attended  Hold = iota // its announcer is active
	Exited                // its announcer has exited, but gossip has not detected that yet
	Away                  // it has no active announcer, according to gossip
	Released              // the hold has ended; this lasts until its announcer is back
	Abandoned             // released while Exited, and gossip still lists its announcer
)

// Presence is how a node counts in the election. It follows from the three states above:
// see Detector.presence.
type Presence uint8

// The values of Presence.
const (
	Absent  Presence = iota // not a member
	Present                 // a member that announces its own IPs
	Held                    // a member whose announcer is down, and which keeps its IPs through a stand-in
)

// presence combines m's process, host and hold states into Present, Held or Absent. It is the only
// place that decides whether a node counts as a member.
func (d *Detector) presence(m *member) Presence {
	host := m.host
	down := host != nil && (host.state == Dead || host.state == Unreachable || host.hold == Abandoned)
	switch {
	case d.mayHold(host) && host.hold != Attended:
		return Held
	case !m.live() || m.meta.leaving:
		return Absent
	case down && !host.meta.supersededBy(m.meta): // the finding does not apply to a later incarnation
		return Absent
	}
	return Present
}

// mayHold reports whether a host keeps its IPs while its announcer is down, or would if the
// announcer stopped now. It is false for a nil record.
func (d *Detector) mayHold(host *hostRecord) bool {
	return host != nil && !host.released() && d.holdRefusal(host) == ""
}

// String returns the name of the state.
func (p Process) String() string {
	return [...]string{"Unknown", "Alive", "Suspected", "Pinged", "Refuting", "Left", "Lost", "Missed"}[p]
}

// String returns the name of the state.
func (m HostState) String() string {
	return [...]string{"Unverified", "Replying", "Suspect", "Silent", "Filtered", "RateLimited", "Unreachable", "Dead", "Forgotten"}[m]
}

// String returns the name of the state.
func (h Hold) String() string {
	return [...]string{"Attended", "Exited", "Away", "Released", "Abandoned"}[h]
}
