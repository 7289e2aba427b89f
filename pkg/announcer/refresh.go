package announcer

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Clients that are cut off from this node miss its announcements, and nothing need tell it when
// they are back: the announcer that served them meanwhile may have died. So it announces more often
// while anything hints at a cut.

const (
	// refreshWhileSplit is how often an address is announced then.
	refreshWhileSplit = 10 * time.Second
	// cutOffAtMost is how long a lost announcer or link is such a hint. Later it is more likely switched off.
	cutOffAtMost = 10 * time.Minute
)

// refresh follows the hints. It reads no clock.
type refresh struct {
	started  time.Time // when the first decision was
	linkLost time.Time // when an address last moved because a link went down

	split    bool      // some clients may have been cut off in the last pass
	isolated bool      // this node was, so it may have missed moves
	splitAt  time.Time // until when that was so
}

// apply shortens the time between the periodic announcements, if that is called for.
func (r *refresh) apply(p Pass, want []plan.Announcement) {
	s, now := p.Snapshot, p.Started
	r.started = since(r.started, true, now)
	if slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Cause == plan.LinkDown }) {
		r.linkLost = now
	}
	split := r.hintsAtSplit(now, s)
	if split || r.split || s.Isolated != r.isolated {
		r.splitAt = now
	}
	if r.split, r.isolated = split, s.Isolated; now.Sub(r.splitAt) >= afterSplit(s) {
		return
	}
	for i := range want {
		want[i].Layer2.GratuitousRefresh = min(want[i].Layer2.GratuitousRefresh, refreshWhileSplit)
	}
}

// afterSplit returns how long the frequent announcements outlast the last hint. A member of an
// earlier release answers no hellos, so nothing shows whether the clients' LAN is still cut.
func afterSplit(s plan.Snapshot) time.Duration {
	if slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Rules < plan.HearingRules }) {
		return cutOffAtMost
	}
	return 2 * refreshWhileSplit
}

func (r *refresh) hintsAtSplit(now time.Time, s plan.Snapshot) bool {
	recent := func(t time.Time) bool { return now.Sub(t) < cutOffAtMost }
	alone := len(s.Members) == 1 // no neighbour is left whose silence would show a cut
	lost := func(a plan.Absence) bool { return (alone || a.Cause != plan.CauseAnnouncerStopped) && recent(a.Since) }
	linkDown := func(m plan.Member) bool { return slices.ContainsFunc(m.Links, func(l plan.Link) bool { return !l.Up }) }
	return slices.ContainsFunc(s.Absent, lost) ||
		recent(r.started) && len(s.Missing()) > 0 ||
		recent(r.linkLost) && slices.ContainsFunc(s.Members, linkDown) ||
		slices.ContainsFunc(s.Links, func(l plan.Link) bool { return l.NoNeighbour || l.Unheard })
}
