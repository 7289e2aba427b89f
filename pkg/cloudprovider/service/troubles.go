package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// retellAfter is when a trouble that lasts is told again: before the event of
// the last time is gone, which the API server keeps for an hour.
const retellAfter = 45 * time.Minute

// troubles knows what stands in the way of which Service, so that it is told
// neither at each look at the Service nor only once.
type troubles struct {
	mu   sync.Mutex
	told map[ipam.Key]trouble
}

type trouble struct {
	what string
	at   time.Time // when it was told
}

func newTroubles() *troubles { return &troubles{told: map[ipam.Key]trouble{}} }

// isNews tells whether a trouble is another one than before, or has lasted for
// long, and notes that it is told.
func (t *troubles) isNews(key ipam.Key, what string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if before, known := t.told[key]; known && before.what == what && now.Sub(before.at) < retellAfter {
		return false
	}
	t.told[key] = trouble{what, now}
	return true
}

// lasts tells whether a problem is due to be reported again, notes that it is,
// and returns the time until the next report. A problem that is new here has
// just been reported: when the status was written, or before a restart.
func (t *troubles) lasts(key ipam.Key, what string, now time.Time) (due bool, next time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, known := t.told[key]
	same := known && before.what == what
	if left := retellAfter - now.Sub(before.at); same && left > 0 {
		return false, left
	}
	t.told[key] = trouble{what, now}
	return same, retellAfter
}

// forget ends the trouble of a Service.
func (t *troubles) forget(key ipam.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.told, key)
}
