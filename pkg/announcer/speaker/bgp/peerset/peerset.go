// Package peerset decides which peers an FRR backend configures, and steps them through a leave,
// which is a graceful shutdown (RFC 8326). A Set takes the wanted peerings, FRR's confirmations and
// the time, and returns the peers to configure now. It is pure. Read peerset.go first.
//
// FRR confirms a configuration some time after it gets it. So each phase of a leave ends a pause
// after the confirmation, or after a timeout without one.
package peerset

import (
	"cmp"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Rules has what differs between the FRR backends.
type Rules struct {
	// PropagationDelay is how long a change takes from the backend's confirmation to the routers.
	PropagationDelay time.Duration

	// ConfirmTimeout is how long each phase of a leave waits for the backend's confirmation.
	ConfirmTimeout time.Duration

	// Closes says that a session is shut down before it is removed, in the phase Closing. Otherwise
	// it is removed at once.
	Closes bool

	// ReconnectDelay is how long the backend must be without a session before another one with the
	// same router begins.
	ReconnectDelay time.Duration

	// Excludes tells whether a session that begins would cut short one that is leaving, also one
	// with the same router. Nil: none does.
	Excludes func(begins, leaves plan.Peering) bool
}

// Phase says where a peer is between its start and the end of its leave.
type Phase int

// The phases, in order.
const (
	Waiting  Phase = iota // the session cannot begin while another one is leaving
	Active                // the session is configured with its routes
	Draining              // the router is asked to avoid the routes
	Closing               // the session is being shut down
	Left                  // the session is no longer configured
)

// Entry is a peer that the backend has, has had, or is to have.
type Entry struct {
	plan.Peering
	Phase Phase

	replaced  bool      // the session leaves because its settings have changed, and another follows
	begun     time.Time // when the leave began; zero: it has not
	confirmed time.Time // when the backend confirmed the phase Draining; zero: not yet
	closed    time.Time // when the phase Draining ended or was skipped; zero: not yet
	removed   time.Time // when the backend confirmed the phase Left; zero: not yet
}

// Leaves tells whether the entry still has a session, and is leaving.
func (e Entry) Leaves() bool { return e.Phase == Draining || e.Phase == Closing }

// Set has the entries. It is for one goroutine.
type Set struct {
	rules   Rules
	entries []*Entry // in the order of the configuration; those that it no longer has come last
}

// New returns a Set without entries.
func New(r Rules) Set { return Set{rules: r} }

// Update takes what is wanted. With ending the announcer stops: all peers leave, except those with
// graceful restart.
func (s *Set) Update(want []plan.Peering, ending bool, now time.Time) {
	before := map[string]*Entry{}
	for _, m := range s.entries {
		before[Key(m.Peer)] = m
	}
	var next, inherited []*Entry
	for _, w := range want {
		was := before[Key(w.Peer)]
		m := s.transition(was, w, ending, now)
		if was == nil && m.Leaves() {
			inherited = append(inherited, m)
		}
		next = append(next, m)
		delete(before, Key(w.Peer))
	}
	for _, m := range s.entries {
		if before[Key(m.Peer)] == m && m.Phase != Left && m.Phase != Waiting {
			s.leave(m, now)
			next = append(next, m)
		}
	}
	s.entries = next
	s.expire(now)
	// A session that an earlier announcer may have left is not closed if that would cut another
	// leave short.
	for _, m := range inherited {
		if slices.ContainsFunc(s.entries, func(o *Entry) bool { return !slices.Contains(inherited, o) && s.excludes(m, o) }) {
			m.Phase = Left
		}
	}
	for _, m := range s.entries {
		if m.Phase == Waiting && !slices.ContainsFunc(s.entries, func(o *Entry) bool { return s.excludes(m, o) }) {
			m.Phase = Active
		}
	}
}

func (s *Set) excludes(m, other *Entry) bool {
	return other.Leaves() && s.rules.Excludes != nil && s.rules.Excludes(m.Peering, other.Peering)
}

// transition returns a peer's next entry, given its current one and what is wanted. m is nil for a
// new peer.
func (s *Set) transition(m *Entry, w plan.Peering, ending bool, now time.Time) *Entry {
	leaves := w.Leaving != "" || ending && w.Peer.GracefulRestart == 0
	same := m != nil && SameSession(m.Peer, w.Peer) && (s.rules.Excludes == nil || !s.rules.Excludes(w, m.Peering))
	switch {
	case leaves && m == nil: // an earlier announcer may have left the session in FRR
		m = &Entry{Peering: w, begun: now}
		m.Leaving, m.Routes = cmp.Or(m.Leaving, plan.Draining), nil // a session that is closed needs none
		s.close(m, now)
	case leaves && m.Phase == Waiting:
		return &Entry{Peering: w, Phase: Left}
	case leaves:
		if len(w.Routes) == 0 {
			w.Routes = m.Routes // they are to be avoided before they go
		}
		if !same {
			w.Peer, w.ASN = m.Peer, m.ASN // it is that session that ends
		}
		m.Peering = w
		s.leave(m, now)
	case m == nil || m.Phase == Waiting || m.Phase == Left && (same || s.mayReconnect(m, now)):
		return &Entry{Peering: w}
	case same:
		return &Entry{Peering: w, Phase: Active}
	case !ending:
		m.replaced = true
		s.leave(m, now)
	}
	return m
}

// mayReconnect tells whether another session may begin where one has left.
func (s *Set) mayReconnect(m *Entry, now time.Time) bool {
	return !m.replaced || s.rules.ReconnectDelay == 0 || !m.removed.IsZero() && !now.Before(m.removed.Add(s.rules.ReconnectDelay))
}

// leave begins a leave, or goes on with it. A session without routes skips the phase Draining.
func (s *Set) leave(m *Entry, now time.Time) {
	m.Leaving = cmp.Or(m.Leaving, plan.Draining)
	if m.Phase == Active {
		m.Phase = Draining
		m.begun = now
	}
	if m.Phase == Draining && len(m.Routes) == 0 {
		s.close(m, now)
	}
}

func (s *Set) close(m *Entry, now time.Time) {
	m.Phase = Left
	m.closed = now
	if s.rules.Closes {
		m.Phase = Closing
	}
}

// Applied says that the backend has confirmed what Configured last returned.
func (s *Set) Applied(now time.Time) {
	for _, m := range s.entries {
		switch {
		case m.Phase == Draining && m.confirmed.IsZero():
			m.confirmed = now
		case m.Phase == Closing:
			m.Phase = Left
		case m.Phase == Left && m.removed.IsZero():
			m.removed = now
		}
	}
}

// expire ends the phases whose deadline has passed.
func (s *Set) expire(now time.Time) {
	for _, m := range s.entries {
		switch {
		case !m.Leaves() || now.Before(s.deadline(m)):
		case m.Phase == Draining:
			s.close(m, now)
		default:
			m.Phase = Left
		}
	}
}

// deadline returns when the current phase of a leave ends.
func (s *Set) deadline(m *Entry) time.Time {
	switch {
	case m.Phase == Closing:
		return m.closed.Add(s.rules.ConfirmTimeout)
	case m.confirmed.IsZero():
		return m.begun.Add(m.Pause + s.rules.PropagationDelay + s.rules.ConfirmTimeout)
	}
	return m.confirmed.Add(m.Pause + s.rules.PropagationDelay)
}

// Next returns the first time after now at which Update has something to do; zero: never.
func (s *Set) Next(now time.Time) time.Time {
	var next time.Time
	for _, m := range s.entries {
		var at time.Time
		switch {
		case m.Leaves():
			at = s.deadline(m)
		case m.replaced && !m.removed.IsZero():
			at = m.removed.Add(s.rules.ReconnectDelay)
		}
		if at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// AbortLeaves ends all leaves at once.
func (s *Set) AbortLeaves() {
	for _, m := range s.entries {
		if m.Leaves() {
			m.Phase = Left
		}
	}
}

// Entries returns all entries.
func (s *Set) Entries() []Entry {
	out := make([]Entry, len(s.entries))
	for i, m := range s.entries {
		out[i] = *m
	}
	return out
}

// Configured returns the entries that the backend is to have.
func (s *Set) Configured() []Entry {
	return slices.DeleteFunc(s.Entries(), func(m Entry) bool { return m.Phase == Waiting || m.Phase == Left })
}

// Leaving tells whether a leave is under way.
func (s *Set) Leaving() bool {
	return slices.ContainsFunc(s.entries, func(m *Entry) bool { return m.Leaves() })
}

// Key identifies a router, whatever its peer is called.
func Key(p config.Peer) string { return p.VRF + "|" + p.Router() }
