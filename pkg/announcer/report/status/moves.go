package status

import (
	"slices"
	"sync"
)

// maxMoves is the number of recent moves that the debug page shows.
const maxMoves = 50

// moves stores the most recent changes of owner.
type moves struct {
	mu   sync.Mutex
	last []Move // oldest first
}

// note records the changes of owner in p, keeping the last maxMoves. before is the previous pass.
// The announcer's first election is ignored, because it finds existing owners rather than moves.
func (m *moves) note(before *Pass, p Pass) {
	if !before.known() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range p.Changes {
		if c.From == c.To {
			continue
		}
		m.last = append(m.last, Move{Time: p.Started, Address: c.Address, From: c.From, To: c.To, Cause: c.Cause, Services: servicesOf(p.Verdicts, c.Address), Why: c.Why})
	}
	m.last = slices.Clone(m.last[max(0, len(m.last)-maxMoves):]) // clone to free the array, which may have thousands of entries
}

// newest returns the moves, newest first.
func (m *moves) newest() []Move {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := slices.Clone(m.last)
	slices.Reverse(out)
	return out
}
