// Package settling decides how long a returning node leaves its IPs to other nodes. Settling is a
// hold-down with exponential backoff. Without it, a flapping node would move its IPs each time it
// returned.
//
// The package is pure. It takes the node's History and the observed state, and returns a Result
// with the phase and the history to store. Both package selfstate and the trace replay use it. Read
// settling.go first; README.md shows its table. history.go computes the length of the wait.
package settling

import (
	"slices"
	"time"
)

// Phase is a state of the hold-down state machine.
type Phase uint8

// The phases. Other nodes are preferred only during Settling.
const (
	Starting    Phase = iota // the announcer has not joined the election yet
	Founding                 // it has seen no established member, so it is a founder of a new cluster
	Resuming                 // its node kept its IPs during the restart
	Settling                 // it waits for the hold-down to end
	Established              // nodes that join from now on are not founders
	Stopped                  // it has stopped cleanly
)

// String returns the name of the phase.
func (p Phase) String() string {
	return [...]string{"Starting", "Founding", "Resuming", "Settling", "Established", "Stopped"}[p]
}

// maxFounderDepartures is how many recent departures a node may have and still skip the hold-down
// in a new cluster. A power cut stops every node once, and the first to restart must not get all
// IPs. A node that keeps failing is damped in a new cluster too.
const maxFounderDepartures = 1

// founderServingDelay is how long a founder in a majority needs to take its IPs. After that, a
// hold-down would move them again. Before that, it may still be discovering the members one by one.
const founderServingDelay = 2 * time.Second

// Inputs is the observed state that Step evaluates.
type Inputs struct {
	Settle time.Duration // membership.settle

	Preceded bool // the announcer has met a member that was established before it
	Resumed  bool // the node had kept its IPs through a stand-in when this process started
	Covered  bool // the other members would stand in for the node again
	Deaths   int  // how often the other members have declared this process dead

	Fit bool // the node is healthy and forwards traffic

	InMajority time.Duration // for how long the node has not been cut off
	Members    int           // how many members there are
	Settling   int           // how many members are settling

	Stopping bool // the announcer stops cleanly
}

// State is one announcer's hold-down state. Only Step changes it.
type State struct {
	phase     Phase
	history   History
	deaths    int       // how many death notices have been handled
	joined    time.Time // when the announcer began to take part; zero while Starting
	waitBegan time.Time // when the last wait began; zero: there was none
	waitEnds  time.Time // while Settling, when the wait ends; otherwise when the last one was to end
	clean     bool      // the previous process left cleanly, and this one has not been declared dead
	readyAt   time.Time // see Result.ReadyAt
}

// New returns the hold-down state of a starting announcer, given the node's stored history.
func New(now time.Time, h History) *State { return &State{history: h.Sane(now)} }

// Result is the outcome of a step.
type Result struct {
	Phase    Phase
	Settling bool // other nodes are to be preferred

	// LeftCleanly is true if the node is Settling after a clean stop, so that the wait ends as soon
	// as it is Fit.
	LeftCleanly bool

	// Next is when the current phase times out, or zero if it never does.
	Next time.Time

	// ReadyAt is when a rollout may proceed to the next node. It is at most Settle after the start,
	// so that a long hold-down cannot block the release that fixes its cause.
	ReadyAt time.Time

	// Wait is the remaining hold-down time. It is set only if this step has changed it.
	Wait       time.Duration
	Began      bool // the wait is new, and not only shortened
	Departures int  // how many departures counted for the new wait

	History History // to be stored; nil if it has not changed
}

// A transition is one row of the table.
type transition struct {
	from   []Phase
	when   string // for README.md
	guard  func(*step) bool
	to     Phase
	action func(*step) // runs after the change of phase
}

// takingPart are the phases in which the announcer takes part in the election.
var takingPart = []Phase{Founding, Resuming, Settling, Established}

// table lists all transitions. Step applies the first matching row, repeatedly, until none matches.
var table = []transition{
	{takingPart, "it stops cleanly", (*step).stops, Stopped, (*step).recordStop},
	{[]Phase{Starting}, "it syncs, and its node has kept its addresses", (*step).resumes, Resuming, (*step).resume},
	{[]Phase{Starting}, "it syncs in a new cluster, after one departure at most", (*step).founds, Founding, (*step).join},
	{[]Phase{Starting}, "it syncs otherwise", (*step).runs, Settling, (*step).joinLate},
	{takingPart, "other members have declared it dead", (*step).died, Settling, (*step).recordDeath},
	{[]Phase{Founding, Resuming}, "`settle` has passed", (*step).settlePassed, Established, func(*step) {}},
	{[]Phase{Founding}, "it finds an established member after 2 s in a majority", (*step).precededLate, Established, func(*step) {}},
	{[]Phase{Founding}, "it finds an established member sooner", (*step).preceded, Settling, (*step).beginWait},
	{[]Phase{Settling}, "half the members settle, or it has stand-ins and its failures began recently: the wait shrinks to three times `settle`", (*step).waitsTooLong, Settling, (*step).shorten},
	{[]Phase{Settling}, "it left cleanly, its Node is Ready, and it forwards", (*step).backFromCleanStop, Established, func(*step) {}},
	{[]Phase{Settling}, "the wait is over", (*step).waitOver, Established, func(*step) {}},
}

