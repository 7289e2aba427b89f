package liveness

import "slices"

// Process is what gossip says of a member's announcer.
type Process uint8

// The states of a process.
const (
	Unknown   Process = iota // never met
	Alive                    // it may be passive, active or stopping: its metadata says
	Suspected                // reported dead, but something speaks against that
	Left                     // gone after a good-bye
	Lost                     // gone; it has to begin a new life, and settle, to come back
	Missed                   // gone while this node may have been the one cut off; it may come back as it is
)

// Machine is what echo requests say of a member's machine.
type Machine uint8

// The states of a machine.
const (
	Unverified Machine = iota // it has not replied yet, so its silence means nothing
	Replying
	Suspect  // it misses more requests than loss explains
	Silent   // it is dead, or the way to it is
	Filtered // it is silent while its announcer is not: a firewall
	Dead
)

// Hold says whether a machine needs a stand-in, and still may have one.
type Hold uint8

// The states of a hold.
const (
	Attended Hold = iota // its announcer is active
	Exited               // its announcer's process has ended, and gossip does not know yet
	Away                 // gossip has no active announcer for it
	Released             // it is held no more, until its announcer is back
)

// Presence is how a node counts in the election. It follows from the three states above:
// see Table.presence.
type Presence uint8

// The presences.
const (
	Absent  Presence = iota // no member
	Present                 // a member that answers for its own addresses
	Held                    // a member for which another one answers
)

// A cause makes a state change. Its text appears in the log and in docs/design.md.
type cause string

// A transition leads from any of some states to another.
type transition[S comparable] struct {
	from []S
	on   cause
	to   S
}

// follow changes a state as a table says. It reports whether the table has a row for that.
func follow[S comparable](table []transition[S], state *S, on cause) bool {
	for _, row := range table {
		if row.on == on && slices.Contains(row.from, *state) {
			*state = row.to
			return true
		}
	}
	return false
}

const (
	gossipHasIt   cause = "gossip reports it alive"
	mayBeAlive    cause = "it is reported dead, but was just heard, or its machine shows nothing wrong"
	gossipLostIt  cause = "it is reported dead otherwise, or does not refute that"
	maybeOurFault cause = "it had just answered, or this node misses half of the others"
	saidGoodBye   cause = "it is gone, and has said good-bye"
	nodeDeleted   cause = "its Node is deleted"
)

var processTable = []transition[Process]{
	{[]Process{Unknown, Alive, Suspected, Left, Lost, Missed}, gossipHasIt, Alive},
	{[]Process{Alive, Suspected}, mayBeAlive, Suspected},
	{[]Process{Alive, Suspected}, gossipLostIt, Lost},
	{[]Process{Lost}, maybeOurFault, Missed},
	{[]Process{Alive, Suspected, Lost, Missed}, saidGoodBye, Left},
	{[]Process{Left, Lost, Missed}, nodeDeleted, Unknown},
}

const (
	replied        cause = "it replies"
	vouchedFor     cause = "this process starts, and a member holds it"
	missedFew      cause = "it misses 4 requests in a row"
	missedMany     cause = "it misses 10"
	announcerHeard cause = "its announcer is heard all the same"
	witnessed      cause = "another member misses it too, and most machines reply here"
	addressChanged cause = "its address for echo requests changes"
)

var machineTable = []transition[Machine]{
	{[]Machine{Unverified, Suspect, Silent, Filtered}, replied, Replying},
	{[]Machine{Unverified}, vouchedFor, Replying},
	{[]Machine{Replying}, missedFew, Suspect},
	{[]Machine{Suspect}, missedMany, Silent},
	{[]Machine{Suspect, Silent}, announcerHeard, Filtered},
	{[]Machine{Suspect, Silent}, witnessed, Dead},
	{[]Machine{Replying, Suspect, Silent, Filtered}, addressChanged, Unverified},
}

const (
	lifelineBroke   cause = "the connection to its announcer breaks"
	exitUnconfirmed cause = "gossip does not confirm the exit"
	announcerGone   cause = "its announcer stops, is lost or is passive"
	announcerBack   cause = "its announcer is active again"
	handedOver      cause = "its announcer drained, or left for good"
	nodeForbids     cause = "its Node is cordoned, drained, not Ready or deleted, or stand-ins are off"
	timeIsUp        cause = "membership.standIn has passed"
	machineSilent   cause = "the machine is silent"
	peerReleased    cause = "another member has released it"
)

// Ending is why a check ends a hold. Its text appears in the log and in docs/design.md.
type Ending string

// The endings.
const (
	NotForwarding  Ending = "it no longer answers a SYN"
	NoSign         Ending = "neither a Service nor its kubelet answers"
	MACUnanswered  Ending = "it no longer answers at its MAC"
	StandInUnheard Ending = "a third node does not hear its stand-in"
)

var holdTable = []transition[Hold]{
	{[]Hold{Attended, Exited}, lifelineBroke, Exited},
	{[]Hold{Exited}, exitUnconfirmed, Attended},
	{[]Hold{Attended, Exited}, announcerGone, Away},
	{[]Hold{Exited, Away, Released}, announcerBack, Attended},
	{[]Hold{Away}, handedOver, Released},
	{[]Hold{Away}, nodeForbids, Released},
	{[]Hold{Away}, timeIsUp, Released},
	{[]Hold{Away}, machineSilent, Released},
	{[]Hold{Away}, cause(NotForwarding), Released},
	{[]Hold{Away}, cause(NoSign), Released},
	{[]Hold{Away}, cause(MACUnanswered), Released},
	{[]Hold{Away}, cause(StandInUnheard), Released},
	{[]Hold{Away}, peerReleased, Released},
}

// presence is the one answer to whether a node is a member, and how.
func (t *Table) presence(m *member) Presence {
	switch c := m.machine; {
	case t.holds(c) && c.hold != Attended:
		return Held
	case !m.live() || m.said.leaving:
		return Absent
	case c != nil && c.state == Dead && !c.said.precedes(m.said):
		return Absent
	}
	return Present
}

// holds tells whether a machine is held, or would be if its announcer went. Nil is not.
func (t *Table) holds(c *machine) bool {
	return c != nil && t.allWatch && c.verified() && c.hold != Released && c.allowed && c.links.seq > 0
}

// String returns the name of the state.
func (p Process) String() string {
	return [...]string{"Unknown", "Alive", "Suspected", "Left", "Lost", "Missed"}[p]
}

// String returns the name of the state.
func (m Machine) String() string {
	return [...]string{"Unverified", "Replying", "Suspect", "Silent", "Filtered", "Dead"}[m]
}

// String returns the name of the state.
func (h Hold) String() string { return [...]string{"Attended", "Exited", "Away", "Released"}[h] }
