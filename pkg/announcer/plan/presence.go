package plan

import "slices"

// Presence is the state of a node's announcer, and the single source of truth for whether it is
// down. It is derived from the Snapshot's Members, Awaited, Left and Departed. Snapshot.Absent is
// only for reporting.
type Presence uint8

// The values of Presence. The first value that applies is used.
const (
	Present     Presence = iota // the announcer is a live member
	Held                        // the announcer is down, and the node keeps its addresses through a stand-in
	SaidGoodBye                 // the announcer shut down cleanly and has not returned
	Unaccounted                 // an expected announcer is missing, and may be alive behind a partition
	NotExpected                 // the node has no announcer and needs none
)

// Presence returns the state of node's announcer as seen from this node, such as running, cleanly
// stopped or unexpectedly missing.
func (s Snapshot) Presence(node string) Presence {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == node }); i >= 0 {
		if s.Members[i].Away {
			return Held
		}
		return Present
	}
	cleanStops := s.cleanStops()
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == node }); i >= 0 {
		return s.absence(&s.Nodes[i], cleanStops)
	}
	if cleanStops[node] {
		return SaidGoodBye
	}
	return NotExpected
}

// Missing returns the names of the Nodes whose announcer is expected, but is not a member and did
// not shut down cleanly.
func (s Snapshot) Missing() []string { return s.countMembers().missing }

// absence classifies a Node that is not a gossip member as cleanly stopped, unexpectedly missing or
// not expected. cleanStops is the set of nodes whose announcer shut down cleanly.
func (s Snapshot) absence(n *Node, cleanStops map[string]bool) Presence {
	switch {
	case cleanStops[n.Name]:
		return SaidGoodBye
	case s.expects(n):
		return Unaccounted
	}
	return NotExpected
}

// cleanStops returns the set of former members whose announcer reported a clean shutdown or
// restart.
func (s Snapshot) cleanStops() map[string]bool {
	left := map[string]bool{}
	for _, name := range s.Left {
		left[name] = true
	}
	for i := range s.Departed {
		if s.Departed[i].Stopped {
			left[s.Departed[i].Name] = true
		}
	}
	return left
}

// MemberNames returns the set of names of the members for which meets returns true.
func MemberNames(members []Member, meets func(*Member) bool) map[string]bool {
	names := map[string]bool{}
	for i := range members {
		if meets(&members[i]) {
			names[members[i].Name] = true
		}
	}
	return names
}
