package daemon

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// backend is a BGP implementation that the configuration can select. It is idle, and has no side
// effects, until it is first given a peering.
type backend interface {
	announcer.Router
	Sessions() []bgp.Session // sorted by peer
	Close()                  // closes all sessions immediately
}

// reloader is a backend that configures another program.
type reloader interface{ Writes() uint64 }

// yielder is a backend that must be notified of the peers that another backend has taken over.
type yielder interface{ Yield(others []plan.Peering) }

// routers contains all BGP backends by name, because the configuration may switch backends at any
// time. The map is never modified.
type routers map[config.Backend]backend

// Set passes each peering in want to its BGP backend. A backend that is no longer selected gets an
// empty list, and closes its sessions.
func (r routers) Set(want []plan.Peering) {
	parts := map[config.Backend][]plan.Peering{}
	for _, w := range want {
		parts[w.Backend] = append(parts[w.Backend], w)
	}
	for name, b := range r {
		b.Set(parts[name])
		if y, ok := b.(yielder); ok {
			y.Yield(slices.DeleteFunc(slices.Clone(want), func(w plan.Peering) bool { return w.Backend == name }))
		}
	}
}

// Leave shuts down the sessions of all backends gracefully and in parallel, and waits for them.
func (r routers) Leave(ctx context.Context) {
	var all sync.WaitGroup
	for _, b := range r {
		all.Go(func() { b.Leave(ctx) })
	}
	all.Wait()
}

// Close closes the sessions of all backends immediately.
func (r routers) Close() {
	for _, b := range r {
		b.Close()
	}
}

// Sessions returns the sessions of all backends, sorted by peer.
func (r routers) Sessions() []bgp.Session {
	var out []bgp.Session
	for _, name := range slices.Sorted(maps.Keys(r)) {
		out = append(out, r[name].Sessions()...)
	}
	slices.SortStableFunc(out, func(a, b bgp.Session) int { return strings.Compare(a.Peer, b.Peer) })
	return out
}

// Reloads returns how many times the backends have written a new configuration for an external BGP
// daemon such as FRR.
func (r routers) Reloads() uint64 {
	var n uint64
	for _, b := range r {
		if w, ok := b.(reloader); ok {
			n += w.Writes()
		}
	}
	return n
}
