package gossip

import (
	"sync"
	"sync/atomic"
)

// tasks tracks background goroutines, so that Leave can wait for them.
type tasks struct {
	mu     sync.Mutex
	closed bool
	wg     sync.WaitGroup
}

// run starts f in a goroutine and returns true, unless close has been called.
func (t *tasks) run(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// close prevents new tasks from starting, and waits for the running tasks.
func (t *tasks) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
}

// counts contains the counters for Stats that are not kept elsewhere.
type counts struct {
	joins, joinFailures, garbled, refused, updates atomic.Int64
}

// signal sends on c without blocking. c must have capacity 1, so that pending signals coalesce.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
