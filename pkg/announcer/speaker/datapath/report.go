package datapath

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath/decide"
)

// Connections are counted only while this node lingers, once a second. Where conntrack's
// table is large, counting takes no more than a twentieth of the time.
const (
	countInterval = time.Second
	countShare    = 20
)

// count keeps the counts up to date until ctx ends.
func (k *Reconciler) count(ctx context.Context) {
	failed := false
	for {
		began := time.Now()
		addresses, links := k.lingering()
		var counts map[netip.Addr]int
		var again <-chan time.Time
		if len(addresses) > 0 {
			var err error
			if counts, err = k.o.Host.Connections(addresses, links); err != nil && !failed {
				k.o.Log.Warn("cannot count the draining connections, will retry", "err", err)
			}
			failed, again = err != nil, time.After(max(countInterval, countShare*time.Since(began)))
		}
		k.mu.Lock()
		k.counts = counts
		k.mu.Unlock()
		if !k.awaitCount(ctx, addresses, again) {
			return
		}
	}
}

// awaitCount waits until the next count is due, and returns false if ctx ends first. An
// address that begins to linger is counted at once, because a drain waits for its number.
func (k *Reconciler) awaitCount(ctx context.Context, counted []netip.Addr, again <-chan time.Time) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-again:
			return true
		case <-k.recount:
			known := map[netip.Addr]bool{}
			for _, a := range counted {
				known[a] = true
			}
			if now, _ := k.lingering(); slices.ContainsFunc(now, func(a netip.Addr) bool { return !known[a] }) {
				return true
			}
		}
	}
}

// lingering returns the addresses whose connections this node finishes and can count, and its links.
func (k *Reconciler) lingering() (addresses []netip.Addr, links []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if serviceproxy.OfLinks(k.latest.Links).WhyNot(serviceproxy.CountConnections) != "" {
		return nil, nil // conntrack would say that none is left
	}
	for _, e := range k.lingerEntries() {
		if slices.ContainsFunc(e.Former, func(f decide.Former) bool { return f.Node == k.node }) {
			addresses = append(addresses, e.Address)
		}
	}
	return addresses, k.table.Links
}

// Works tells whether the last write has succeeded with egress in it, or there was none yet.
func (k *Reconciler) Works() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err == nil && !k.lacks(debugapi.PartEgress)
}

// lacks tells whether a part is left out. The caller holds the mutex.
func (k *Reconciler) lacks(part debugapi.Part) bool {
	return slices.ContainsFunc(k.limits.LeftOut, func(l debugapi.LeftOut) bool { return l.Part == part })
}

// lingerEntries returns the entries of the table, or none if this node cannot pass packets on.
// The caller holds the mutex.
func (k *Reconciler) lingerEntries() []decide.Entry {
	if k.lacks(debugapi.PartLingering) {
		return nil
	}
	return k.table.Entries
}

// Report returns what holds now.
func (k *Reconciler) Report() *debugapi.Datapath {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := &debugapi.Datapath{Starting: k.node == "", Behind: k.pending != nil || k.applying, LeftOut: k.limits.LeftOut, Resets: k.limits.Resets}
	r.AvoidsDeadNodes = k.table.AvoidDeadNodes && k.avoids()
	r.DeadNodes = k.reportDead()
	if k.err != nil {
		r.Error = k.err.Error()
	}
	for _, e := range k.lingerEntries() {
		for _, f := range e.Former {
			l := debugapi.Lingering{Address: e.Address, Node: f.Node, Until: f.Until}
			if n, counted := k.counts[e.Address]; counted && f.Node == k.node {
				l.Connections = &n
			}
			r.Lingering = append(r.Lingering, l)
		}
	}
	for _, g := range k.table.Gateways {
		r.Gateways = append(r.Gateways, debugapi.Gateway{Advertisement: g.Advertisement, Address: g.Address, Link: g.Link.Name, Unnumbered: g.Unnumbered})
	}
	return r
}