// Step advances the hold-down state machine with the observed state, and returns the result. The
// first call marks the moment when the announcer joins the election.
func (s *State) Step(now time.Time, f Inputs) Result {
	st := &step{State: s, now: now, inputs: f}
	if s.phase == Starting {
		s.deaths = f.Deaths // earlier deaths do not count, because the process owned nothing
		s.clean = s.history.leftCleanly(f.Settle)
	}
	for changed := true; changed; {
		changed = st.advance()
	}
	r := st.result
	r.Phase = s.phase
	r.ReadyAt = s.readyAt
	r.Settling = s.phase == Settling
	r.LeftCleanly = r.Settling && s.clean
	switch s.phase {
	case Founding, Resuming:
		r.Next = s.joined.Add(f.Settle)
	case Settling:
		r.Next = s.waitEnds
	}
	return r
}

// step is the context of one call of Step.
type step struct {
	*State
	now    time.Time
	inputs Inputs
	result Result
}

// advance applies the first matching transition, and reports whether there was one.
func (s *step) advance() bool {
	for _, t := range table {
		if slices.Contains(t.from, s.phase) && t.guard(s) {
			s.phase = t.to
			t.action(s)
			return true
		}
	}
	return false
}

// Guards for table. The text of each row describes its guard.

func (s *step) stops() bool        { return s.inputs.Stopping }
func (s *step) runs() bool         { return !s.inputs.Stopping }
func (s *step) resumes() bool      { return s.runs() && s.inputs.Resumed }
func (s *step) preceded() bool     { return s.inputs.Preceded }
func (s *step) died() bool         { return s.deaths < s.inputs.Deaths }
func (s *step) settlePassed() bool { return s.now.Sub(s.joined) >= s.inputs.Settle }
func (s *step) waitOver() bool     { return !s.now.Before(s.waitEnds) }

func (s *step) backFromCleanStop() bool { return s.clean && s.inputs.Fit }

func (s *step) precededLate() bool { return s.preceded() && s.inputs.InMajority >= founderServingDelay }

// founds reports whether the announcer may skip the hold-down because it starts in a new cluster
// and has not been flapping.
func (s *step) founds() bool {
	if !s.runs() || s.preceded() {
		return false
	}
	// This start is itself a departure if the previous process crashed.
	return s.history.With(Event{s.now, Start}).Departures(s.now) <= maxFounderDepartures
}

// shortWait returns the length of a shortened hold-down, three times Settle. It applies when IPs
// should soon be spread evenly again.
func (s *step) shortWait() time.Duration { return 3 * s.inputs.Settle }

// waitsTooLong reports whether the current hold-down should be shortened. If half of the members
// are settling, the cause is not this node, and the others would carry too much load. And if this
// node's failures are not chronic, stand-ins (proxy ARP by other nodes) can absorb its restarts.
func (s *step) waitsTooLong() bool { return s.shortenedEnd().Before(s.waitEnds) }

// shortenedEnd returns when the hold-down would end if it were shortened, or waitEnds if there is
// no reason to shorten it.
func (s *step) shortenedEnd() time.Time {
	switch f := s.inputs; {
	case f.Covered && !s.history.Chronic(s.now):
		return s.waitBegan.Add(s.shortWait()) // regardless of when Covered became true
	case f.Settling > 1 && 2*f.Settling >= f.Members:
		return s.now.Add(s.shortWait())
	}
	return s.waitEnds
}

// shorten moves the end of the hold-down to shortenedEnd, and puts the remaining time in the
// result.
func (s *step) shorten() {
	s.waitEnds = s.shortenedEnd()
	s.result.Wait = max(s.waitEnds.Sub(s.now), 0)
}

// beginWait starts a hold-down whose length depends on the node's recent departures. It never
// shortens a running hold-down.
func (s *step) beginWait() {
	s.result.Began = true
	s.result.Departures = s.history.Departures(s.now)
	s.waitBegan = s.now
	if until := s.now.Add(s.history.Wait(s.now, s.inputs.Settle)); until.After(s.waitEnds) {
		s.waitEnds = until
	}
	s.result.Wait = s.waitEnds.Sub(s.now)
}

// join records that the announcer has joined the election, and adds a Start event to the history.
func (s *step) join() {
	s.joined = s.now
	s.record(Start)
}

// joinLate records that the announcer has joined the election, starts its hold-down, and delays its
// readiness by Settle.
func (s *step) joinLate() {
	s.join()
	s.beginWait()
	s.readyAt = s.now.Add(s.inputs.Settle)
}

// resume records a start after which the node still has its IPs. Such a restart is not a departure,
// so the previous Stop event is removed from the history. In an established cluster readiness is
// still delayed, to give BGP sessions time to return during a rollout.
func (s *step) resume() {
	s.joined = s.now
	if s.preceded() {
		s.readyAt = s.now.Add(s.inputs.Settle)
	}
	if last := len(s.history) - 1; last >= 0 && s.history[last].Kind == Stop {
		s.history = s.history[:last]
		s.result.History = s.history
	}
	if len(s.history) == 0 {
		s.record(Start) // otherwise the next process would treat the node as new
	}
}

// recordDeath records that other members have declared this process dead, and starts a new
// hold-down.
func (s *step) recordDeath() {
	s.deaths++
	s.clean = false
	s.record(Death)
	s.beginWait()
}

func (s *step) recordStop() { s.record(Stop) }

// record appends an event to the history, and puts the history in the result for storing. It strips
// the monotonic clock reading, so that the event behaves as it will when read from the file.
func (s *step) record(kind Kind) {
	s.history = s.history.With(Event{s.now.Round(0), kind})
	s.result.History = s.history
}
