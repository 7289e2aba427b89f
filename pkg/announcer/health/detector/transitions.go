package detector

import (
	"cmp"
	"slices"
)

// This file defines a member's three state machines as tables: process, host and hold. States
// change only through moveProcess, moveMachine and moveHold. A test compares the tables with
// README.md. In the descriptions, "it" is the member or its host.

// An event is an input to the state machines.
type event string

// A guard is the condition of a row, and has no side effects. The zero guard is always true.
type guard struct {
	text  string // for README.md and the log
	holds func(*step, *member) bool
}

// A row is a transition from any of several states to a new state.
type row[S comparable] struct {
	from []S
	on   event
	when guard
	to   S
}

// firstRow returns the first transition in table that matches the state and event, and whose guard
// is true for m. It returns false if there is none.
func firstRow[S comparable](table []row[S], state S, on event, s *step, m *member) (row[S], bool) {
	for _, r := range table {
		if r.on != on || !slices.Contains(r.from, state) {
			continue
		}
		if r.when.holds == nil || r.when.holds(s, m) {
			return r, true
		}
	}
	return row[S]{}, false
}

// The events.
const (
	reportedAlive   event = "gossip reports it alive"
	reportedDead    event = "gossip reports it dead"
	pingAnswered    event = "it answers a gossip ping"
	notRefuted      event = "its death is not refuted"
	goodByeArrived  event = "its good-bye arrives"
	majorityLost    event = "this node loses half of the members, or is in a minority"
	uplinkLost      event = "this node has neither a gateway nor an API server"
	nobodyHeard     event = "this node receives no gossip"
	othersHaveIt    event = "another member still lists it, long after its loss"
	nodeUnlisted    event = "its Node is deleted"
	replied         event = "it replies"
	vouchedFor      event = "this process starts, and a member vouches for the host"
	missesCounted   event = "a round ends"
	judged          event = "its missed pings are evaluated"
	addressChanged  event = "its ping address changes"
	stoppedWatching event = "its announcer does not ping other hosts"
	announcerActive event = "its announcer is active"
	announcerGone   event = "its announcer stops, is lost or is passive"
	missedReturned  event = "its Missed announcer returns"
	newerHoldShared event = "a member vouches for a later instance or incarnation"
	exitNoticed     event = "the connection to its announcer breaks"
	holdBegan       event = "the hold begins"
	reviewed        event = "it is reviewed"
)

// The guards of processTable.
var (
	always guard

	saidGoodBye    = guard{"it has sent a good-bye", func(_ *step, m *member) bool { return m.meta.leaving }}
	machineReplies = guard{"its host looks healthy, and it has sent no good-bye", (*step).machineLooksHealthy}
	justHeard      = guard{"it has just sent a packet, but no good-bye", (*step).justHeard}
	maybeOurFault  = guard{"it had just answered, or this node may be cut off", (*step).mayBeOwnFault}
)

var (
	liveProcess = []Process{Alive, Suspected, Pinged, Refuting}
	anyProcess  = append(slices.Clone(liveProcess), Unknown, Left, Lost, Missed)
)

// processTable contains the transitions of a member's announcer, which gossip drives.
var processTable = []row[Process]{
	{anyProcess, reportedAlive, always, Alive},
	{liveProcess, reportedDead, machineReplies, Pinged},
	{liveProcess, reportedDead, justHeard, Suspected},
	{[]Process{Pinged}, pingAnswered, always, Refuting},
	{liveProcess, notRefuted, saidGoodBye, Left},
	{liveProcess, notRefuted, maybeOurFault, Missed},
	{liveProcess, notRefuted, always, Lost},
	{[]Process{Lost}, majorityLost, always, Missed},
	{[]Process{Lost}, uplinkLost, always, Missed},
	{[]Process{Lost}, nobodyHeard, always, Missed},
	{[]Process{Lost}, othersHaveIt, always, Missed},
	{[]Process{Lost, Missed}, goodByeArrived, always, Left},
	{[]Process{Left, Lost, Missed}, nodeUnlisted, always, Unknown},
}

