package detector

import (
	"cmp"
	"slices"
)

// This file defines a member's three state machines as tables: process, host and hold. States
// change only through moveProcess, moveHost and moveHold. A test compares the tables with
// README.md. In the descriptions, "it" is the member or its host.

// An event is an input to the state machines.
type event string

// A guard is the condition of a row, and has no side effects. The zero guard is always true.
type guard struct {
	text    string // for README.md and the log
	applies func(*step, *member) bool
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
		if r.when.applies == nil || r.when.applies(s, m) {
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
	nothingReceived event = "this node receives no gossip"
	othersHaveIt    event = "another member still lists it, long after its loss"
	nodeUnlisted    event = "its Node is deleted"
	replied         event = "it replies"
	vouchedFor      event = "this process starts, and a member vouches for the host"
	missesCounted   event = "a round ends"
	evaluated       event = "its missed pings are evaluated"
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

	sentGoodBye   = guard{"it has sent a good-bye", func(_ *step, m *member) bool { return m.meta.leaving }}
	hostReplies   = guard{"its host looks healthy, and it has sent no good-bye", (*step).hostLooksHealthy}
	recentPacket  = guard{"it has just sent a packet, but no good-bye", (*step).recentPacket}
	maybeOurFault = guard{"it had just answered, or this node may be cut off", (*step).mayBeOwnFault}
)

var (
	liveProcess = []Process{Alive, Suspected, Pinged, Refuting}
	anyProcess  = append(slices.Clone(liveProcess), Unknown, Left, Lost, Missed)
)

// processTable contains the transitions of a member's announcer, which gossip drives.
var processTable = []row[Process]{
	{anyProcess, reportedAlive, always, Alive},
	{liveProcess, reportedDead, hostReplies, Pinged},
	{liveProcess, reportedDead, recentPacket, Suspected},
	{[]Process{Pinged}, pingAnswered, always, Refuting},
	{liveProcess, notRefuted, sentGoodBye, Left},
	{liveProcess, notRefuted, maybeOurFault, Missed},
	{liveProcess, notRefuted, always, Lost},
	{[]Process{Lost}, majorityLost, always, Missed},
	{[]Process{Lost}, uplinkLost, always, Missed},
	{[]Process{Lost}, nothingReceived, always, Missed},
	{[]Process{Lost}, othersHaveIt, always, Missed},
	{[]Process{Lost, Missed}, goodByeArrived, always, Left},
	{[]Process{Left, Lost, Missed}, nodeUnlisted, always, Unknown},
}

// The guards of hostTable.
var (
	rateLimitOver = guard{"it has answered 100 pings at the full rate", func(_ *step, m *member) bool { return m.host.rateTest.passed() }}
	vouchedSince  = guard{"a member has vouched for it since the suspicion", func(_ *step, m *member) bool { return m.host.vouchedAt.After(m.host.suspectedAt) }}
	missedFew     = guard{"it has missed 4 pings in a row", func(_ *step, m *member) bool { return m.host.misses.suspect() }}
	missedMany    = guard{"it has missed 10 pings in a row", func(_ *step, m *member) bool { return m.host.misses.silent() }}
	filteredAgain = guard{"its announcer responds, and it was already Filtered in the last minute", (*step).pingsFilteredAgain}
	filtered      = guard{"its announcer responds", (*step).pingsFiltered}
	allFiltered   = guard{"no host answers pings, but gossip arrives", (*step).filteredLikeAll}
	peerConfirmed = guard{"another member confirms the failure, and most hosts reply", (*step).confirmedByPeer}
	allSilent     = guard{"its announcer is down, and half of the hosts do not reply", func(s *step, m *member) bool {
		return s.silentWithoutAnnouncer(m) && !s.mostHostsReply()
	}}
	halfUnreachable  = guard{"its announcer does not respond, and half of the hosts do not reply", (*step).silentWithHalf}
	mostReply        = guard{"most hosts reply again", func(s *step, _ *member) bool { return s.mostHostsReply() }}
	newIncarnation   = guard{"it has a new instance or incarnation", func(_ *step, m *member) bool { return m.host.meta.supersededBy(m.meta) }}
	holdReleased     = guard{"its hold is Released", func(_ *step, m *member) bool { return m.host.hold == Released }}
	deathUnconfirmed = guard{"gossip has not confirmed the death", func(s *step, m *member) bool {
		return !m.host.away() && s.overdue(m.host.diedAt)
	}}
	deathExcused = guard{"its announcer responds, and no death notice is pending", func(s *step, m *member) bool {
		packetSinceDeath := s.connectivity.lastPacketFrom[m.address.Addr()].After(m.host.diedAt)
		return m.live() && m.deathNotice == nil && packetSinceDeath
	}}
	abandonedReturns = guard{"its hold is Abandoned, and it has a new instance or incarnation", func(_ *step, m *member) bool {
		return m.host.hold == Abandoned && m.host.meta.supersededBy(m.meta)
	}}
	abandonedWrongly = guard{"its hold is Abandoned, and gossip has not confirmed the exit", func(s *step, m *member) bool {
		return m.host.hold == Abandoned && s.overdue(m.host.holdSince)
	}}
	nothingLeft = guard{"its announcer is down, and it has no Node or never replies", func(_ *step, m *member) bool {
		hasNoNode := m.host.limit.Refused == nodeDeleted
		neverReplies := m.host.noEcho() && !m.host.borrowed
		return m.host.away() && (hasNoNode || neverReplies)
	}}
)

var (
	notDead     = []HostState{Unverified, Replying, Suspect, Silent, Filtered, RateLimited, Unreachable}
	unanswering = []HostState{Suspect, Silent, Unreachable}
	anyHost     = append(slices.Clone(notDead), Dead)
)

// hostTable contains the transitions of a member's host, which pings drive.
var hostTable = []row[HostState]{
	{[]HostState{Unverified, Replying, Suspect, Silent, Filtered}, replied, always, Replying},
	{[]HostState{RateLimited}, replied, rateLimitOver, Replying},
	{[]HostState{Unreachable}, replied, vouchedSince, Replying},
	{[]HostState{Unverified}, vouchedFor, always, Replying},
	{[]HostState{Replying}, missesCounted, missedFew, Suspect},
	{[]HostState{Suspect}, missesCounted, missedMany, Silent},
	{unanswering, evaluated, filteredAgain, RateLimited},
	{unanswering, evaluated, filtered, Filtered},
	{unanswering, evaluated, peerConfirmed, Dead},
	{unanswering, evaluated, allFiltered, Filtered},
	{unanswering, evaluated, allSilent, Forgotten},
	{[]HostState{Silent}, evaluated, halfUnreachable, Unreachable},
	{[]HostState{Unreachable}, evaluated, mostReply, Silent},
	{[]HostState{Unreachable}, announcerGone, always, Forgotten},
	{notDead, addressChanged, always, Unverified},
	{notDead, announcerActive, holdReleased, Forgotten},
	{notDead, announcerActive, abandonedReturns, Forgotten},
	{notDead, reviewed, abandonedWrongly, Forgotten},
	{[]HostState{Dead}, announcerActive, newIncarnation, Forgotten},
	{[]HostState{Dead}, missedReturned, always, Forgotten},
	{[]HostState{Dead}, reviewed, deathUnconfirmed, Forgotten},
	{[]HostState{Dead}, reviewed, deathExcused, Forgotten},
	{anyHost, reviewed, nothingLeft, Forgotten},
	{anyHost, newerHoldShared, holdReleased, Forgotten},
	{anyHost, stoppedWatching, always, Forgotten},
}

// The guards of holdTable.
var (
	exitUnconfirmed = guard{"gossip has not confirmed the exit", func(s *step, m *member) bool { return s.overdue(m.host.holdSince) }}
	newInstance     = guard{"it is a new process", func(_ *step, m *member) bool { return m.host.meta.instanceID != m.meta.instanceID }}
)

// holdTable decides whether a node keeps its IPs without an announcer. If a row ends the hold, the
// text of its guard, or else of its event, becomes the ReleaseReason.
var holdTable = []row[Hold]{
	{[]Hold{Attended, Exited}, exitNoticed, always, Exited},
	{[]Hold{Exited}, reviewed, exitUnconfirmed, Attended},
	{[]Hold{Exited}, announcerActive, newInstance, Attended},
	{[]Hold{Attended, Exited}, announcerGone, always, Away},
	{[]Hold{Away, Released}, announcerActive, always, Attended},
	releaseRow(holdBegan, hostSilent, func(_ *step, m *member) bool { return m.host.state == Dead }),
	releaseRow(holdBegan, announcerDrained, func(_ *step, m *member) bool { return m.host.meta.draining }),
	releaseRow(holdBegan, announcerLeft, func(_ *step, m *member) bool { return m.live() && m.meta.leaving && !m.meta.restarting }),
	releaseRow(evaluated, hostSilent, func(s *step, m *member) bool { return m.host.state == Dead || s.silentWithoutAnnouncer(m) }),
	limitRow(standInsOff),
	limitRow(nodeDeleted),
	limitRow(nodeDeleting),
	limitRow(nodeNotReady),
	limitRow(nodeDrained),
	limitRow(nodeCordoned),
	limitRow(nodeTainted),
	limitRow(AnswersDropped),
	releaseRow(reviewed, memberTooOld, func(s *step, _ *member) bool { return !s.allWatchHosts() }),
	releaseRow(reviewed, holdExpired, func(s *step, m *member) bool { return s.now.Sub(m.host.holdSince) >= m.host.limit.Duration }),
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
func releaseRow(on event, why ReleaseReason, applies func(*step, *member) bool) row[Hold] {
	return row[Hold]{[]Hold{Away}, on, guard{string(why), applies}, Released}
}

// limitRow returns the holdTable transition that ends a hold at a review if HoldLimit.Refused
// equals why.
func limitRow(why ReleaseReason) row[Hold] {
	return releaseRow(reviewed, why, func(_ *step, m *member) bool { return m.host.limit.Refused == why })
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

// moveHost applies an event to m's host state, and reports whether a row of hostTable
// matched. It does nothing if m has no host record. A transition to Forgotten removes the record,
// and is the only way to do so.
func (s *step) moveHost(m *member, on event) bool {
	host := m.host
	if host == nil {
		return false
	}
	r, fits := firstRow(hostTable, host.state, on, s, m)

	// An Unreachable member was Absent without a death notice, so it must be notified when it
	// returns.
	comesBack := host.state == Unreachable && r.to != Dead && r.to != Forgotten
	if fits && comesBack {
		s.noteMissedReturn(m)
	}
	if fits {
		host.state = r.to
	}
	if host.state == Forgotten {
		m.host = nil
	}
	return fits
}

// moveHold applies an event to m's hold state, and reports whether a row of holdTable matched. If
// the hold ends, it records the reason. m must have a host record.
func (s *step) moveHold(m *member, on event) bool {
	host := m.host
	wasReleased := host.released()
	r, fits := firstRow(holdTable, host.hold, on, s, m)
	if fits {
		host.hold = r.to
	}
	if host.released() && !wasReleased {
		host.reason = ReleaseReason(cmp.Or(r.when.text, string(on)))
	}
	return fits
}
