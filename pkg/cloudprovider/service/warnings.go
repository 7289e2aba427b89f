package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// warningRepeatInterval is when a warning is repeated. The API server keeps an event
// for an hour.
const warningRepeatInterval = 45 * time.Minute

// warningLimiter remembers the last warning about each Service, so that a lasting
// problem is reported once per warningRepeatInterval.
type warningLimiter struct {
	mu   sync.Mutex
	last map[ipam.Key]lastWarning
}

type lastWarning struct {
	what string
	at   time.Time // when it was reported
}

func newWarningLimiter() *warningLimiter { return &warningLimiter{last: map[ipam.Key]lastWarning{}} }

// allow tells whether a warning is new or due again, and records it if so.
func (l *warningLimiter) allow(key ipam.Key, what string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.last[key]; known && before.what == what && now.Sub(before.at) < warningRepeatInterval {
		return false
	}
	l.last[key] = lastWarning{what, now}
	return true
}

// repeatDue tells whether a problem is due to be reported again, notes that it is,
// and returns the time until the next report. If a former leader reported it,
// only the report at since, when the condition changed, is certain.
func (l *warningLimiter) repeatDue(key ipam.Key, what string, since, now time.Time) (due bool, next time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.last[key]; known && before.what == what {
		since = before.at
	}
	age := max(now.Sub(since), 0) // that leader's clock may be ahead
	due = age >= warningRepeatInterval
	if due {
		age = 0
	}
	l.last[key] = lastWarning{what, now.Add(-age)}
	return due, warningRepeatInterval - age
}

// forget drops the last warning about a Service.
func (l *warningLimiter) forget(key ipam.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.last, key)
}