// The guards of machineTable.
var (
	rateLimitOver = guard{"it has answered 100 pings at the full rate", func(_ *step, m *member) bool { return m.machine.rateTest.passed() }}
	vouchedSince  = guard{"a member has vouched for it since the suspicion", func(_ *step, m *member) bool { return m.machine.vouchedAt.After(m.machine.suspectedAt) }}
	missedFew     = guard{"it has missed 4 pings in a row", func(_ *step, m *member) bool { return m.machine.misses.suspect() }}
	missedMany    = guard{"it has missed 10 pings in a row", func(_ *step, m *member) bool { return m.machine.misses.silent() }}
	filteredAgain = guard{"its announcer responds, and it was already Filtered in the last minute", (*step).silentButHeardAgain}
	filtered      = guard{"its announcer responds", (*step).silentButHeard}
	allFiltered   = guard{"no host answers pings, but gossip arrives", (*step).filteredLikeAll}
	witnessed     = guard{"another member confirms the failure, and most hosts reply", (*step).hasWitness}
	allSilent     = guard{"its announcer is down, and half of the hosts do not reply", func(s *step, m *member) bool {
		return s.silentWithoutAnnouncer(m) && !s.mostMachinesReply()
	}}
	allUnheard       = guard{"its announcer does not respond, and half of the hosts do not reply", (*step).silentWithHalf}
	mostReply        = guard{"most hosts reply again", func(s *step, _ *member) bool { return s.mostMachinesReply() }}
	newIncarnation   = guard{"it has a new instance or incarnation", func(_ *step, m *member) bool { return m.machine.meta.supersededBy(m.meta) }}
	holdReleased     = guard{"its hold is Released", func(_ *step, m *member) bool { return m.machine.hold == Released }}
	deathUnconfirmed = guard{"gossip has not confirmed the death", func(s *step, m *member) bool {
		return !m.machine.away() && s.overdue(m.machine.diedAt)
	}}
	deathExcused = guard{"its announcer responds, and no death notice is pending", func(s *step, m *member) bool {
		heardSinceDeath := s.connectivity.lastPacketFrom[m.address.Addr()].After(m.machine.diedAt)
		return m.live() && m.deathNotice == nil && heardSinceDeath
	}}
	abandonedReturns = guard{"its hold is Abandoned, and it has a new instance or incarnation", func(_ *step, m *member) bool {
		return m.machine.hold == Abandoned && m.machine.meta.supersededBy(m.meta)
	}}
	abandonedWrongly = guard{"its hold is Abandoned, and gossip has not confirmed the exit", func(s *step, m *member) bool {
		return m.machine.hold == Abandoned && s.overdue(m.machine.holdSince)
	}}
	nothingLeft = guard{"its announcer is down, and it has no Node or never replies", func(_ *step, m *member) bool {
		hasNoNode := m.machine.limit.Refused == nodeDeleted
		neverReplies := m.machine.noEcho() && !m.machine.borrowed
		return m.machine.away() && (hasNoNode || neverReplies)
	}}
)

var (
	notDead     = []Machine{Unverified, Replying, Suspect, Silent, Filtered, RateLimited, Unreachable}
	unanswering = []Machine{Suspect, Silent, Unreachable}
	anyMachine  = append(slices.Clone(notDead), Dead)
)

// machineTable contains the transitions of a member's host, which pings drive.
var machineTable = []row[Machine]{
	{[]Machine{Unverified, Replying, Suspect, Silent, Filtered}, replied, always, Replying},
	{[]Machine{RateLimited}, replied, rateLimitOver, Replying},
	{[]Machine{Unreachable}, replied, vouchedSince, Replying},
	{[]Machine{Unverified}, vouchedFor, always, Replying},
	{[]Machine{Replying}, missesCounted, missedFew, Suspect},
	{[]Machine{Suspect}, missesCounted, missedMany, Silent},
	{unanswering, judged, filteredAgain, RateLimited},
	{unanswering, judged, filtered, Filtered},
	{unanswering, judged, witnessed, Dead},
	{unanswering, judged, allFiltered, Filtered},
	{unanswering, judged, allSilent, Forgotten},
	{[]Machine{Silent}, judged, allUnheard, Unreachable},
	{[]Machine{Unreachable}, judged, mostReply, Silent},
	{[]Machine{Unreachable}, announcerGone, always, Forgotten},
	{notDead, addressChanged, always, Unverified},
	{notDead, announcerActive, holdReleased, Forgotten},
	{notDead, announcerActive, abandonedReturns, Forgotten},
	{notDead, reviewed, abandonedWrongly, Forgotten},
	{[]Machine{Dead}, announcerActive, newIncarnation, Forgotten},
	{[]Machine{Dead}, missedReturned, always, Forgotten},
	{[]Machine{Dead}, reviewed, deathUnconfirmed, Forgotten},
	{[]Machine{Dead}, reviewed, deathExcused, Forgotten},
	{anyMachine, reviewed, nothingLeft, Forgotten},
	{anyMachine, newerHoldShared, holdReleased, Forgotten},
	{anyMachine, stoppedWatching, always, Forgotten},
}

// The guards of holdTable.
var (
	exitUnconfirmed = guard{"gossip has not confirmed the exit", func(s *step, m *member) bool { return s.overdue(m.machine.holdSince) }}
	newInstance     = guard{"it is a new process", func(_ *step, m *member) bool { return m.machine.meta.instanceID != m.meta.instanceID }}
)

