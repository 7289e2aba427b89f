package probe

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// While new addresses wait, up to knocksAtMost of them are tried every knockEvery.
const (
	knockEvery   = 50 * time.Millisecond
	knocksAtMost = 8
)

// Gate holds a new address back until this node forwards it: see evidence.Fresh. A node cannot
// send to its own MAC, so it connects through its own data path. Each attempt comes from
// another port, so no conntrack entry of an earlier one is in its way.
type Gate struct {
	dial Dial
	kick func()
	wake chan struct{} // capacity 1: an address waits

	mu    sync.Mutex
	fresh evidence.Fresh
}

// NewGate returns a Gate that calls kick when a wait has ended.
func NewGate(dial Dial, kick func()) *Gate {
	return &Gate{dial: dial, kick: kick, wake: make(chan struct{}, 1)}
}

// Waiting takes each decision, and returns the addresses that wait. It does not block.
func (g *Gate) Waiting(s plan.Snapshot, verdicts []plan.Verdict) map[netip.Addr]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	waiting := g.fresh.Note(time.Now(), s, verdicts)
	if len(waiting) > 0 && len(g.wake) == 0 {
		g.wake <- struct{}{}
	}
	return waiting
}

// Run tries the addresses that wait, until ctx ends. It never fails.
func (g *Gate) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-g.wake:
		}
		for ctx.Err() == nil && g.round(ctx) {
		}
	}
}

// round takes knockEvery, unless it returns false because nothing waits.
func (g *Gate) round(ctx context.Context) bool {
	g.mu.Lock()
	expired := g.fresh.Expire(time.Now())
	try, waits := g.fresh.Next(time.Now(), knocksAtMost)
	g.mu.Unlock()
	if expired {
		g.kick()
	}
	if !waits {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, knockEvery)
	defer cancel()
	var knocking sync.WaitGroup
	for _, to := range try {
		knocking.Go(func() {
			if g.dial.Knock(ctx, to) == evidence.Open {
				g.mu.Lock()
				defer g.mu.Unlock()
				g.fresh.Forwards(to.Addr())
				g.kick()
			}
		})
	}
	<-ctx.Done()
	knocking.Wait()
	return true
}
