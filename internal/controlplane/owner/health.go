package owner

import "time"

// Level says how well an API server works. The values are gossiped.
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
	// failureGrace is how long a server that listens may fail. An election in etcd
	// fails all API servers for a second or two, and a move would help nobody.
	failureGrace = 3 * time.Second

	// A server counts as down after downDelay, and as up again after upDelay.
	// Both are longer than the other machines need to notice the same change.
	downDelay = 300 * time.Millisecond
	upDelay   = 600 * time.Millisecond
)

// Health is the level of an API server now, and its range in the last seconds.
type Health struct{ Now, Best, Worst Level }

// History turns a series of levels into Health. The zero value has seen none.
type History struct {
	level    Level                // of the last Step
	lastSeen [Ready + 1]time.Time // when the server last had each level
}

// Step records the current level.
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
		clear(h.lastSeen[Failing:]) // the next server is another process
		out.Best = Down
	}
	return out
}

// stepDownPeriod gives machines out of sight time for two probes.
const stepDownPeriod = 12 * time.Second

// StepDown makes an unready holder in a minority release the address, because a
// machine that it cannot see may be ready. If its server is still live and nobody
// takes the address, it takes it back and keeps it.
type StepDown struct {
	wasReady bool      // the API server has been ready since the last step-down
	until    time.Time // when the step-down ends; in the past: there is none
}

// Step tells whether the machine stays passive.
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
