package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// warningRepeatInterval is how often a warning event is repeated. The API server keeps events for
// an hour.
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

// allow reports whether a Service's warning, identified by what, is new or due to be repeated, and
// if so records it as emitted.
func (l *warningLimiter) allow(key ipam.Key, what string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.last[key]; known && before.what == what && now.Sub(before.at) < warningRepeatInterval {
		return false
	}
	l.last[key] = lastWarning{what, now}
	return true
}

// repeatDue reports whether a Service's warning, identified by what, is due to be repeated, and if
// so records it as emitted. next is the time until the following repetition. If this process has
// not emitted the warning, it assumes that a former leader did at since, the condition's transition
// time.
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
