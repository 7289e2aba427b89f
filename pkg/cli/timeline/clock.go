package timeline

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// corrected returns the journal's entries sorted by time and adjusted for the node's clock skew. It
// drops entries of unknown kinds.
func (j Journal) corrected() []debugapi.Entry {
	entries := slices.Clone(j.Entries)
	if skew := j.Received.Sub(j.Now); skew.Abs() > skewThreshold {
		// If a slow clock was set back, as by a boot with a flat battery, the skew began then.
		first := 0
		if skew > 0 {
			first = j.lastSetBack()
		}
		for i := first; i < len(entries); i++ {
			entries[i].Time = entries[i].Time.Add(skew)
		}
	}
	// An entry that is still in the future was written while the clock was fast by an unknown
	// amount. The best estimate is the time of the next entry.
	next := j.Received
	for i := range slices.Backward(entries) {
		if entries[i].Time.After(j.Received) {
			entries[i].Time = next
		}
		next = entries[i].Time
	}
	entries = slices.DeleteFunc(entries, func(e debugapi.Entry) bool { return Describe(e, 0) == "" })
	slices.SortStableFunc(entries, func(a, b debugapi.Entry) int { return a.Time.Compare(b.Time) })
	return entries
}

// lastSetBack returns the number of entries that were written before the node's clock was last set
// back, or 0 if there is no sign of that. It compares entries only with the announcer's next start
// and with the present, because other entries may be backdated to the beginning of an outage.
func (j Journal) lastSetBack() int {
	later := j.Now
	for i, e := range slices.Backward(j.Entries) {
		if e.Time.Sub(later) > skewThreshold {
			return i + 1
		}
		if e.Kind == debugapi.Up && e.Node == j.Node {
			later = e.Time
		}
	}
	return 0
}
