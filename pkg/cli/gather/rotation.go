package gather

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// sampleNewest is how many IPs of a repeated sample are chosen for being the most recently changed.
const sampleNewest = sampleFirst / 2

// rotation makes repeated samples reach every IP. It records since when each IP has waited for a
// probe. A new IP waits from the time when it is first seen, so new Services cannot keep older ones
// out of the sample.
type rotation map[netip.Addr]time.Time

// update returns a rotation with exactly the IPs of all. The IPs that r lacks wait from now.
func (r rotation) update(all []plan.Verdict, now time.Time) rotation {
	next := make(rotation, len(all))
	for _, v := range all {
		since, known := r[v.Address]
		if !known {
			since = now
		}
		next[v.Address] = since
	}
	return next
}

// reorder takes verdicts with the most recently changed first. It leaves the first sampleNewest IPs
// that can be probed in place, and sorts the verdicts after them by how long they have waited.
func (r rotation) reorder(set reports.Set, verdicts []plan.Verdict) {
	canProbe := probeFilter(set)
	rest := verdicts
	for newest := 0; newest < sampleNewest && len(rest) > 0; rest = rest[1:] {
		if canProbe(rest[0]) {
			newest++
		}
	}
	slices.SortStableFunc(rest, func(a, b plan.Verdict) int { return r[a.Address].Compare(r[b.Address]) })
}

// markProbed restarts the wait of the probed IPs, whatever the result was. Otherwise IPs that never
// give a result would fill each sample.
func (r rotation) markProbed(probed []plan.Verdict, now time.Time) {
	for _, v := range probed {
		if _, known := r[v.Address]; known {
			r[v.Address] = now
		}
	}
}