// holdTable decides whether a node keeps its IPs without an announcer. If a row ends the hold, the
// text of its guard, or else of its event, becomes the ReleaseReason.
var holdTable = []row[Hold]{
	{[]Hold{Attended, Exited}, exitNoticed, always, Exited},
	{[]Hold{Exited}, reviewed, exitUnconfirmed, Attended},
	{[]Hold{Exited}, announcerActive, newInstance, Attended},
	{[]Hold{Attended, Exited}, announcerGone, always, Away},
	{[]Hold{Away, Released}, announcerActive, always, Attended},
	releaseRow(holdBegan, machineSilent, func(_ *step, m *member) bool { return m.machine.state == Dead }),
	releaseRow(holdBegan, announcerDrained, func(_ *step, m *member) bool { return m.machine.meta.draining }),
	releaseRow(holdBegan, announcerLeft, func(_ *step, m *member) bool { return m.live() && m.meta.leaving && !m.meta.restarting }),
	releaseRow(judged, machineSilent, func(s *step, m *member) bool { return m.machine.state == Dead || s.silentWithoutAnnouncer(m) }),
	limitRow(standInsOff),
	limitRow(nodeDeleted),
	limitRow(nodeDeleting),
	limitRow(nodeNotReady),
	limitRow(nodeDrained),
	limitRow(nodeCordoned),
	limitRow(nodeTainted),
	limitRow(AnswersDropped),
	releaseRow(reviewed, memberTooOld, func(s *step, _ *member) bool { return !s.allWatchMachines() }),
	releaseRow(reviewed, holdExpired, func(s *step, m *member) bool { return s.now.Sub(m.machine.holdSince) >= m.machine.limit.Duration }),
	{[]Hold{Away}, event(NodeGone), always, Released},
	{[]Hold{Away}, event(NotForwarding), always, Released},
	{[]Hold{Away}, event(NoSign), always, Released},
	{[]Hold{Away}, event(MACUnanswered), always, Released},
	{[]Hold{Away}, event(StandInUnheard), always, Released},
	{[]Hold{Away}, event(memberReleased), always, Released},

	// In a large cluster, gossip needs seconds to confirm an exit. A node that serves no traffic is
	// released without waiting for that.
	{[]Hold{Exited}, event(NodeGone), always, Abandoned},
	{[]Hold{Exited}, event(NotForwarding), always, Abandoned},
	{[]Hold{Exited}, event(NoSign), always, Abandoned},
	{[]Hold{Exited}, event(memberReleased), always, Abandoned},
	{[]Hold{Abandoned}, announcerGone, always, Released},
}

// releaseRow returns a holdTable transition from Away to Released, with the given event, reason and
// condition.
func releaseRow(on event, why ReleaseReason, holds func(*step, *member) bool) row[Hold] {
	return row[Hold]{[]Hold{Away}, on, guard{string(why), holds}, Released}
}

// limitRow returns the holdTable transition that ends a hold at a review if HoldLimit.Refused
// equals why.
func limitRow(why ReleaseReason) row[Hold] {
	return releaseRow(reviewed, why, func(_ *step, m *member) bool { return m.machine.limit.Refused == why })
}

// moveProcess applies an event to m's process state, and reports whether a row of processTable
// matched.
func (s *step) moveProcess(m *member, on event) bool {
	r, fits := firstRow(processTable, m.process, on, s, m)
	if fits {
		m.process = r.to
	}
	return fits
}

// moveMachine applies an event to m's host state, and reports whether a row of machineTable
// matched. It does nothing if m has no host record. A transition to Forgotten removes the record,
// and is the only way to do so.
func (s *step) moveMachine(m *member, on event) bool {
	mach := m.machine
	if mach == nil {
		return false
	}
	r, fits := firstRow(machineTable, mach.state, on, s, m)

	// An Unreachable member was Absent without a death notice, so it must be notified when it
	// returns.
	comesBack := mach.state == Unreachable && r.to != Dead && r.to != Forgotten
	if fits && comesBack {
		s.noteMissedReturn(m)
	}
	if fits {
		mach.state = r.to
	}
	if mach.state == Forgotten {
		m.machine = nil
	}
	return fits
}

// moveHold applies an event to m's hold state, and reports whether a row of holdTable matched. If
// the hold ends, it records the reason. m must have a host record.
func (s *step) moveHold(m *member, on event) bool {
	mach := m.machine
	wasReleased := mach.released()
	r, fits := firstRow(holdTable, mach.hold, on, s, m)
	if fits {
		mach.hold = r.to
	}
	if mach.released() && !wasReleased {
		mach.reason = ReleaseReason(cmp.Or(r.when.text, string(on)))
	}
	return fits
}
