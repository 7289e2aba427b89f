package detector

import (
	"math"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// spreadRounds is how many rounds of gossip carry an update to several hundred members.
	spreadRounds = 5

	// minSuspicionScale allows time for other members to confirm a suspicion. memberlist extends
	// the suspicion timeout until they do, which matters when the timeout is short.
	minSuspicionScale = 1.5
)

// gossipTimes estimates how long gossip needs to detect a failure and to spread an update, at the
// current cluster size. All timers in other packages that must outlast gossip derive from it.
func (d *Detector) gossipTimes() plan.GossipTimes {
	spread := spreadRounds * d.settings.GossipInterval
	scale := max(minSuspicionScale, math.Log10(float64(len(d.members)+1)))
	suspicion := time.Duration(scale * float64(d.settings.SuspicionTimeout))

	// A probe becomes due and fails. Then the suspicion spreads and times out, and the death report
	// spreads.
	times := plan.GossipTimes{Detection: 2*d.settings.ProbeInterval + spread + suspicion + spread}
	if d.Staying() > maxDirectMembers {
		times.Spread = spread
	}
	return times
}
