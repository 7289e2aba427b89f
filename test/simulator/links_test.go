package simulator

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
)

// carrierDelay is how long a link needs its carrier before links.Watcher calls it up again.
const carrierDelay = 5 * time.Second

// linkWatcher is a daemon.LinkWatcher.
type linkWatcher struct {
	*process
	changed func()
	started time.Time
	table   *links.Table
}

// up reports whether links.Watcher would consider the interface up. A carrier loss before the
// watcher started does not count.
func (w *linkWatcher) up(c cable) bool {
	return c.up() && (c.lost.Before(w.started) || time.Since(c.back) >= carrierDelay)
}

func (w *linkWatcher) Table() (*links.Table, error) {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	if w.table == nil {
		w.table = &links.Table{Links: slices.Clone(w.machine.links), LeftOut: map[string]links.Cause{}, NextHops: w.machine.nextHops}
		for i, l := range w.table.Links {
			c := w.machine.service
			if l.Index == managementLAN {
				c = w.machine.management
			}
			w.table.Links[i].Up, w.table.Links[i].Recovering = w.up(c), c.up() && !w.up(c)
		}
	}
	return w.table, nil
}

// Run reports each change of a carrier or a route, and the end of each delay.
func (w *linkWatcher) Run(ctx context.Context) error {
	var seen [2]cable
	var hops []netip.Addr
	cables := func() [2]cable { return [2]cable{w.machine.management, w.machine.service} }
	for {
		var due time.Time
		for _, c := range seen {
			if at := c.back.Add(carrierDelay); time.Until(at) > 0 && (due.IsZero() || at.Before(due)) {
				due = at
			}
		}
		_ = w.await(ctx, nil, due, func() bool { return cables() != seen || !slices.Equal(hops, w.machine.nextHops) }) // reaching due is no error
		seen, hops, w.table = cables(), w.machine.nextHops, nil
		w.net.mu.Unlock()
		if ctx.Err() != nil {
			return nil
		}
		w.changed()
	}
}
