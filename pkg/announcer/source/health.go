package source

import (
	"context"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// notReadyAfter is for how long the own Node must have been NotReady.
	notReadyAfter = time.Minute

	// The data path must have been down for downAfter to count, and well for
	// healthyAfter to count no more: it cannot flap.
	downAfter    = 15 * time.Second
	healthyAfter = time.Minute

	healthEvery = time.Second
)

// probeResult is what one look at the data path brings.
type probeResult int

const (
	probeUnknown probeResult = iota // nobody answers there, or not in words that we know
	probeHealthy
	probeUnhealthy
)

// nodeHealth is what this node knows of its own fitness: since when what has been
// so. All of it is judged by this node alone, and told to the others.
type nodeHealth struct {
	mu        sync.Mutex
	notReady  time.Time // the own Node is NotReady since then; zero: it is not, or nobody knows
	unhealthy time.Time // the data path is down since then; zero: it is not
	healthy   time.Time // nothing was wrong with it since then; zero: something was
	down      bool      // it counts as down
}

// noteReady takes in whether the own Node is other than NotReady.
func (v *nodeHealth) noteReady(ready bool, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.notReady = begin(v.notReady, !ready, now)
}

// noteDataPath takes in a look at the data path.
func (v *nodeHealth) noteDataPath(seen probeResult, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unhealthy = begin(v.unhealthy, seen == probeUnhealthy, now)
	v.healthy = begin(v.healthy, seen != probeUnhealthy, now)
	switch {
	case !v.unhealthy.IsZero() && now.Sub(v.unhealthy) >= downAfter:
		v.down = true
	case !v.healthy.IsZero() && now.Sub(v.healthy) >= healthyAfter:
		v.down = false
	}
}

// forgetDataPath is for when nobody is to look at it.
func (v *nodeHealth) forgetDataPath() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unhealthy, v.healthy, v.down = time.Time{}, time.Time{}, false
}

// begin returns since when something is so: as before if it still is, from now
// on if it has begun, and zero if it is not.
func begin(since time.Time, is bool, now time.Time) time.Time {
	switch {
	case !is:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}

// standing returns how fit this node is, as far as that does not depend on the members.
// lost is since when it has no API server, zero if it has one.
func (v *nodeHealth) standing(lost, now time.Time) plan.Standing {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := plan.Standing{NoAPI: longer(lost, now, plan.NoAPIAfter)}
	switch {
	case longer(v.notReady, now, notReadyAfter):
		s.Unfit = plan.NodeNotReady
	case v.down:
		s.Unfit = plan.DataPathDown
	}
	return s
}

// longer tells whether something is so since a time, for that long.
func longer(since, now time.Time, long time.Duration) bool {
	return !since.IsZero() && now.Sub(since) >= long
}

func (w *World) standing(now time.Time) plan.Standing { return w.health.standing(w.apiLost(now), now) }

// apiLost returns since when the API server is away, zero if it is not.
func (w *World) apiLost(now time.Time) time.Time {
	lost, silent := w.readErrors.downSince(), w.o.API.activity.silentSince(now)
	if lost.IsZero() || !silent.IsZero() && silent.Before(lost) {
		return silent
	}
	return lost
}

// followHealth kicks when time alone has changed how fit this node is.
func (w *World) followHealth(ctx context.Context) {
	tick := time.NewTicker(healthEvery)
	defer tick.Stop()
	var last plan.Standing
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if s := w.standing(time.Now()); s != last {
			last = s
			w.o.Kick()
		}
	}
}
