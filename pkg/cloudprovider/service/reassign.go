package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// reassignLimiter spaces out the IP changes that onMismatch: reassign causes, because each breaks a
// Service's connections and makes its clients find a new IP. A Service is given a turn once its new
// IP is known. It keeps the turn until it has moved, no longer needs to move, or the interval
// changes.
type reassignLimiter struct {
	mu       sync.Mutex
	interval time.Duration
	at       map[ipam.Key]time.Time // the time of each Service's turn
	last     time.Time              // the latest turn scheduled
	done     time.Time              // the latest turn used
}

func newReassignLimiter() *reassignLimiter {
	return &reassignLimiter{at: map[ipam.Key]time.Time{}}
}

// delay returns how long a Service must wait before its IP is reassigned. The first call schedules
// its turn, at least interval after the previous Service's.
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

// forget cancels the turn of a Service that has been reassigned, or no longer needs to be.
func (l *reassignLimiter) forget(key ipam.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.at, key)
	if len(l.at) == 0 {
		l.last = l.done // cancelled turns must not delay later Services
	}
}

// waiting returns the number of Services whose reassignment is scheduled after now.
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
