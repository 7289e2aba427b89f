package status

import (
	"cmp"
	"time"
)

const (
	// startupDelay is how long writes are delayed after the first pass. Many addresses briefly have
	// a different owner after a start.
	startupDelay = 5 * time.Second

	// minRewriteBackoff is the wait before a condition that another writer has changed is written
	// again. It doubles each time, up to maxRewriteBackoff. A change of the members resets it.
	minRewriteBackoff = 10 * time.Second
	maxRewriteBackoff = 10 * time.Minute
)

// next returns the Service whose pending condition should be written next, and when it is due.
// Among the changes that are due, corrections of NoAnnouncer come first, then failures and other
// status changes, then moves that change a home (assigned node), then plain moves, because losing one
// node can move thousands of addresses. A Service whose last write has failed comes after all others,
// because each failure pauses all writes.
func (c *Conditions) next() (key string, due time.Time, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	var first pendingChange
	for k, p := range c.pending {
		at := c.due(k, p)
		order := cmp.Or(
			later(at, now).Compare(later(due, now)), // all overdue changes count as equal
			falseFirst(c.hasFailed(k), c.hasFailed(key)),
			falseFirst(first.correctsNoAnnouncer(), p.correctsNoAnnouncer()),
			falseFirst(p.moved, first.moved),
			falseFirst(first.rehomes, p.rehomes),
			at.Compare(due),
			cmp.Compare(k, key),
		)
		if !found || order < 0 {
			key = k
			due = at
			found = true
			first = p
		}
	}
	return key, due, found
}

// hasFailed reports whether the last write for Service key was refused or has failed.
func (c *Conditions) hasFailed(key string) bool { return !c.refused[key].until.IsZero() }

// falseFirst is a comparison that sorts false before true.
func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// due returns the earliest time at which the pending change p for Service key may be written, after
// all delays and backoffs.
func (c *Conditions) due(key string, p pendingChange) time.Time {
	at := later(later(c.startedAt.Add(startupDelay), p.notBefore), p.waitsSince().Add(p.delay))
	if w, ok := c.written[key]; ok && w.Condition == p.want && !p.correctsNoAnnouncer() {
		at = later(at, w.at.Add(backoff(minRewriteBackoff, maxRewriteBackoff, w.rewrites)))
	}
	at = later(at, c.unknown.notBefore(p.want))
	return later(at, c.refused[key].until)
}

// backoff returns first doubled the given number of times, capped at last.
func backoff(first, last time.Duration, times int) time.Duration {
	return min(first<<min(times, 10), last)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
