package detector

// Process is what gossip says of a member's announcer.
type Process uint8

// The states of a process.
const (
	Unknown   Process = iota // never met
	Alive                    // it may be passive, active or stopping: its metadata says
	Suspected                // reported dead, but it was just heard
	Pinged                   // reported dead while its machine replies, so it is asked
	Refuting                 // it has answered that ping, and has time to rejoin
	Left                     // gone after a good-bye
	Lost                     // gone; it has to raise its incarnation, and settle, to come back
	Missed                   // gone while this node may have been the one cut off; it may come back as it is
)

// Machine is what echo requests say of a member's machine.
type Machine uint8

// The states of a machine.
const (
	Unverified  Machine = iota // it has not replied yet, so its silence means nothing
	Replying                   // it answers echo requests
	Suspect                    // it misses more requests than loss explains
	Silent                     // it is dead, or the way to it is
	Filtered                   // it is silent while its announcer is not: a firewall
	RateLimited                // the firewall lets some requests through, so its replies are ignored
	Unreachable                // it is silent like half of the machines, and so is its announcer: this node may be cut off
	Dead                       // it is silent, and a witness agrees
	Forgotten                  // its record is removed; an active announcer gets a new one
)

// Hold says whether a machine needs a stand-in, and still may have one.
type Hold uint8

// The states of a hold.
const (
	Attended  Hold = iota // its announcer is active
	Exited                // its announcer's process has ended, and gossip does not know yet
	Away                  // gossip has no active announcer for it
	Released              // it is held no more, until its announcer is back
	Abandoned             // it was released while Exited, and gossip still has its announcer
)

// Presence is how a node counts in the election. It follows from the three states above:
// see Detector.presence.
type Presence uint8

// The presences.
const (
	Absent  Presence = iota // no member
	Present                 // a member that answers for its own addresses
	Held                    // a member for which another one answers
)

// presence is the one answer to whether a node is a member, and how.
func (d *Detector) presence(m *member) Presence {
	mach := m.machine
	down := mach != nil && (mach.state == Dead || mach.state == Unreachable || mach.hold == Abandoned)
	switch {
	case d.holds(mach) && mach.hold != Attended:
		return Held
	case !m.live() || m.meta.leaving:
		return Absent
	case down && !mach.meta.supersededBy(m.meta): // the verdict does not apply to a later incarnation
		return Absent
	}
	return Present
}

// holds tells whether a machine is held, or would be if its announcer went. It is false for nil.
func (d *Detector) holds(mach *machine) bool {
	return mach != nil && !mach.released() && d.holdRefusal(mach) == ""
}

// String returns the name of the state.
func (p Process) String() string {
	return [...]string{"Unknown", "Alive", "Suspected", "Pinged", "Refuting", "Left", "Lost", "Missed"}[p]
}

// String returns the name of the state.
func (m Machine) String() string {
	return [...]string{"Unverified", "Replying", "Suspect", "Silent", "Filtered", "RateLimited", "Unreachable", "Dead", "Forgotten"}[m]
}

// String returns the name of the state.
func (h Hold) String() string {
	return [...]string{"Attended", "Exited", "Away", "Released", "Abandoned"}[h]
}
