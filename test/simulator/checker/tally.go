package checker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Tally counts what happened in one run or in several. The zero value is empty.
type Tally struct {
	Runs             int
	Faults           map[Kind]int
	Symptoms         map[Symptom]Count
	Uses             map[Use]Count
	WorstTotalOutage time.Duration // the closest approach to maxTotalOutage, with the default preset
}

// Use is an exemption, by its name, that covered a symptom.
type Use struct {
	Exemption string
	Symptom   Symptom
}

// Count counts outages or moves.
type Count struct {
	Times        int
	Sum, Longest time.Duration
}

func (c Count) plus(other Count) Count {
	return Count{c.Times + other.Times, c.Sum + other.Sum, max(c.Longest, other.Longest)}
}

func newTally(r *Run) Tally {
	var t Tally
	t.Add(Tally{Runs: 1})
	for _, f := range r.Faults {
		t.Faults[f.Kind]++
	}
	return t
}

// addOutage counts an outage, and how much of it each exemption covered.
func (t *Tally) addOutage(s Symptom, lasted time.Duration, charged map[string]time.Duration) {
	t.Symptoms[s] = t.Symptoms[s].plus(Count{1, lasted, lasted})
	for name, d := range charged {
		t.Uses[Use{name, s}] = t.Uses[Use{name, s}].plus(Count{1, d, d})
	}
}

// Add adds another tally.
func (t *Tally) Add(other Tally) {
	if t.Faults == nil {
		t.Faults, t.Symptoms, t.Uses = map[Kind]int{}, map[Symptom]Count{}, map[Use]Count{}
	}
	t.Runs, t.WorstTotalOutage = t.Runs+other.Runs, max(t.WorstTotalOutage, other.WorstTotalOutage)
	for kind, n := range other.Faults {
		t.Faults[kind] += n
	}
	for s, c := range other.Symptoms {
		t.Symptoms[s] = t.Symptoms[s].plus(c)
	}
	for use, c := range other.Uses {
		t.Uses[use] = t.Uses[use].plus(c)
	}
}

// String returns a table of the symptoms and of the exemptions that were used.
func (t Tally) String() string {
	var b strings.Builder
	var faults []string
	for _, kind := range slices.Sorted(maps.Keys(t.Faults)) {
		faults = append(faults, fmt.Sprint(kind, " ", t.Faults[kind]))
	}
	fmt.Fprintf(&b, "Faults of %d runs: %s\n", t.Runs, strings.Join(faults, ", "))
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	row := func(name string, c Count, source string) {
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", name, c.Times, c.Sum, c.Longest, source) // to memory
	}
	_, _ = fmt.Fprintln(w, "symptom, and its exemptions\ttimes\tin all\tlongest\tadmitted by")
	for _, s := range allSymptoms {
		row(string(s), t.Symptoms[s], "")
		for _, e := range exemptions {
			if c, used := t.Uses[Use{e.name, s}]; used {
				row("  "+e.name, c, e.source())
			}
		}
	}
	_ = w.Flush()
	fmt.Fprintf(&b, "Under time-limited exemptions, an address was unreachable for at most %s per run. The limit is %s.\n", t.WorstTotalOutage, maxTotalOutage)
	return b.String()
}
