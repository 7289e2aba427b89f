package gossip

import (
	"context"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

const (
	// Updates that memberlist queues at the same time can displace each other, and are then lost
	// until the next push/pull. So each update is published several times.
	publishCount   = 3
	repeatInterval = 100 * time.Millisecond

	tickInterval  = 100 * time.Millisecond // of detector.Tick: suspicions expire, death notices repeat
	sweepInterval = 500 * time.Millisecond // of detector.Sweep: missing interface lists are requested
)

// runPublisher gossips metadata changes, sends direct messages, and drives the detector's timers
// and key rotation until ctx is done. It runs from New until Leave, so that a draining announcer
// can still publish after Run has returned.
func (m *Members) runPublisher(ctx context.Context) {
	defer close(m.publisherDone)
	sweep := time.NewTicker(sweepInterval)
	defer sweep.Stop()
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	repeat := time.NewTimer(repeatInterval)
	defer repeat.Stop()
	left := 0 // how many more times the current metadata is published
	update := func() {
		if left > 0 {
			m.gossipMetadata()
			left--
			repeat.Reset(repeatInterval)
		}
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweep.C:
			m.step(detector.Sweep{})
		case <-tick.C:
			m.step(detector.Tick{})
			m.rotateKeys()
		case <-m.outboxReady:
			m.step(detector.Flush{})
		case <-m.changed:
			m.step(detector.Flush{})
			left = publishCount
			update()
		case <-repeat.C:
			update()
		}
	}
}

// gossipMetadata queues this announcer's metadata for gossip, without waiting until memberlist has
// sent it. Only the publisher may call it: memberlist's UpdateNode is not safe for concurrent use.
func (m *Members) gossipMetadata() {
	_ = m.list.UpdateNode(time.Millisecond)
	m.counts.updates.Add(1)
}

// rotateKeys advances a pending key rotation. While members are still joining it waits, unless none
// of them has the signing key: they could not read this node's packets, and would be lost again
// before the wait ends.
func (m *Members) rotateKeys() {
	if !m.keys.rotationPending() {
		return
	}
	now := time.Now()
	m.mu.Lock()
	keyIDs, known := m.detector.KeyIDs(now)
	m.mu.Unlock()
	if !known && !m.keys.allLackSigner(keyIDs) {
		return
	}
	switch changed, err := m.keys.rotate(keyIDs, now); {
	case err != nil:
		m.opts.Log.Error("cannot rotate the gossip keys", "err", err)
	case changed:
		m.opts.Log.Info("another gossip key signs now")
	}
}
