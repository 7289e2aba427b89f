package gather

import (
	"net/netip"
	"sync"
)

// Progress shows how far the probes of a Read have come. Another goroutine may read it meanwhile.
type Progress struct {
	First    Count // the first probes of all IPs
	Repeated Count // the repetition of the probes that have timed out
}

// Count counts the IPs of one round of probes. An IP is done once all requests for it have returned.
type Count struct {
	mu      sync.Mutex
	total   int
	pending map[netip.Addr]int // the number of requests that have not returned; never 0
}

// Get returns how many IPs are done, and how many the round has. Both are 0 until the round starts.
func (c *Count) Get() (done, total int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total - len(c.pending), c.total
}

// start begins a round with the given requests. c may be nil.
func (c *Count) start(byNode map[string][]*request) {
	if c == nil {
		return
	}
	pending := map[netip.Addr]int{}
	for _, requests := range byNode {
		for _, q := range requests {
			pending[q.Address]++
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total, c.pending = len(pending), pending
}

// finish records that the requests of batch have returned. c may be nil.
func (c *Count) finish(batch []*request) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range batch {
		c.pending[q.Address]--
		if c.pending[q.Address] == 0 {
			delete(c.pending, q.Address)
		}
	}
}
