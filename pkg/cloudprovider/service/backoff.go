package service

import (
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// The backoff for repairs of a status that others keep changing.
const (
	minRepairDelay         = time.Second
	maxRepairDelay         = 5 * time.Minute
	repairResetPeriod      = 10 * time.Minute // without a repair: the next one counts as the first
	repairWarningThreshold = 3                // repairs in a row that raise a warning
)

// repairBackoff slows down repeated repairs. A repair writes a status again that
// somebody else has changed. The first is made at once, the next ones after
// pauses that double. So two controllers that compete for a status do not flood
// the API server.
type repairBackoff struct {
	mu      sync.Mutex
	written map[ipam.Key]*repairs
}

// repairs is the history of one Service.
type repairs struct {
	want   string // what was written or accepted last
	last   time.Time
	inARow int
}

func newRepairBackoff() *repairBackoff {
	return &repairBackoff{written: map[ipam.Key]*repairs{}}
}

// delay returns how long a write of want has to wait.
func (b *repairBackoff) delay(key ipam.Key, want string, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.written[key]
	if r == nil || r.want != want || r.inARow == 0 || now.Sub(r.last) > repairResetPeriod {
		return 0
	}
	pause := maxRepairDelay
	if shift := r.inARow - 1; shift < 10 {
		pause = min(pause, minRepairDelay<<shift)
	}
	return max(0, r.last.Add(pause).Sub(now))
}

// wrote records a write, and returns how many in a row were repairs.
func (b *repairBackoff) wrote(key ipam.Key, want string, now time.Time) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.written[key]
	if r == nil || r.want != want {
		b.written[key] = &repairs{want: want, last: now}
		return 0
	}
	if now.Sub(r.last) > repairResetPeriod {
		r.inARow = 0
	}
	r.inARow++
	r.last = now
	return r.inARow
}

// accepted records a status that needs no write. If somebody else has changed it, as rebalance
// does, then a later write of the former status is no repair.
func (b *repairBackoff) accepted(key ipam.Key, status string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.written[key]; r != nil && r.want != status {
		*r = repairs{want: status}
	}
}

// forget drops the history of a Service that is gone.
func (b *repairBackoff) forget(key ipam.Key) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.written, key)
}
