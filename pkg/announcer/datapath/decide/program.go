package decide

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Task determines how a node's tcx program handles the TCP packets of one Service IP.
//
// Cilium resets a connection that it does not know, and cannot be asked which connections it has. So
// the program notes the connections that it leaves to Cilium, and punts the others to the relay rules.
type Task uint8

// The tasks. With a gap in its notes, an owner would punt its own connections and so reset them. An
// owner therefore never gets from Ignore to Punt.
const (
	Ignore Task = iota
	Note        // note every connection that arrives
	Punt        // note SYNs and relayed packets, and punt the packets of all other connections
)

// WithProgram returns p for a node on which the tcx program runs, or does not.
func (p Plan) WithProgram(runs bool) Plan {
	p.programRuns = runs
	return p
}

// ProgramRuns returns the value that WithProgram has set.
func (p Plan) ProgramRuns() bool { return p.programRuns }

// nextTask returns this node's task for a, whose holders have changed from before to after.
func (p Plan) nextTask(now time.Time, a address, before, after Holders) Task {
	self, noting := p.snapshot.Node, before.Task != Ignore
	drainsInLayer2 := a.Linger > 0 && a.Routed == nil
	mayPunt := noting && !now.Before(before.PuntsFrom)
	switch {
	case !p.programRuns, !drainsInLayer2:
		return Ignore
	case a.Owner == self && mayPunt && len(after.Former) > 0:
		return Punt
	case a.Owner == self:
		return Ignore

	// In the next two cases the IP may not have left this node, whose connections are not noted. While
	// a switch reboots, for example, each node may elect another.
	case a.Behind[self] == plan.LinkDown, a.Owner == "" && !noting:
		return Ignore
	}
	return Note
}

// minAbsence is how long an IP must have been with other nodes before their connections outweigh this
// node's idle connections, which are not noted. It also outlasts an election that is reversed before the
// winner announces the IP, as while the controller changes the IP's home.
const minAbsence = 5 * time.Second

// nextPuntsFrom returns the next value of Holders.PuntsFrom.
func nextPuntsFrom(now time.Time, self string, before, after Holders) time.Time {
	drainEnd, drains := after.Former[self]
	switch {
	case !drains:
		return time.Time{}
	case before.Moved.IsZero(): // the connections are older than this process
		return drainEnd
	case before.Task == Ignore && before.PuntsFrom.Before(now.Add(minAbsence)):
		return now.Add(minAbsence)
	}
	return before.PuntsFrom
}

// needsNotes reports whether self punts packets, or would need its notes if the IP returned.
func (h Holders) needsNotes(self string) bool {
	_, drains := h.Former[self]
	return h.Task == Punt || h.Task == Note && drains
}

// latest returns the node that was the last to stop serving. former must not be empty.
func latest(former []Former) Former {
	return slices.MaxFunc(former, func(a, b Former) int { return a.Until.Compare(b.Until) })
}

// BeginsToPunt reports whether the program, which runs with t, may begin to punt packets because of a
// change: this node has won an IP that it notes, and the last owner is not known to be unreachable.
func (t *Table) BeginsToPunt(s plan.Snapshot, verdicts []plan.Verdict, changes []plan.Change) bool {
	return slices.ContainsFunc(changes, func(c plan.Change) bool {
		entry, hasEntry := t.FindEntry(c.Address)
		if c.To != s.Node || !hasEntry || t.Entries[entry].Task != Note {
			return false
		}
		verdict, _ := plan.FindVerdict(verdicts, c.Address)
		return !unreachableNodes(s)[c.From] && verdicts[verdict].Behind[c.From] != plan.LinkDown
	})
}
