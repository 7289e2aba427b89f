package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// FirstContactTimeout is how long a new announcer waits for its first contact with another
// announcer, if there are other Nodes. Without the wait it would claim every IP, and draw all
// clients away from the current owners. The wait is short because it may be the only announcer.
const FirstContactTimeout = 2 * time.Second

// Phase is a stage in an announcer's lifecycle.
type Phase uint8

// The phases.
const (
	Syncing    Phase = iota // the announcer has not read everything from the API server yet
	Awaiting                // it probes the nodes whose announcers have not started
	Meeting                 // it waits for its first contact with another announcer
	Serving                 // it takes part in the election
	Rehoming                // its Node is drained, and the controller is assigning its IPs to other nodes
	Drained                 // it gossips that it is draining, and the election moves its remaining IPs
	Restarting              // it is exiting, and its node keeps its IPs
	Leaving                 // it is exiting, and hands over its IPs
)

// String returns the name of the phase.
func (p Phase) String() string {
	return [...]string{"Syncing", "Awaiting", "Meeting", "Serving", "Rehoming", "Drained", "Restarting", "Leaving"}[p]
}

// takesPart reports whether an announcer in this phase takes part in the election.
func (p Phase) takesPart() bool { return p >= Serving }

// A transition is one row of the table of phases.
type transition struct {
	from   []Phase
	when   string // for README.md
	guard  func(*step) bool
	to     Phase
	action func(*step) // runs after the change of phase; may be nil
}

// transitions lists all phase changes. The first matching row is applied, repeatedly, until none
// matches.
var transitions = []transition{
	{[]Phase{Serving}, "the process stops, and other nodes can stand in", (*step).restarts, Restarting, nil},
	{[]Phase{Syncing, Awaiting, Meeting, Serving, Rehoming, Drained}, "the process stops", (*step).stops, Leaving, nil},
	{[]Phase{Syncing}, "it has read the cluster from the API server, and gossip runs", (*step).synced, Awaiting, nil},
	{[]Phase{Awaiting}, "it has probed the kubelets of the nodes that it waits for", (*step).kubeletsProbed, Meeting, nil},
	{[]Phase{Meeting}, "it has found another announcer, or there is no other Node", (*step).hasContact, Serving, nil},
	{[]Phase{Meeting}, "2 s have passed", (*step).contactTimedOut, Serving, nil},
	{[]Phase{Serving}, "its Node is drained, and is the home of addresses that can move", (*step).awaitsHomes, Rehoming, (*step).waitForHomes},
	{[]Phase{Serving}, "its Node is drained, excluded or tainted for removal", (*step).shouldDrain, Drained, nil},
	{[]Phase{Rehoming, Drained}, "its Node is no longer drained, excluded or tainted for removal", (*step).shouldServe, Serving, nil},
	{[]Phase{Rehoming}, "an address has got a new home", (*step).lostAHome, Rehoming, (*step).waitForHomes},
	{[]Phase{Rehoming}, "its last address was reassigned 0.3 s ago, or none was for 3 s", (*step).rehomed, Drained, nil},
}

// advance applies phase transitions and their actions until no row of the table matches.
func (s *step) advance() {
	for {
		i := slices.IndexFunc(transitions, func(t transition) bool { return slices.Contains(t.from, s.self.Phase) && t.guard(s) })
		if i < 0 {
			return
		}
		s.self.Phase = transitions[i].to
		s.phaseBegan = s.now
		if action := transitions[i].action; action != nil {
			action(s)
		}
	}
}

// Guards for transitions. The text of each row describes its guard.

func (s *step) stops() bool           { return s.stopping }
func (s *step) restarts() bool        { return s.stopping && s.holdable }
func (s *step) synced() bool          { return s.Cluster.Node != "" }
func (s *step) contactTimedOut() bool { return s.lasted(s.phaseBegan, FirstContactTimeout) }
func (s *step) shouldDrain() bool     { return plan.Leaving(s.Cluster) }
func (s *step) shouldServe() bool     { return !s.shouldDrain() }

// contactDeadline returns when this node stops waiting for its first contact with another
// announcer, or zero if the phase is not Meeting.
func (s *step) contactDeadline() time.Time {
	if s.self.Phase != Meeting {
		return time.Time{}
	}
	return s.phaseBegan.Add(FirstContactTimeout)
}

// hasContact reports whether the membership includes another announcer, or the cluster has no other
// Node.
func (s *step) hasContact() bool {
	w := &s.Cluster
	return slices.ContainsFunc(w.Members, func(m plan.Member) bool { return m.Name != w.Node }) ||
		!slices.ContainsFunc(w.Nodes, func(n plan.Node) bool { return n.Name != w.Node })
}
