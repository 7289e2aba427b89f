package announcer

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// rehomeWithin is how long a drained node waits for the controller to take the next
	// of its homes away.
	rehomeWithin = 3 * time.Second

	// homesKnownAfter is how long the other announcers may lag behind in reading new homes.
	homesKnownAfter = 300 * time.Millisecond

	// rehomePoll is how often a drained node looks at its homes while it waits.
	rehomePoll = 100 * time.Millisecond
)

// drainPhase is how far a node has come in giving its addresses away.
type drainPhase uint8

const (
	staying  drainPhase = iota
	rehoming            // the controller moves its addresses, each to the emptiest node
	drained             // it says that it drains, and the hash moves what is left
)

// drain holds back the news that a node drains. The others would act on it at once, and
// its addresses would move twice: by the hash, and then to their new homes.
type drain struct {
	phase drainPhase
	homes int       // the fewest that it has had while rehoming
	until time.Time // when rehoming ends, unless homes falls
}

// step takes in whether the node is to leave, and how many of its addresses wait for a new home.
func (d *drain) step(now time.Time, leaving bool, homes int) {
	switch {
	case !leaving:
		*d = drain{}
	case d.phase == staying && homes == 0:
		d.phase = drained
	case d.phase == staying, d.phase == rehoming && 0 < homes && homes < d.homes:
		*d = drain{rehoming, homes, now.Add(rehomeWithin)}
	case d.phase == rehoming && homes < d.homes:
		*d = drain{rehoming, 0, now.Add(homesKnownAfter)}
	case !now.Before(d.until):
		d.phase = drained
	}
}

// awaitingHomes counts the addresses that are at home on a drained node and could move.
// Any other way of leaving changes the election on all nodes at once, so nothing waits.
func awaitingHomes(s plan.Snapshot, verdicts []plan.Verdict) int {
	if !s.Own().Drains(s.Config) {
		return 0
	}
	count := 0
	for i := range verdicts {
		if v := &verdicts[i]; v.Owner == s.Node && v.Home == s.Node && v.Eligible > 1 {
			count++
		}
	}
	return count
}
