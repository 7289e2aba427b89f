package l2

import (
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

var (
	phaseNames = map[phase]string{
		pending: "pending", probing: "probing", deferred: "deferred", reprobing: "reprobing",
		announcing: "announcing", yielding: "yielding", released: "released", dropped: "dropped",
	}
	eventNames = map[event]string{
		started:          "Socket opens, or owner's MAC changes",
		answered:         "A host that takes precedence (the holder) replies",
		unanswered:       "No reply for 200 ms",
		probeInvalidated: "Interface comes up, a reply is lost, or a proxy check is running",
		reprobeDue:       "Up to 5 s pass",
		holderChanged:    "Holder's conflict expires, or it turns out to be a member, a proxy or another program",
		probingUnneeded:  "The reason to probe or defer ends",
		splitBrainLost:   "Another member wins a split brain",
		lost:             "Plan names another owner",
		successorSeen:    "A member announces, or replies to a probe",
		regained:         "Plan names this node again",
		removed:          "IP is removed, or handover ends",
	}
)

func TestTransitionTableInTheReadmeIsCurrent(t *testing.T) {
	rows := [][]string{{"Phase", "Event", "Next phase"}}
	for _, row := range transitions {
		var from []string
		for _, p := range row.from {
			from = append(from, phaseNames[p])
		}
		if slices.Equal(row.from, anyPhase) {
			from = []string{"any"}
		}
		on := eventNames[row.on]
		if row.ifMustProbe {
			on += ", and the claim must probe"
		}
		rows = append(rows, []string{strings.Join(from, ", "), on, phaseNames[row.to]})
	}
	statetable.Check(t, "## Claims", rows)
}

func TestTransitionsHaveNoDeadRow(t *testing.T) {
	type cell struct {
		from phase
		on   event
	}
	taken, reached := map[cell]bool{}, map[phase]bool{pending: true}
	for _, row := range transitions {
		for _, from := range row.from {
			if taken[cell{from, row.on}] {
				t.Errorf("%s, %q: an earlier row always applies", phaseNames[from], eventNames[row.on])
			}
			taken[cell{from, row.on}] = !row.ifMustProbe
		}
		reached[row.to] = true
	}
	for p, name := range phaseNames {
		if !reached[p] {
			t.Errorf("no row leads to %s", name)
		}
	}
}
