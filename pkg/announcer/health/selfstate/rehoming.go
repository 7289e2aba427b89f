package selfstate

import "time"

// A Rehoming node delays gossiping that it is draining, while the controller gives its IPs new
// homes (assigned nodes). Otherwise the other members would react at once, and the IPs would move
// twice: by hash, and then to their new homes.

const (
	// rehomeTimeout is how long a drained node waits for the controller to reassign the next of its
	// IPs.
	rehomeTimeout = 3 * time.Second

	// homeSpreadDelay is how long the other announcers may lag behind in reading new homes.
	homeSpreadDelay = 300 * time.Millisecond

	// rehomePollInterval is how often a waiting node counts the IPs that are still assigned to it.
	rehomePollInterval = 100 * time.Millisecond
)

// rehoming is the state of the wait in the Rehoming phase.
type rehoming struct {
	homes int       // the lowest result of movableHomes during the wait
	until time.Time // when the wait ends, unless homes falls
}

func (s *step) awaitsHomes() bool { return s.movableHomes() > 0 }
func (s *step) lostAHome() bool   { return s.movableHomes() < s.rehoming.homes }
func (s *step) rehomed() bool     { return !s.now.Before(s.rehoming.until) }

// waitForHomes starts or extends a drained node's wait for the controller to assign its IPs to
// other nodes. Once no IP is left, it only waits for homeSpreadDelay.
func (s *step) waitForHomes() {
	s.rehoming = rehoming{s.movableHomes(), s.now.Add(rehomeTimeout)}
	if s.rehoming.homes == 0 {
		s.rehoming.until = s.now.Add(homeSpreadDelay)
	}
}

// nextRehomePoll returns when a drained node should next count the IPs that are still assigned to
// it, or zero if the phase is not Rehoming.
func (s *step) nextRehomePoll() time.Time {
	if s.self.Phase != Rehoming {
		return time.Time{}
	}
	return s.now.Add(min(rehomePollInterval, s.rehoming.until.Sub(s.now)))
}

// movableHomes counts the IPs that are assigned to and owned by this node, and that another node
// could serve. It returns 0 unless the Node is drained: any other kind of departure changes the
// election on all nodes at once, so there is nothing to wait for.
func (s *step) movableHomes() int {
	w := &s.Cluster
	if !w.Own().Drains(w.Config) {
		return 0
	}
	count := 0
	for i := range s.verdicts {
		v := &s.verdicts[i]
		atHome := v.Owner == w.Node && v.Home == w.Node
		if atHome && v.Eligible > 1 {
			count++
		}
	}
	return count
}
