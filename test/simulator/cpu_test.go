package simulator

import "time"

// The CPU costs of an announcer's work on a 2 GHz core. They are constants, so the test machine's
// load has no effect. The cost per byte read covers decoding and the resulting reconcile passes. An
// idle announcer uses 1.4 % of a core.
const (
	packetCost     = 90 * time.Microsecond // to send or to receive one
	connectionCost = time.Millisecond      // at each end
	gossipByteCost = 200 * time.Nanosecond
	streamByteCost = 100 * time.Nanosecond
)

// cpu is a share of a core. It does one piece of work after the other.
type cpu struct {
	percent   int // zero: work takes no time
	busyUntil time.Time
}

// spend waits until the machine's CPU has done some work, and all that came before it.
func (p *process) spend(work time.Duration) {
	p.net.mu.Lock()
	var done time.Time
	if c := &p.machine.cpu; c.percent > 0 && !p.dead && work > 0 {
		if now := time.Now(); c.busyUntil.Before(now) {
			c.busyUntil = now
		}
		c.busyUntil = c.busyUntil.Add(work * 100 / time.Duration(c.percent))
		done = c.busyUntil
	}
	p.net.mu.Unlock()
	if !done.IsZero() {
		time.Sleep(time.Until(done))
	}
}

// limitCPUs gives each node a share of a core.
func (c *cluster) limitCPUs(percent int) {
	c.change(func() {
		for _, n := range c.nodes {
			n.cpu.percent = percent
		}
	})
}

// liftCPULimits makes further work take no time. It waits for the work that the nodes have
// queued before, and returns how long that took.
func (c *cluster) liftCPULimits() (backlog time.Duration) {
	c.change(func() {
		for _, n := range c.nodes {
			n.cpu.percent = 0
			backlog = max(backlog, time.Until(n.cpu.busyUntil))
		}
	})
	time.Sleep(backlog)
	return backlog
}

// traffic counts a machine's packets and connections to other announcers.
type traffic struct {
	packets      int // of the gossip
	connections  int
	echoRequests int
}
