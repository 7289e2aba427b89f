package takeover

import (
	"math"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Clients behind a partition miss this node's gratuitous ARP, and this node may not notice when
// they are reachable again, because the announcer that served them meanwhile may have died. It
// therefore sends gratuitous ARP and NDP more often while there is any sign of a partition.

const (
	// quickRefreshInterval is the gratuitous ARP interval while a partition is suspected.
	quickRefreshInterval = 10 * time.Second

	// quickRefreshPeriod is how long the frequent gratuitous ARP continues after the last sign of a
	// partition.
	quickRefreshPeriod = 2 * quickRefreshInterval

	// hintTimeout is how long a lost announcer or interface counts as a sign of a partition. After
	// that, it has more likely been switched off.
	hintTimeout = 10 * time.Minute

	noLimit time.Duration = math.MaxInt64
)

// refresh tracks the signs of a network partition.
type refresh struct {
	linkLost   time.Time       // when an address last moved because an interface went down
	hinted     bool            // the last step saw a sign of a partition
	confidence plan.Confidence // the confidence in the last step
	lastHint   time.Time       // the time of the last sign or change of confidence
}

// step checks for signs of a partition, and returns the upper limit for the gratuitous ARP
// interval: quickRefreshInterval if there was a recent sign, and otherwise noLimit.
func (r *refresh) step(s *step) time.Duration {
	if slices.ContainsFunc(s.Changes, func(c plan.Change) bool { return c.Cause == plan.LinkDown }) {
		r.linkLost = s.now
	}
	hinted := r.hintsAtPartition(s)

	// A node that may have been cut off itself may have missed moves, however long that lasted.
	confidenceChanged := s.briefing.Confidence != r.confidence
	hintedUntilNow := hinted || r.hinted
	if hintedUntilNow || confidenceChanged {
		r.lastHint = s.now
	}
	r.hinted = hinted
	r.confidence = s.briefing.Confidence
	if s.now.Sub(r.lastHint) < quickRefreshPeriod {
		return quickRefreshInterval
	}
	return noLimit
}

// hintsAtPartition reports whether there are signs that some clients cannot reach this node, such
// as a recently lost member or an unreachable neighbour.
func (r *refresh) hintsAtPartition(s *step) bool {
	w := &s.Snapshot
	recent := func(t time.Time) bool { return s.now.Sub(t) < hintTimeout }

	// A clean shutdown is not a sign, unless it leaves no neighbour whose loss would reveal a
	// partition.
	alone := len(w.Members) == 1
	lost := func(a plan.Absence) bool {
		return recent(a.Since) && (alone || a.Cause != plan.CauseAnnouncerStopped)
	}
	hasLinkDown := func(m plan.Member) bool {
		return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return !l.Up })
	}
	missesNeighbours := func(l plan.Link) bool { return l.NoNeighbour || l.Unheard }

	switch {
	case slices.ContainsFunc(w.Absent, lost):
		return true
	case recent(s.started) && len(w.Missing()) > 0:
		// This process may have started during a partition.
		return true
	case recent(r.linkLost) && slices.ContainsFunc(w.Members, hasLinkDown):
		return true
	}
	return slices.ContainsFunc(w.Links, missesNeighbours)
}
