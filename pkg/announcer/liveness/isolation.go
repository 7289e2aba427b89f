package liveness

import (
	"net/netip"
	"slices"
	"time"
)

// This file has all evidence that the fault may be this node's own. Each piece keeps it
// from accusing others. Only Isolated leaves the package: plan.Confidence weighs it.

const (
	// gatherFor is how long after a cut not all members may be back.
	gatherFor = 2 * time.Second

	// lossCountsFor is how long a lost member may be alive behind a cut. Later it is
	// more likely switched off.
	lossCountsFor = time.Minute
)

// hearing is when this node last heard whom.
type hearing struct {
	last time.Time                // any authentic packet; at first, the start of this process
	from map[netip.Addr]time.Time // the same by sender

	silence  time.Time // when a Tick last found that no member is heard
	echoLoss time.Time // when half of the watched machines last missed their requests
	reported bool      // Isolated, as of the last Tick
}

func (h *hearing) note(from netip.Addr, now time.Time) {
	if _, known := h.from[from]; !known && len(h.from) >= maxMembers {
		clear(h.from) // they are soon heard again
	}
	h.last, h.from[from] = now, now
}

// Isolated tells whether no member has been heard for Settings.Quiet, though there are
// others, or were until they were lost. It lasts two seconds longer than the silence,
// because members come back one after the other.
func (t *Table) Isolated(now time.Time) bool {
	return t.hearsNobody(now) || now.Sub(t.hearing.silence) < gatherFor
}

func (t *Table) hearsNobody(now time.Time) bool {
	return now.Sub(t.hearing.last) >= t.settings.Quiet+t.self.silence &&
		slices.ContainsFunc(t.members, func(m *member) bool { return m.process != Unknown && m.process != Left })
}

// watchIsolation reports when Isolated changes, which no event tells of.
func (s *step) watchIsolation() {
	if s.hearsNobody(s.now) {
		s.hearing.silence = s.now
	}
	if isolated := s.Isolated(s.now); isolated != s.hearing.reported {
		s.hearing.reported, s.Changed = isolated, true
	}
}

// excuses tells whether the loss of a live member may be this node's fault. A wrong death
// notice moves the addresses of a sound node, while a missing one only saves it a settling.
func (s *step) excuses(m *member) bool {
	if m.suspected() && m.since.Sub(m.answered) < s.settings.Grace || s.Isolated(s.now) || s.unanswered() {
		return true
	}
	return !s.mayAccuse() && (m.machine == nil || m.machine.state != Dead)
}

// unanswered tells whether the members have ceased to answer this node's pings, so that they
// may not hear it. Where only TCP passes they never did.
func (s *step) unanswered() bool {
	return !s.self.lastAnswered.IsZero() && s.now.Sub(s.self.lastAnswered) > 2*s.settings.Grace
}

// excuseMassLoss blames this node if it has lately lost several members, and half of all or
// more. That excuses earlier losses too: the others may take those members back, unseen from here.
// If the halves of an even split blamed each other, every node would settle after it.
func (s *step) excuseMassLoss() {
	gone := func(m *member) bool {
		return (m.process == Lost || m.process == Missed) && s.now.Sub(m.since) <= lossCountsFor
	}
	if lost := s.count(gone); lost < 2 || lost < s.count((*member).live)+1 {
		return
	}
	s.excuseAll(majorityLost)
}

// excuseAll spares all lost members their death notice.
func (s *step) excuseAll(because event) {
	for _, m := range s.members {
		s.moveProcess(m, because)
	}
}

// watchEchoLoss notes when half of the watched machines, this one counted, miss their requests.
func (s *step) watchEchoLoss() {
	watched, missing := 1, 0
	for c := range s.machines() {
		if c.watched && !c.over() {
			watched++
			if c.misses.suspect() {
				missing++
			}
		}
	}
	if 2*missing >= watched {
		s.hearing.echoLoss = s.now
	}
}

// mayAccuse tells whether enough machines reply for the silence of one to be its own fault.
func (s *step) mayAccuse() bool { return s.now.Sub(s.hearing.echoLoss) >= gatherFor }
