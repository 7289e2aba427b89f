package announcer

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/standing"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// rehomedWithin is how long the controller takes to act on a report that a home is unsuitable.
const rehomedWithin = 2 * time.Second

// awaitRehoming holds back the addresses that this node has won from a sound owner, while that owner
// reports their home as unsuitable. The controller is about to make it the home, and they would move
// back. It answers meanwhile. It returns when the first wait ends, and zero if there is none.
func awaitRehoming(p Pass, gained map[netip.Addr]Gain, announced func(string) standing.Condition, want []plan.Announcement) (due time.Time) {
	for i := 0; i < len(want) && len(gained) > 0 && announced != nil; i++ {
		g, isGain := gained[want[i].Address]
		until := g.Since.Add(rehomedWithin)
		if !isGain || g.Cause != plan.NotOwner || !p.Started.Before(until) || p.Snapshot.Self.NoAPI || !g.needsConsent(p) {
			continue
		}
		v := plan.Outcome{Verdicts: p.Verdicts}.Verdict(g.Address)
		reported := func(service string) bool {
			r := config.ParseOwnerReports(announced(service).Message)[g.Address]
			return r.Owner == g.From && r.Unsuitable == v.Home
		}
		if v.Home != "" && slices.ContainsFunc(v.Services, reported) {
			want[i].Yield, want[i].Ask = true, false
			if due.IsZero() || until.Before(due) {
				due = until
			}
		}
	}
	return due
}
