package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// reassignLimiter spaces the moves that nobody has asked for, those by the rule of a
// pool: each breaks the connections of a Service and has its clients learn a
// new address. A Service takes a turn when it is known where it moves to, and
// keeps it until it has moved or need not move any more, or the interval is
// another one.
type reassignLimiter struct {
	mu       sync.Mutex
	interval time.Duration
	at       map[ipam.Key]time.Time // when the turn of a Service is
	last     time.Time              // the latest turn that was given
	done     time.Time              // the latest one that was taken
}

func newReassignLimiter() *reassignLimiter {
	return &reassignLimiter{at: map[ipam.Key]time.Time{}}
}

// delay returns how long a Service has to wait for its turn.
func (l *reassignLimiter) delay(key ipam.Key, interval time.Duration, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if interval != l.interval {
		clear(l.at)
		l.interval, l.last = interval, l.done
	}
	at, has := l.at[key]
	if !has {
		at = now
		if next := l.last.Add(interval); next.After(now) {
			at = next
		}
		l.at[key], l.last = at, at
	}
	if at.After(now) {
		return at.Sub(now)
	}
	l.done = at
	return 0
}

// forget takes back the turn of a Service that has moved, or need not move.
func (l *reassignLimiter) forget(key ipam.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.at, key)
	if len(l.at) == 0 {
		l.last = l.done // nobody waits any more for those who gave up
	}
}

// waiting returns how many Services wait for their turn.
func (l *reassignLimiter) waiting(now time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for _, at := range l.at {
		if at.After(now) {
			n++
		}
	}
	return n
}
