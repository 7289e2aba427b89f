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

// Connections are counted once a second, and only while this node is draining them. With a large
// conntrack table the interval grows, so that counting takes at most a twentieth of the time.
const (
	countInterval = time.Second
	countShare    = 20
)

// count periodically counts the connections that this node is draining, and stores the results in
// rec.counts, until ctx is cancelled.
func (rec *Reconciler) count(ctx context.Context) {
	failed := false
	for {
		began := time.Now()
		addresses, links := rec.lingering()
		var counts map[netip.Addr]int
		var again <-chan time.Time
		if len(addresses) > 0 {
			var err error
			if counts, err = rec.o.Host.Connections(ctx, addresses, links); err != nil && !failed && ctx.Err() == nil {
				rec.o.Log.Warn("cannot count the draining connections, will retry", "err", err)
			}
			failed, again = err != nil, time.After(max(countInterval, countShare*time.Since(began)))
		}
		rec.mu.Lock()
		rec.counts = counts
		rec.mu.Unlock()
		if !rec.awaitCount(ctx, addresses, again) {
			return
		}
	}
}

// awaitCount waits until the draining connections should be counted again, and returns false if ctx
// is cancelled first. A count is due when again fires, or as soon as an address that is not in
// counted starts draining, because a node drain waits for that number.
func (rec *Reconciler) awaitCount(ctx context.Context, counted []netip.Addr, again <-chan time.Time) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-again:
			return true
		case <-rec.recount:
			known := map[netip.Addr]bool{}
			for _, a := range counted {
				known[a] = true
			}
			if now, _ := rec.lingering(); slices.ContainsFunc(now, func(a netip.Addr) bool { return !known[a] }) {
				return true
			}
		}
	}
}

// lingering returns the Service IPs whose connections this node is draining, and the interfaces on
// which clients' packets arrive. It returns nothing if the service proxy's connections cannot be
// counted in conntrack.
func (rec *Reconciler) lingering() (addresses []netip.Addr, links []string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if serviceproxy.OfLinks(rec.latest.Links).WhyNot(serviceproxy.CountConnections) != "" {
		return nil, nil // the count would wrongly be zero
	}
	for _, e := range rec.lingerEntries() {
		if slices.ContainsFunc(e.Former, func(f decide.Former) bool { return f.Node == rec.node }) {
			addresses = append(addresses, e.Address)
		}
	}
	return addresses, rec.table.Links
}

// Works reports whether the last nftables write succeeded and the kernel has not rejected the
// egress rules. It is true before the first write.
func (rec *Reconciler) Works() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.err == nil && !rec.lacks(debugapi.PartEgress)
}

// lacks reports whether the rules of part are omitted because the kernel has rejected them. The
// caller must hold rec.mu.
func (rec *Reconciler) lacks(part debugapi.Part) bool {
	return slices.ContainsFunc(rec.limits.LeftOut, func(l debugapi.LeftOut) bool { return l.Part == part })
}

// lingerEntries returns the current table's entry for each Service IP, or nil if the kernel has
// rejected the rules for connection draining. The caller must hold rec.mu.
func (rec *Reconciler) lingerEntries() []decide.Entry {
	if rec.lacks(debugapi.PartLingering) {
		return nil
	}
	return rec.table.Entries
}

// Report returns the current state of the nftables features, for the debug page.
func (rec *Reconciler) Report() *debugapi.Datapath {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	behind := rec.pending != nil || rec.amendment != nil || rec.applying
	r := &debugapi.Datapath{Starting: rec.node == "", Behind: behind, LeftOut: rec.limits.LeftOut, ResetCauses: rec.limits.Resets}
	for _, cause := range r.ResetCauses {
		r.Resets = append(r.Resets, cause.String())
	}
	r.AvoidsDeadNodes = rec.table.AvoidDeadNodes && rec.avoids()
	r.RetriesSYNs = r.AvoidsDeadNodes && !rec.limits.NoRetries
	r.StrictLoopback = rec.limits.StrictLoopback
	r.DeadNodes, r.ForwardingOff = rec.reportDead()
	if rec.err != nil {
		r.Error = rec.err.Error()
	}
	for _, e := range rec.lingerEntries() {
		for _, f := range e.Former {
			l := debugapi.Lingering{Address: e.Address, Node: f.Node, Until: f.Until}
			if n, counted := rec.counts[e.Address]; counted && f.Node == rec.node {
				l.Connections = &n
			}
			r.Lingering = append(r.Lingering, l)
		}
	}
	for _, g := range rec.table.Gateways {
		r.Gateways = append(r.Gateways, debugapi.Gateway{Advertisement: g.Advertisement, Address: g.Address, Link: g.Link.Name, Unnumbered: g.Unnumbered})
	}
	return r
}
