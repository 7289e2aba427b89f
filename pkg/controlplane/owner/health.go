package owner

import "time"

// Level is the health of an API server. Its numeric values are part of the gossip protocol.
type Level uint8

// The levels, from worst to best.
const (
	Down    Level = iota // it refuses connections
	Failing              // it listens, but passes neither /readyz nor /livez
	Live                 // it passes only /livez
	Partial              // it is ready, but nothing listens on the extra port
	Ready
)

const (
	// failureGrace is how long a listening server may fail its probes without losing the VIP. An
	// etcd leader election makes all API servers fail for a second or two, and moving the VIP would
	// not help.
	failureGrace = 3 * time.Second

	// A server counts as down after downDelay, and as up again after upDelay. Both are longer than
	// the other hosts need to detect the same change.
	downDelay = 300 * time.Millisecond
	upDelay   = 600 * time.Millisecond
)

// Health is an API server's current level, and its best and worst levels in the last few seconds.
type Health struct{ Now, Best, Worst Level }

// History derives Health from a series of levels. The zero value is an empty history.
type History struct {
	level    Level                // the level passed to the last Step
	lastSeen [Ready + 1]time.Time // when the server last had each level
}

// Step records the API server's current level, and returns it together with the best and worst
// levels of the last few seconds.
func (h *History) Step(now time.Time, level Level) Health {
	if !h.lastSeen[h.level].IsZero() {
		h.lastSeen[h.level] = now
	}
	h.level = level
	h.lastSeen[level] = now

	out := Health{Now: level, Best: level, Worst: level}
	wasUp := false
	for l := Failing; l <= Ready; l++ {
		age := now.Sub(h.lastSeen[l])
		wasUp = wasUp || age < downDelay
		if age < failureGrace {
			out.Best = max(out.Best, l)
			out.Worst = min(out.Worst, l)
		}
	}
	if now.Sub(h.lastSeen[Down]) < upDelay {
		out.Worst = Down
	}
	if !wasUp {
		clear(h.lastSeen[Failing:]) // a restarted server gets a fresh history
		out.Best = Down
	}
	return out
}

// stepDownPeriod is long enough for hosts outside this gossip partition to probe for the VIP twice.
const stepDownPeriod = 12 * time.Second

// StepDown makes the active host release the VIP if its API server is unready and it is in a
// minority partition, because a host outside the partition may be ready. If no other host takes the
// VIP and the local server is still live, the host takes the VIP back and keeps it.
type StepDown struct {
	wasReady bool      // the API server has been ready since the last step-down
	until    time.Time // when the latest step-down expires
}

// Step reports whether this host must stay out of the election. A step-down begins when the host
// has the VIP, an unready API server, no majority and no successor. It lasts for stepDownPeriod, or
// until the server is ready again.
func (d *StepDown) Step(now time.Time, self Machine, v View) bool {
	aloneInMinority := self.Term > 0 && v.Minority() && !v.HasSuccessor(self)
	switch {
	case self.Ready:
		*d = StepDown{wasReady: true}
	case aloneInMinority && (d.wasReady || self.Health.Best < Live):
		*d = StepDown{until: now.Add(stepDownPeriod)}
	}
	return now.Before(d.until)
}
