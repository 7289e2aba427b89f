package gather

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// sampleNewest is how many IPs of a repeated sample are chosen for being the most recently changed.
const sampleNewest = sampleFirst / 2

// rotation makes repeated samples reach every IP.
type rotation map[netip.Addr]turn

// turn is an IP's place in the rotation.
type turn struct {
	services versionOfServices // at the last probe, or else when the IP was first seen
	probed   bool
	since    time.Time // of the last probe, or else when the IP was first seen
}

// urgency orders the IPs for a sample. The lowest value comes first.
type urgency int

const (
	// untestedChange is one of the sampleNewest latest changes that no probe has followed. So an edit
	// is tested within a minute, even while the first probes of a large cluster take an hour.
	untestedChange urgency = iota
	neverProbed
	latestChange // has been probed, and takes one of the sampleNewest places that untestedChange leaves
	routine
)

// update returns a rotation with exactly the IPs of all. An IP that r lacks, or that now has other
// Services, waits from now for its first probe.
func (r rotation) update(all []plan.Verdict, versions *serviceVersions, now time.Time) rotation {
	next := make(rotation, len(all))
	for _, v := range all {
		t, current := r[v.Address], versions.of(v)
		if t.services.identity != current.identity {
			t = turn{services: current, since: now}
		}
		next[v.Address] = t
	}
	return next
}

// reorder takes verdicts with the most recently changed first. It sorts them by urgency, and then by
// how long they have waited.
func (r rotation) reorder(set reports.Set, versions *serviceVersions, verdicts []plan.Verdict) {
	canProbe := probeFilter(set)
	urgencies := make(map[netip.Addr]urgency, len(verdicts))
	places := sampleNewest
	var tested []netip.Addr
	for _, v := range verdicts {
		t := r[v.Address]
		isUntested := !t.probed || !t.services.changed.Equal(versions.of(v).changed)
		urgencies[v.Address] = routine
		switch {
		case !canProbe(v):
		case isUntested && places > 0:
			urgencies[v.Address] = untestedChange
			places--
		case !t.probed:
			urgencies[v.Address] = neverProbed
		default:
			tested = append(tested, v.Address)
		}
	}
	for _, address := range tested[:min(places, len(tested))] {
		urgencies[address] = latestChange
	}
	slices.SortStableFunc(verdicts, func(a, b plan.Verdict) int {
		return cmp.Or(cmp.Compare(urgencies[a.Address], urgencies[b.Address]), r[a.Address].since.Compare(r[b.Address].since))
	})
}

// markProbed restarts the wait of the probed IPs, whatever the result was. Otherwise IPs that never
// give a result would fill each sample.
func (r rotation) markProbed(probed []plan.Verdict, versions *serviceVersions, now time.Time) {
	for _, v := range probed {
		r[v.Address] = turn{services: versions.of(v), probed: true, since: now}
	}
}

// hasSameServices reports whether the IP of v still has the Services that it had at its last probe.
func (r rotation) hasSameServices(v plan.Verdict, versions *serviceVersions) bool {
	return r[v.Address].services.identity == versions.of(v).identity
}
