package datapath

import (
	"maps"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// With BGP, each moved pod of a Service with the policy Local changes one entry on every node, and
// so does the end of its draining. A partial step writes only such entries.

const (
	// wholeStepDelay is the longest time from a partial step to the next whole step, which would
	// correct any mistake.
	wholeStepDelay = time.Second

	// maxPartialStep is the largest number of Service IPs in a partial step. It bounds the work that
	// is wasted if a whole step must follow.
	maxPartialStep = 100
)

// Amend hands a result of plan.ElectAsBystander to Run, which updates the entries of its Service IPs.
// partial must cover all changes since the last call of Observe. Amend does not block.
func (rec *Reconciler) Amend(partial plan.Outcome) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.amendment = &pass{partial.Snapshot, partial.Verdicts}
	rec.verdicts = nil // the next pass must replace the amendment, even if its verdicts are unchanged
	signal(rec.wake)
}

// stepSubset is like step, but only for the Service IPs in before, a subset of the plan that the last step
// has used. It runs a whole step if more than their entries would change, or the last write has failed.
func (rec *Reconciler) stepSubset(before decide.Plan) {
	addresses := before.Addresses()
	if len(addresses) > maxPartialStep || rec.err != nil {
		rec.step()
		return
	}
	now, after := time.Now(), rec.plan.Only(addresses)
	was := rec.history.Only(addresses)
	is := was.Step(now, after, rec.silentNodes())
	entries, onlyEntries := decide.Want(after, is).ChangedEntries(decide.Want(before, was))
	if !onlyEntries {
		rec.step()
		return
	}
	for _, a := range addresses {
		delete(rec.history, a)
	}
	maps.Copy(rec.history, is)
	if rec.wholeStepDue.IsZero() {
		rec.wholeStepDue = now.Add(wholeStepDelay)
	}

	table := rec.table
	if len(entries) > 0 {
		table = table.WithEntries(entries)
		rec.recordWrite(rec.o.Host.Amend(now, table, entries))
	}
	rec.finishStep(table, is.ClosedToFlush(rec.snapshot.Node, was))
}

// Amend is like Set, for a table that differs from the last one only in the entries changed. The last
// write must have succeeded. Amend writes only the set elements of those entries, unless that fails.
func (k *Kernel) Amend(now time.Time, want decide.Table, changed []decide.Entry) error {
	was := k.want
	k.want = &want
	affectsProgram := slices.ContainsFunc(changed, func(e decide.Entry) bool {
		i, found := was.FindEntry(e.Address)
		return found && (e.Task == decide.Punt || e.Task != was.Entries[i].Task || e.NeedsNotes != was.Entries[i].NeedsNotes)
	})
	if affectsProgram {
		k.stopPunting()
	}
	for _, f := range families() {
		r := rules{f, &want, k.host}
		before, after := nft.Elements{}, nft.Elements{}
		for _, e := range changed {
			if i, found := was.FindEntry(e.Address); found && r.Has(e.Address) {
				r.addEntry(before, was.Entries[i], now)
				r.addEntry(after, e, now)
			}
		}
		if err := k.ip[f].Amend(before, after); err != nil {
			return k.Set(now, want)
		}
		k.noteInstalled(f, now, nil)
	}
	if affectsProgram {
		k.program.set(k.programConfig)
	}
	return nil
}
