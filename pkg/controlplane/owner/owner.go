// Package owner decides which machine owns the address of the control plane. Unlike
// that of a Service, this address stays where it is for as long as it can: a move
// ends every connection to it. The package is pure.
package owner

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// Machine is a live machine, as it describes itself. The JSON names are API.
type Machine struct {
	Name    string `json:"name"`
	Passive bool   `json:"passive"` // it has just started, or cannot announce
	Ready   bool   `json:"ready"`   // its API server is
	Leaving bool   `json:"leaving"`

	// Term is 0 unless it holds the address. Of two holders the higher one keeps it.
	Term uint32 `json:"term"`
}

// fitness is higher for the better owner, and 0 for a machine that cannot be one.
func (m Machine) fitness() int {
	switch {
	case m.Passive:
		return 0
	case m.Ready && !m.Leaving:
		return 2
	case m.Term > 0:
		return 1
	}
	return 0
}

// Elect returns the owner, or nothing. A holder keeps the address until it is
// unready or leaving and another machine is neither.
func Elect(machines []Machine, address netip.Addr) string {
	var best Machine
	var tied []string
	for _, m := range machines {
		switch order := cmp.Or(cmp.Compare(m.fitness(), best.fitness()), cmp.Compare(m.Term, best.Term)); {
		case m.fitness() == 0:
		case order > 0:
			best, tied = m, []string{m.Name}
		case order == 0:
			tied = append(tied, m.Name)
		}
	}
	name, _ := election.Owner(tied, address)
	return name
}

// View is what one machine knows of the others.
type View struct {
	Others   []Machine
	Nodes    int  // control-plane Nodes; 0: not known
	Isolated bool // gossip has fallen silent

	// LastTerm is the highest term that another machine has, or had a moment ago.
	LastTerm uint32
}

// Term returns the highest term among the others, 0 if none holds the address.
func (v View) Term() (term uint32) {
	for _, m := range v.Others {
		term = max(term, m.Term)
	}
	return term
}

// HasSuccessor tells whether another machine could take the address.
func (v View) HasSuccessor() bool {
	return slices.ContainsFunc(v.Others, func(m Machine) bool { return m.Ready && !m.Passive && !m.Leaving })
}

// inDoubt tells whether a holder may be alive out of sight.
func (v View) inDoubt() bool {
	return v.Term() == 0 && (v.Isolated || 2*(len(v.Others)+1) <= v.Nodes)
}

// MustProbe tells whether an elected machine leaves an address to whoever answers
// for it on the link. It need not if it holds the address or follows a known holder.
func (v View) MustProbe(holds bool) bool { return v.inDoubt() || !holds && v.LastTerm == 0 }

// NextTerm returns the term of a machine that takes the address now. One in doubt
// gets the lowest, so that it displaces nobody when a partition heals.
func (v View) NextTerm() uint32 {
	if v.inDoubt() {
		return 1
	}
	return max(v.LastTerm, 1) + 1
}
